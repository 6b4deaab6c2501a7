//! Decides whether a table may be taken, and where it goes. Pure. `table` is an answer of `find.sql`, and `target` that of `inspect.sql`.

use serde_json::Value;

use crate::{
    error::{Error, Result},
    json::Fields,
};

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

pub(super) fn validate_take(table: &Value, target: &Value) -> Result<()> {
    let (name, owner) = (table.text("name"), table.text("owner"));
    Err(Error::Refused(match target.given("publication") {
        _ if table["isUnlogged"] == true => format!("{name} is unlogged, so no backup has its rows."),
        _ if table["isOfExtension"] == true => format!("{name} belongs to an extension, so pg_dump leaves it out."),
        _ if target["hasOwner"] != true => format!("the role {owner}, which owns {name}, is gone. Create it first."),
        _ if target["ownerMayCreate"] != true => {
            format!(
                "the role {owner}, which owns {name}, may not create a schema. Allow it first: {}",
                target.text("grant")
            )
        }
        Some(publication) => {
            format!("the publication {publication} is FOR ALL TABLES, so a new table would stop its subscribers.")
        }
        None => return Ok(()),
    }))
}

/// `restored`, `restored_2` and so on: the first name that the running cluster does not use.
pub(super) fn name_schema(target: &Value) -> String {
    let used: Vec<&str> = target.items("schemas").iter().filter_map(Value::as_str).collect();
    let (mut name, mut number) = ("restored".to_owned(), 1);
    while used.contains(&name.as_str()) {
        number += 1;
        name = format!("restored_{number}");
    }
    name
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_table_is_refused_if_it_would_arrive_incomplete_or_do_harm() {
        let both = json!({"table": {}, "target": {"hasOwner": true, "ownerMayCreate": true, "grant": "GRANT"}});
        validate_take(&both["table"], &both["target"]).unwrap();
        for (side, field, value, words) in [
            ("table", "isUnlogged", json!(true), "unlogged"),
            ("table", "isOfExtension", json!(true), "extension"),
            ("target", "hasOwner", json!(false), "is gone"),
            ("target", "ownerMayCreate", json!(false), "GRANT"),
            ("target", "publication", json!("all"), "FOR ALL TABLES"),
        ] {
            let mut both = both.clone();
            both[side][field] = value;
            let refusal = validate_take(&both["table"], &both["target"]).unwrap_err().to_string();
            assert!(refusal.contains(words), "{refusal}");
        }
    }

    #[test]
    fn each_take_gets_a_new_schema() {
        assert_eq!(name_schema(&json!({})), "restored");
        assert_eq!(name_schema(&json!({"schemas": ["restored_2", "restored"]})), "restored_3");
    }

    #[test]
    fn a_name_that_fits_two_tables_is_refused_with_both() {
        let found = ["a.t", "b.t"].map(|name| ("app".to_owned(), json!({"name": name}))).to_vec();
        assert!(choose_table(found, "copy", "t").unwrap_err().to_string().contains("a.t in app, b.t in app"));
    }
}
