//! Decides whether a table may be taken, and where it goes. Pure. `table` is an answer of `find.sql`, and `target` that of `inspect.sql`.

use pgherd_crds::v1alpha1::conditions::READY;
use serde_json::Value;

use crate::{
    error::{Error, Result},
    json::Fields,
    screens::layout::size,
};

/// The primaries of the copy and of the running cluster. A take alters the copy, so it must be no cluster that anybody relies on.
pub(super) fn choose_pods<'a>(copy: &'a Value, cluster: &'a Value) -> Result<(&'a str, &'a str)> {
    let (copy_name, name) = (copy.name(), cluster.name());
    let is_migrating = ["Copying", "Following", "Leading"].contains(&cluster.text("status.migration.phase"));
    Err(Error::Refused(match (copy.given("status.primary"), cluster.given("status.primary")) {
        _ if copy_name == name || copy.at("spec.bootstrap.recovery").is_null() => {
            format!("{copy_name} is no restored copy of {name}.")
        }
        _ if !copy.at("spec.backup").is_null() => {
            format!(
                "{copy_name} has backups of its own, so it may be in use, and a take would alter it. Use --before or --at instead."
            )
        }
        _ if !copy.items("spec.scripts").is_empty() => {
            format!(
                "the scripts of {copy_name} may have masked its rows, which must not reach {name}. Use --before or --at instead."
            )
        }
        _ if copy.condition(READY, "True").is_none() => format!("{copy_name} is not ready."),
        _ if copy.at("status.systemId") != cluster.at("status.systemId") => {
            format!("{copy_name} is a copy of another database system than {name}.")
        }
        _ if is_migrating => format!("{name} is being migrated, and a new table would stop the replication."),
        (Some(from), Some(into)) => return Ok((from, into)),
        (None, _) => format!("{copy_name} has no primary."),
        (_, None) => format!("{name} has no primary."),
    }))
}

/// `found` has each table with its database.
pub(super) fn choose_table(mut found: Vec<(String, Value)>, copy: &str, wanted: &str) -> Result<(String, Value)> {
    if found.len() > 1 {
        let names: Vec<String> =
            found.iter().map(|(database, table)| format!("{} in {database}", table.text("name"))).collect();
        let advice = "Write the schema before its name, or add --database.";
        return Err(Error::WrongCall(format!("{copy} has several tables {wanted}: {}. {advice}", names.join(", "))));
    }
    found.pop().ok_or_else(|| {
        Error::NotFound(format!("{copy} has no table {wanted}. Check its name, or look at an earlier moment."))
    })
}

pub(super) fn validate_take(cluster: &Value, table: &Value, target: &Value) -> Result<()> {
    let (name, owner) = (table.text("name"), table.text("owner"));
    // The rows are written twice: into the table, and into the WAL.
    let needed = table.number("bytes").unwrap_or_default().saturating_mul(2);
    let too_full =
        cluster.items("status.members").iter().find(|member| find_free_bytes(member).is_some_and(|free| free < needed));
    Err(Error::Refused(match (target.given("publication"), too_full) {
        _ if table["isUnlogged"] == true => format!("{name} is unlogged, so no backup has its rows."),
        _ if table["isOfExtension"] == true => format!("{name} belongs to an extension, so pg_dump leaves it out."),
        _ if table["lacksPartition"] == true => {
            format!(
                "an earlier take has detached a partition from {name} in the copy. Delete the copy, and make it again."
            )
        }
        _ if target["hasOwner"] != true => format!("the role {owner}, which owns {name}, is gone. Create it first."),
        _ if target["ownerMayCreate"] != true => {
            format!(
                "the role {owner}, which owns {name}, may not create a schema. Allow it first: {}",
                target.text("grant")
            )
        }
        (Some(publication), _) => {
            format!("the publication {publication} is FOR ALL TABLES, so a new table would stop its subscribers.")
        }
        (_, Some(member)) => {
            format!(
                "{name} needs {} on the volume of {}. Raise spec.storage.size first.",
                size(needed),
                member.text("pod")
            )
        }
        (None, None) => return Ok(()),
    }))
}

fn find_free_bytes(member: &Value) -> Option<i64> {
    Some(member.number("volume.sizeBytes")? / 100 * (100 - member.number("volume.usedPercent")?))
}

/// `restored`, `restored_2` and so on: the first name that neither the copy nor the running cluster uses.
pub(super) fn name_schema(table: &Value, target: &Value) -> String {
    let used: Vec<&str> =
        [table, target].iter().flat_map(|side| side.items("schemas")).filter_map(Value::as_str).collect();
    let (mut name, mut number) = ("restored".to_owned(), 1);
    while used.contains(&name.as_str()) {
        number += 1;
        name = format!("restored_{number}");
    }
    name
}

/// The statements with which the user finishes the repair. `isolated` is the answer of `isolate.sql`.
pub(super) fn list_next_steps(schema: &str, table: &Value, target: &Value, isolated: &Value) -> Vec<String> {
    if target["hasTable"] == true {
        return vec![format!("DROP SCHEMA {schema} CASCADE;")];
    }
    let home = (target["hasHome"] != true).then(|| format!("CREATE SCHEMA {};", table.text("home")));
    let moves = ["moves", "leftOut"].into_iter().flat_map(|part| isolated.items(part)).filter_map(Value::as_str);
    home.into_iter().chain(moves.map(String::from)).chain([format!("DROP SCHEMA {schema};")]).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The object with another value at a path with dots.
    fn with(mut object: Value, path: &str, value: Value) -> Value {
        *path.split('.').fold(&mut object, |object, key| &mut object[key]) = value;
        object
    }

    fn cluster() -> Value {
        let members = json!([{"pod": "shop-0", "volume": {"sizeBytes": 1000, "usedPercent": 80}}]);
        json!({"metadata": {"name": "shop"}, "status": {"primary": "shop-0", "systemId": "7", "members": members}})
    }

    #[test]
    fn only_an_unmasked_copy_of_the_same_system_without_backups_is_altered() {
        let status = json!({"primary": "copy-0", "systemId": "7", "conditions": [{"type": "Ready", "status": "True"}]});
        let copy = json!({"metadata": {"name": "copy"}, "spec": {"bootstrap": {"recovery": {}}}, "status": status});
        assert_eq!(choose_pods(&copy, &cluster()).unwrap(), ("copy-0", "shop-0"));
        for (path, value, words) in [
            ("metadata.name", json!("shop"), "no restored copy"),
            ("spec.bootstrap", Value::Null, "no restored copy"),
            ("spec.backup", json!({}), "backups of its own"),
            ("spec.scripts", json!([{}]), "masked"),
            ("status.conditions", json!([]), "not ready"),
            ("status.systemId", json!("8"), "another database system"),
        ] {
            let refusal = choose_pods(&with(copy.clone(), path, value), &cluster()).unwrap_err().to_string();
            assert!(refusal.contains(words), "{refusal}");
        }
        assert!(choose_pods(&copy, &with(cluster(), "status.migration.phase", json!("Following"))).is_err());
    }

    #[test]
    fn a_table_is_refused_if_it_would_arrive_incomplete_or_do_harm() {
        let both =
            json!({"table": {"bytes": 100}, "target": {"hasOwner": true, "ownerMayCreate": true, "grant": "GRANT"}});
        validate_take(&cluster(), &both["table"], &both["target"]).unwrap();
        for (path, value, words) in [
            ("table.isUnlogged", json!(true), "unlogged"),
            ("table.isOfExtension", json!(true), "extension"),
            ("table.lacksPartition", json!(true), "detached"),
            ("table.bytes", json!(101), "needs 202 B on the volume of shop-0"),
            ("target.hasOwner", json!(false), "is gone"),
            ("target.ownerMayCreate", json!(false), "GRANT"),
            ("target.publication", json!("all"), "FOR ALL TABLES"),
        ] {
            let both = with(both.clone(), path, value);
            let refusal = validate_take(&cluster(), &both["table"], &both["target"]).unwrap_err().to_string();
            assert!(refusal.contains(words), "{refusal}");
        }
    }

    #[test]
    fn each_take_gets_a_schema_that_is_new_on_both_sides() {
        assert_eq!(name_schema(&json!({}), &json!({})), "restored");
        assert_eq!(name_schema(&json!({"schemas": ["restored_2"]}), &json!({"schemas": ["restored"]})), "restored_3");
    }

    #[test]
    fn a_name_that_fits_two_tables_is_refused_with_both() {
        let found = ["a.t", "b.t"].map(|name| ("app".to_owned(), json!({"name": name}))).to_vec();
        assert!(choose_table(found, "copy", "t").unwrap_err().to_string().contains("a.t in app, b.t in app"));
    }
}
