//! Takes secrets and table data out of what goes into a report. Pure.

use regex::Regex;
use serde_json::Value;

use crate::{
    error::Result,
    json::Fields,
    objects::{Cluster, Text},
};

const MASK: &str = "***";
/// Shorter values of `env`, such as `on` or `UTC`, are not searched for elsewhere: they would match ordinary words.
const SHORTEST_SECRET: usize = 6;

/// Each keeps its first group and masks the rest.
const SECRETS: [&str; 8] = [
    r"(://[^/:@\s]*:)\S*@",
    r#"(?i)((?:passw(?:or)?d|secret|token|signature|credential|_key)\s*=\s*)(?:'(?:\\.|''|[^'])*'?|\\?"[^"]*"?|\S+)"#,
    r#"(?i)(password(?:\\?")?:?\s+E?|password\\?":)(?:['"$]|\\").*"#,
    r"(SCRAM-SHA-256\$)[\w+/=:$]+",
    r"\b(md5)[0-9a-f]{32}\b",
    r"(?i)(AGE-SECRET-KEY-)[\w-]+",
    // PostgreSQL quotes the input that it rejects, and the new values of parameters.
    r#"((?:ERROR|FATAL|WARNING):(?:.*?(?::|near|value))??\s+)\\?".*"#,
    r#"(parameter "\w+\.[\w.]+" changed to ).*"#,
];
/// Log lines with statements or data. PostgreSQL begins the further lines of a message with a tab.
const DATA: &str =
    r"^\t|\b(?:STATEMENT|DETAIL|CONTEXT|QUERY|AUDIT):|  (?:statement|plan|(?:execute|parse|bind) [^:]*):";
/// Names of parameters and annotations whose values are masked.
const SECRET_NAME: &str = r"(?i)passw(?:or)?d$|secret|token|key$|salt|credential";

pub(super) struct Redactor {
    secrets: Vec<Regex>,
    data: Regex,
    secret_name: Regex,
    /// Values from the spec, which are masked wherever they appear; the longest first.
    known: Vec<String>,
}

impl Redactor {
    pub(super) fn new(cluster: &Cluster) -> Result<Self> {
        let secret_name = Regex::new(SECRET_NAME)?;
        let parameters = cluster.spec.postgresql.iter().flat_map(|it| &it.parameters).flat_map(|it| it.texts());
        let values = parameters.filter(|(name, _)| secret_name.is_match(name)).map(|(_, value)| value.as_str());
        let values = values.chain(cluster.spec.env.iter().flatten().map(|variable| variable.value.text()));
        let mut known: Vec<String> = values.filter(|value| value.len() >= SHORTEST_SECRET).map(String::from).collect();
        known.sort_by_key(|value| std::cmp::Reverse(value.len()));
        let secrets = SECRETS.into_iter().map(|pattern| Ok(Regex::new(pattern)?)).collect::<Result<_>>()?;
        Ok(Self { secrets, data: Regex::new(DATA)?, secret_name, known })
    }

    pub(super) fn text(&self, text: &str) -> String {
        let text = self.known.iter().fold(text.to_owned(), |text, value| text.replace(value, MASK));
        self.secrets.iter().fold(text, |text, pattern| pattern.replace_all(&text, "${1}***").into_owned())
    }

    /// The log, and how many lines were left out.
    pub(super) fn log(&self, log: &str) -> (String, usize) {
        let log: String = log.lines().map(|line| render_record(line).unwrap_or_else(|| format!("{line}\n"))).collect();
        let (mut kept, mut message_start) = (Vec::new(), 0);
        for line in log.lines() {
            if line.ends_with(" at RAISE") {
                // The message that this context belongs to is the application's own text.
                kept.truncate(message_start);
            } else if !self.data.is_match(line) {
                if !line.contains("HINT:  ") {
                    message_start = kept.len();
                }
                kept.push(self.text(line) + "\n");
            }
        }
        (kept.concat(), log.lines().count() - kept.len())
    }

    pub(super) fn object(&self, value: &mut Value) {
        match value {
            Value::String(text) => {
                // A status can quote an error of PostgreSQL with its detail.
                let end = self.data.find(text).map_or(text.len(), |found| found.start());
                *text = self.text(&text[..end]);
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.object(item)),
            Value::Object(fields) => {
                fields.retain(|name, _| name != "managedFields" && !name.contains("last-applied"));
                for (name, field) in fields {
                    self.mask_values(name, field);
                    self.object(field);
                }
            }
            _ => {}
        }
    }

    fn mask_values(&self, name: &str, field: &mut Value) {
        let mask = |value: &mut Value| *value = MASK.into();
        match (name, field) {
            ("env", Value::Array(all)) => all.iter_mut().filter_map(|one| one.get_mut("value")).for_each(mask),
            ("parameters" | "annotations", Value::Object(all)) => {
                all.iter_mut().filter(|(name, _)| self.secret_name.is_match(name)).for_each(|(_, value)| mask(value));
            }
            _ => {}
        }
    }
}

/// A record of PostgreSQL's JSON log as text, so that the same rules clean both formats. None for any other line.
fn render_record(line: &str) -> Option<String> {
    let record = serde_json::from_str::<Value>(line).ok().filter(|record| record["logger"] == "postgres")?;
    let prefix = record.given("timestamp").map(|time| format!("{time} [{}] ", record["pid"]));
    let render = |(label, key): (&str, &str)| {
        let start = prefix.as_ref().map(|prefix| format!("{prefix}{label}:  ")).unwrap_or_default();
        Some(format!("{start}{}\n", record.given(key)?.replace('\n', "\n\t")))
    };
    let parts = [
        (record.text("error_severity"), "message"),
        ("DETAIL", "detail"),
        ("HINT", "hint"),
        ("CONTEXT", "context"),
        ("STATEMENT", "statement"),
    ];
    Some(parts.into_iter().filter_map(render).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn a_log_loses_secrets_and_data() {
        let redactor = Redactor::new(typed(&json!({"spec": {"env": [{"name": "A", "value": "hush-env"}]}}))).unwrap();
        for log in [
            "[7] STATEMENT:  alter role app\n\tpassword\n\t'hush'",
            "[7] DETAIL:  Key (card)=(hush) already exists.",
            "[7] LOG:  statement: select 'hush'",
            "[7] LOG:  duration: 3.1 ms  execute <unnamed>: select 'hush'",
            "[7] LOG:  AUDIT: SESSION,1,1,READ,SELECT,,,select 'hush'",
            "[7] ERROR:  invalid input syntax for type integer: \"hush\"",
            "[7] ERROR:  \"hush: \" is not a number",
            "[7] ERROR:  syntax error at or near \"'hush'\" at character 9",
            "[7] ERROR:  hush\n[7] HINT:  hush\n[7] CONTEXT:  PL/pgSQL function f() line 1 at RAISE",
            "[7] LOG:  parameter \"app.jwt\" changed to \"hush\"",
            "postgresql://app:hush@hush@db/app",
            "host=db password='a \\' hush' PGPASSWORD=hush",
            "alter role app PASSWORD 'hush'",
            r#"{"password":"hush"}"#,
            r#"{"logger":"postgres","timestamp":"t","error_severity":"LOG","message":"statement: a\nhush","detail":"hush"}"#,
            r#"{"logger":"postgres","timestamp":"t","error_severity":"ERROR","message":"hush","context":"line 1 at RAISE"}"#,
            r#"{"logger":"postgres","message":"\thush\nhush"}"#,
            "SCRAM-SHA-256$4096:hush==$hush:hush= AGE-SECRET-KEY-1hush md5abcdefabcdefabcdefabcdefabcdef12",
            "a program printed hush-env",
        ] {
            let (kept, _) = redactor.log(log);
            assert!(!kept.contains("hush") && !kept.contains("abcdef"), "{kept}");
        }
    }

    #[test]
    fn a_log_keeps_what_explains_an_outage() {
        let useful = "[7] ERROR:  could not extend file \"base/5/16384\": No space left on device\n\
                      [8] FATAL:  password authentication failed for user \"app\"\n\
                      {\"level\":\"ERROR\",\"fields\":{\"message\":\"https://minio:9000 refuses\"}}\n";
        let log = format!("{useful}[7] STATEMENT:  insert\n\tinto t\n");
        assert_eq!(Redactor::new(typed(&Value::Null)).unwrap().log(&log), (useful.to_owned(), 2));
    }

    #[test]
    fn an_object_loses_secrets_at_any_depth() {
        let mut cluster = json!({
            "metadata": {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "hush", "a/token": "hush"}},
            "spec": {"postgresql": {"parameters": {"app.jwt_secret": "hush", "work_mem": "16MB"}}},
            "status": {
                "appSecret": "shop-app",
                "migration": {"message": "duplicate key\nDETAIL: Key (card)=(hush)"},
                "rollout": {"worked": {"env": [{"name": "LICENCE", "value": "hush"}]}},
            },
        });
        Redactor::new(typed(&cluster)).unwrap().object(&mut cluster);
        let text = cluster.to_string();
        assert!(!text.contains("hush"), "{text}");
        assert!(["16MB", "shop-app", "LICENCE", "duplicate key"].iter().all(|kept| text.contains(kept)), "{text}");
    }
}
