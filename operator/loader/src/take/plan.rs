//! Decides whether a table may be taken, and where it goes. Pure.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};

/// An answer of `find.sql`.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Found {
    /// The OIDs of the table, and of its partitions or heirs.
    pub tree: Vec<i64>,
    /// Its name, with its schema.
    pub name: String,
    /// Without it.
    pub table: String,
    pub owner: String,
    is_unlogged: bool,
    is_of_extension: bool,
}

/// The answer of `inspect.sql`.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Destination {
    /// None if the owner is gone.
    owner_may_create: Option<bool>,
    /// The statement that allows it.
    grant: String,
    pub has_table: bool,
    publication: Option<String>,
    schemas: Vec<String>,
}

/// `found` has each table with its database.
pub(super) fn choose_table(mut found: Vec<(String, Found)>, copy: &str, wanted: &str) -> Result<(String, Found)> {
    if found.len() > 1 {
        let names: Vec<String> =
            found.iter().map(|(database, table)| format!("{} in {database}", table.name)).collect();
        let advice = "Write the schema before its name, or add --database.";
        return Err(Error::WrongCall(format!("{copy} has several tables {wanted}: {}. {advice}", names.join(", "))));
    }
    found.pop().ok_or_else(|| {
        Error::NotFound(format!("{copy} has no table {wanted}. Check its name, or look at an earlier moment."))
    })
}

pub(super) fn validate_take(table: &Found, target: &Destination) -> Result<()> {
    let Found { name, owner, .. } = table;
    Err(Error::Refused(match &target.publication {
        _ if table.is_unlogged => format!("{name} is unlogged, so no backup has its rows."),
        _ if table.is_of_extension => format!("{name} belongs to an extension, so pg_dump leaves it out."),
        _ if target.owner_may_create.is_none() => {
            format!("the role {owner}, which owns {name}, is gone. Create it first.")
        }
        _ if target.owner_may_create == Some(false) => {
            format!("the role {owner}, which owns {name}, may not create a schema. Allow it first: {}", target.grant)
        }
        Some(publication) => {
            format!("the publication {publication} is FOR ALL TABLES, so a new table would stop its subscribers.")
        }
        None => return Ok(()),
    }))
}

/// `restored`, `restored_2` and so on: the first name that the running cluster does not use.
pub(super) fn name_schema(target: &Destination) -> String {
    let (mut name, mut number) = ("restored".to_owned(), 1);
    while target.schemas.contains(&name) {
        number += 1;
        name = format!("restored_{number}");
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_refused_if_it_would_arrive_incomplete_or_do_harm() {
        let table = Found::default;
        let target =
            || Destination { owner_may_create: Some(true), grant: "GRANT".to_owned(), ..Destination::default() };
        validate_take(&table(), &target()).unwrap();
        for (table, target, words) in [
            (Found { is_unlogged: true, ..table() }, target(), "unlogged"),
            (Found { is_of_extension: true, ..table() }, target(), "extension"),
            (table(), Destination { owner_may_create: None, ..target() }, "is gone"),
            (table(), Destination { owner_may_create: Some(false), ..target() }, "GRANT"),
            (table(), Destination { publication: Some("all".to_owned()), ..target() }, "FOR ALL TABLES"),
        ] {
            let refusal = validate_take(&table, &target).unwrap_err().to_string();
            assert!(refusal.contains(words), "{refusal}");
        }
    }

    #[test]
    fn each_take_gets_a_new_schema() {
        assert_eq!(name_schema(&Destination::default()), "restored");
        let schemas = vec!["restored_2".to_owned(), "restored".to_owned()];
        assert_eq!(name_schema(&Destination { schemas, ..Destination::default() }), "restored_3");
    }

    #[test]
    fn a_name_that_fits_two_tables_is_refused_with_both() {
        let found =
            ["a.t", "b.t"].map(|name| ("app".to_owned(), Found { name: name.to_owned(), ..Found::default() })).to_vec();
        assert!(choose_table(found, "copy", "t").unwrap_err().to_string().contains("a.t in app, b.t in app"));
    }
}
