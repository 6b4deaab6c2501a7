//! Translates the SQL that CloudNativePG runs after `initdb`. It runs each statement by itself, but a script is one transaction.

use pgherd_core::postgres::statements::split_statements;
use serde_json::{Value, json};

use super::source::{Field, FieldVerdict, push, set};
use crate::json::Fields;

/// Returns the data of the ConfigMap. CloudNativePG runs all of this SQL as the superuser.
pub(super) fn convert(initdb: &Field<'_>, spec: &mut Value, application: &str, map_name: &str) -> Value {
    let mut data = Value::Null;
    for (field, database) in [("postInitSQL", "postgres"), ("postInitApplicationSQL", application)] {
        let mut add = |kind: &str, reference: Value| {
            let name = format!("initial-{}", spec.items("scripts").len() + 1);
            push(spec, "scripts", json!({"name": name, "database": database, "role": "postgres", kind: reference}));
        };
        let statements: Vec<&str> = initdb.get(field).items().iter().filter_map(take_statement).collect();
        if !statements.is_empty() {
            // The semicolon has its own line, because a statement may end with a comment.
            set(&mut data, field, statements.join("\n;\n"));
            add("configMapKeyRef", json!({"name": map_name, "key": field}));
        }
        for (list, kind) in [("secretRefs", "secretKeyRef"), ("configMapRefs", "configMapKeyRef")] {
            for reference in initdb.get(&format!("{field}Refs.{list}")).items() {
                add(kind, reference.take());
            }
        }
    }
    if spec.get("scripts").is_some() {
        initdb.note(
            FieldVerdict::Differs,
            "Its SQL is in spec.scripts. Remove these scripts if you bring over data in which they have run.",
        );
    }
    data
}

fn take_statement<'a>(field: &Field<'a>) -> Option<&'a str> {
    let text = field.take_text()?;
    let why = match split_statements(text) {
        Ok(statements) => statements.iter().find_map(|statement| find_remedy(statement.text)).map(|remedy| {
            format!("It is left out, because a script is one transaction, in which it can't run. {remedy}")
        }),
        Err(fault) => Some(format!("It is left out: {fault}.")),
    };
    why.map(|why| field.refuse(why)).is_none().then_some(text)
}

/// None for a statement that PostgreSQL accepts in a transaction.
fn find_remedy(statement: &str) -> Option<&'static str> {
    let capitals = statement.to_uppercase();
    let words: Vec<&str> = capitals.split([' ', '\t', '\r', '\n', '(', ')']).filter(|word| !word.is_empty()).collect();
    let has = |wanted: &[&str]| words.iter().any(|word| wanted.contains(word));
    let by_hand = Some("Run it with kubectl pgherd psql.");
    match words[..] {
        ["CREATE", "DATABASE", ..] => Some("Declare the database in roles[].databases."),
        ["ALTER", "SYSTEM", ..] => Some("Put the setting into postgresql.parameters."),
        ["CREATE" | "DROP", "INDEX", "CONCURRENTLY", ..] | ["CREATE", "UNIQUE", "INDEX", "CONCURRENTLY", ..] => {
            Some("Leave out CONCURRENTLY.")
        }
        ["DROP", "DATABASE", ..]
        | ["CREATE" | "DROP", "TABLESPACE" | "SUBSCRIPTION", ..]
        | ["ALTER", "DATABASE", _, "SET", "TABLESPACE", ..]
        | ["ALTER", "TABLE", .., "CONCURRENTLY"]
        | ["VACUUM", ..]
        | ["DISCARD", "ALL"]
        | ["CLUSTER"]
        | ["CLUSTER", "VERBOSE"] => by_hand,
        ["REINDEX", ..] if has(&["CONCURRENTLY", "DATABASE", "SCHEMA", "SYSTEM"]) => by_hand,
        _ => None,
    }
}
