//! Parameters of postgresql.conf as people write them: any scalar, names in any case. The schema knows those names that have a rule; all else
//! is for the operator to check, since rules see no value without a type.

use std::{borrow::Cow, collections::BTreeMap};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use serde_json::{Map, Value, json};

/// YAML 1.1, which kubectl reads, takes a bare `on` for a boolean.
const ON: &[&str] = &["on", "true"];
const OFF: &[&str] = &["off", "false"];

/// What pgherd sets each of these to, in the ways that a user may write it.
const KEPT: &[(&str, &[&str])] = &[
    ("archive_mode", ON),
    ("data_sync_retry", OFF),
    ("fsync", ON),
    ("full_page_writes", ON),
    ("hot_standby", ON),
    ("listen_addresses", &["*"]),
    ("logging_collector", OFF),
    ("password_encryption", &["scram-sha-256"]),
    ("port", &["5432"]),
    ("restart_after_crash", OFF),
    ("ssl", ON),
    ("synchronous_commit", ON),
    ("wal_log_hints", ON),
];

/// No user's value can be right for these. What helps instead.
const OWNED: &[(&str, &str)] = &[
    ("archive_cleanup_command", "set retention in a BackupSchedule"),
    ("archive_command", "set backup.objectStore"),
    ("archive_library", "set backup.objectStore"),
    ("cluster_name", "leave it out"),
    ("data_directory", "leave it out"),
    ("hba_file", "set postgresql.pgHba"),
    ("ident_file", "leave it out"),
    ("log_directory", "leave it out; read the log with kubectl logs"),
    ("primary_conninfo", "leave it out"),
    ("primary_slot_name", "leave it out"),
    ("recovery_end_command", "leave it out"),
    ("restore_command", "leave it out"),
    ("ssl_ca_file", "leave it out"),
    ("ssl_cert_file", "set tls.secretRef"),
    ("ssl_key_file", "set tls.secretRef"),
    ("synchronous_standby_names", "set synchronous.mode and synchronous.replicas"),
    ("unix_socket_directories", "leave it out"),
];

/// Parameters of postgresql.conf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parameters {
    texts: BTreeMap<String, String>,
    unusable: BTreeMap<String, Value>,
}

impl Parameters {
    /// The value of a parameter, in whatever case its name was written.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&String> {
        self.texts.iter().find(|(given, _)| given.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Names as they were written, and what PostgreSQL is to read for their values.
    #[must_use]
    pub fn texts(&self) -> &BTreeMap<String, String> {
        &self.texts
    }

    /// Names whose value is a list or an object.
    pub fn unusable(&self) -> impl Iterator<Item = &str> {
        self.unusable.keys().map(String::as_str)
    }
}

impl Serialize for Parameters {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let texts = self.texts.iter().map(|(name, value)| (name, Value::from(value.as_str())));
        serializer.collect_map(texts.chain(self.unusable.iter().map(|(name, value)| (name, value.clone()))))
    }
}

impl<'de> Deserialize<'de> for Parameters {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut parameters = Self::default();
        let given = match Value::deserialize(deserializer)? {
            Value::Object(given) => given,
            Value::Null => Map::new(),
            _ => return Err(D::Error::custom("parameters must be names with their values")),
        };
        for (name, value) in given {
            let text = match value {
                // As without the name.
                Value::Null => continue,
                Value::Bool(on) => if on { "on" } else { "off" }.to_owned(),
                Value::Number(number) => number.to_string(),
                Value::String(text) => text,
                value => {
                    parameters.unusable.insert(name, value);
                    continue;
                }
            };
            parameters.texts.insert(name, text);
        }
        Ok(parameters)
    }
}

impl JsonSchema for Parameters {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Parameters".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let kept = KEPT.iter().map(|(name, values)| ((*name).to_owned(), build_kept(values)));
        let owned = OWNED.iter().map(|(name, fix)| {
            let rule = json!({"rule": "false", "message": format!("this parameter is set by pgherd: {fix}")});
            let description = format!("Refused, because pgherd sets it: {fix}.");
            (
                (*name).to_owned(),
                json!({"type": "string", "description": description, "x-kubernetes-validations": [rule]}),
            )
        });
        let message = "wal_level must be replica, or logical for logical replication: replicas and the WAL archive need all of the WAL";
        let rule = json!({"rule": "self in ['replica','logical']", "message": message});
        let description = "`replica` (default), or `logical` for logical replication.";
        let wal_level = json!({"type": "string", "description": description, "x-kubernetes-validations": [rule]});
        let properties: Map<String, Value> = kept.chain(owned).chain([("wal_level".to_owned(), wal_level)]).collect();
        json_schema!({
            "type": "object",
            "maxProperties": 300,
            "properties": properties,
            "x-kubernetes-preserve-unknown-fields": true,
        })
    }
}

/// Any of these texts, and what YAML makes of them without quotes.
fn build_kept(values: &[&str]) -> Value {
    let bare = values.iter().filter_map(|value| serde_json::from_str::<Value>(value).ok());
    let allowed: Vec<Value> = values.iter().map(|value| Value::from(*value)).chain(bare).collect();
    let named: Vec<String> = values.iter().map(|value| format!("`{value}`")).collect();
    json!({
        "description": format!("pgherd keeps it at {}: leave it out.", named.join(" or ")),
        "enum": allowed,
        "x-kubernetes-preserve-unknown-fields": true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: Value) -> Parameters {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn any_scalar_becomes_what_postgresql_reads() {
        let given = json!({"max_connections": 300, "random_page_cost": 1.1, "jit": false, "hot_standby_feedback": true,
            "work_mem": "16MB", "statement_timeout": null});
        let expected = [
            ("hot_standby_feedback", "on"),
            ("jit", "off"),
            ("max_connections", "300"),
            ("random_page_cost", "1.1"),
            ("work_mem", "16MB"),
        ];
        let read = read(given);
        assert!(read.texts().iter().map(|(name, value)| (name.as_str(), value.as_str())).eq(expected));
        assert_eq!(read.unusable().count(), 0);
    }

    #[test]
    fn what_is_no_scalar_is_named_and_hides_nothing_else() {
        let given = json!({"work_mem": {"value": "16MB"}, "search_path": ["a", "b"], "TimeZone": "UTC"});
        let parameters = read(given.clone());
        assert_eq!(parameters.unusable().collect::<Vec<_>>(), ["search_path", "work_mem"]);
        assert_eq!(parameters.get("timezone").map(String::as_str), Some("UTC"));
        assert_eq!(serde_json::to_value(&parameters).unwrap(), given, "nothing is lost where it is written again");
        assert!(serde_json::from_value::<Parameters>(json!(["work_mem"])).is_err());
    }

    #[test]
    fn a_kept_value_is_allowed_with_and_without_quotes() {
        assert_eq!(build_kept(ON)["enum"], json!(["on", "true", true]));
        assert_eq!(build_kept(&["5432"])["enum"], json!(["5432", 5432]));
        assert_eq!(build_kept(&["5s"])["enum"], json!(["5s"]));
    }

    #[test]
    fn kubectl_explain_says_why_each_parameter_is_listed() {
        let schema = Parameters::json_schema(&mut SchemaGenerator::default()).to_value();
        let listed = schema["properties"].as_object().unwrap();
        assert_eq!(listed["hba_file"]["description"], "Refused, because pgherd sets it: set postgresql.pgHba.");
        assert!(listed.values().all(|parameter| parameter["description"].is_string()));
    }
}
