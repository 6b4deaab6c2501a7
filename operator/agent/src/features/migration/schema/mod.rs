//! Copies the schema of a database with pg_dump and pg_restore. In between, each definition that can have an expression is replaced by
//! a call that runs it as its owner.

pub(super) mod as_owner;

use std::{collections::BTreeMap, ffi::OsStr, fs, path::Path};

use pgherd_backup::replication::settings::observe_superuser;
use pgherd_core::postgres::{
    dump_contents::{DumpEntry, DumpError, parse_contents, replace_definitions},
    quote::render_conninfo,
    session_settings::{HIDDEN, NO_TRIGGERS},
};

use self::as_owner::{Loan, LoanKind, render_call, render_closing, render_opening};
use super::{MigrationError, access::Access, side::one, statements::NAME};
use crate::{
    base::layout::Layout,
    postgres::{
        binaries::{Binaries, describe_errors},
        sql::{SUPERUSER, Session},
    },
};

/// The kinds of definitions for which PostgreSQL can evaluate an expression.
const WITH_EXPRESSIONS: [&str; 19] = [
    "AGGREGATE",
    "CHECK CONSTRAINT",
    "CONSTRAINT",
    "DEFAULT",
    "DOMAIN",
    "FK CONSTRAINT",
    "FOREIGN TABLE",
    "FUNCTION",
    "INDEX",
    "INDEX ATTACH",
    "MATERIALIZED VIEW",
    "POLICY",
    "PROCEDURE",
    "RULE",
    "STATISTICS",
    "TABLE",
    "TABLE ATTACH",
    "TRIGGER",
    "VIEW",
];
/// The event triggers of the other server's guard.
const GUARDS: [&[u8]; 2] = [b"pgherd_migration_ddl", b"pgherd_migration_drop"];

/// By the catalog and the OID of an object.
type Loans = BTreeMap<(i64, i64), Vec<Loan>>;

/// Loads all of the schema, or nothing.
pub(super) async fn copy_schema(
    layout: &Layout,
    source: &Access,
    theirs: &Session,
    database: &str,
) -> Result<(), MigrationError> {
    let (binaries, path) = (Binaries::observe()?, layout.run.join(NAME).join("schema.dump"));
    let (from, to) = (format!("--dbname={}", source.conninfo_here(database)), format!("--file={}", path.display()));
    let leave_out = format!("--exclude-schema={NAME}");
    let arguments =
        ["--format=custom", "--schema-only", "--no-publications", "--no-subscriptions", &leave_out, &from, &to];
    binaries.run("pg_dump", &arguments.map(OsStr::new), &[]).await?;
    let listed: Vec<(i64, i64, Loan)> =
        serde_json::from_str(one(theirs, include_str!("loans.sql"), &[]).await?.get(0))?;
    let mut loans = Loans::new();
    for (catalog, oid, loan) in listed {
        loans.entry((catalog, oid)).or_default().push(loan);
    }
    fs::write(&path, rewrite(&fs::read(&path)?, &loans)?)?;
    let loaded = load(&binaries, layout, database, &path).await;
    loaded.and(fs::remove_file(&path).map_err(MigrationError::from))
}

fn rewrite(dump: &[u8], loans: &Loans) -> Result<Vec<u8>, DumpError> {
    let entries = parse_contents(dump)?;
    let by_id: BTreeMap<i64, &DumpEntry<'_>> = entries.iter().map(|entry| (entry.id, entry)).collect();
    let list_loans = |entry: &DumpEntry<'_>| loans.get(&(entry.catalog, entry.oid)).into_iter().flatten();
    let is_for_owner = |entry: &DumpEntry<'_>| {
        let is_exempt = entry.owner.is_empty() || list_loans(entry).any(|loan| loan.kind == LoanKind::Superuser);
        WITH_EXPRESSIONS.contains(&entry.kind) && !is_exempt
    };
    let (first, last) = (entries.iter().position(is_for_owner), entries.iter().rposition(is_for_owner));
    let mut replacements = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        if is_for_owner(entry) {
            // An attachment is no object of the catalogs. It needs what its partition needs.
            let needed =
                entry.dependencies.iter().filter(|_| entry.catalog == 0).filter_map(|id| by_id.get(id).copied());
            let subjects = needed.filter(|other| other.owner == entry.owner).chain([entry]);
            let lent: Vec<&Loan> =
                subjects.flat_map(list_loans).filter(|loan| loan.kind != LoanKind::Superuser).collect();
            let call = render_call(entry.owner, entry.schema, entry.definition, &lent);
            let opening = if first == Some(index) { render_opening() } else { String::new() };
            let closing = if last == Some(index) { render_closing() } else { String::new() };
            replacements.push((entry, [opening.into_bytes(), call, closing.into_bytes()].concat()));
        } else if let Some(name) = entry.definition.strip_prefix(b"CREATE SCHEMA ") {
            // A declared role may have made its schemas here already.
            replacements.push((entry, [b"CREATE SCHEMA IF NOT EXISTS ", name].concat()));
        } else if entry.kind == "EVENT TRIGGER" && GUARDS.contains(&entry.name) {
            replacements.push((entry, Vec::new()));
        }
    }
    replace_definitions(dump, &replacements)
}

async fn load(binaries: &Binaries, layout: &Layout, database: &str, path: &Path) -> Result<(), MigrationError> {
    // A user mapping has a password.
    let settings = [HIDDEN.as_slice(), &[NO_TRIGGERS, ("jit", "off")]].concat();
    let to = render_conninfo(&[
        ("host", &layout.socket_dir.display().to_string()),
        ("port", &layout.postgres_port.to_string()),
        ("user", SUPERUSER),
        ("dbname", database),
        ("application_name", "pgherd"),
        ("options", &observe_superuser(&layout.socket_dir, layout.postgres_port).render_options(&settings)),
    ]);
    let path = path.display().to_string();
    let arguments = ["--single-transaction", "--no-password", "--no-tablespaces", "--verbose", "--dbname", &to, &path];
    let output = binaries.output("pg_restore", &arguments.map(OsStr::new), &[]).await?;
    if output.status.success() {
        return Ok(());
    }
    Err(MigrationError::Refused(format!(
        "the schema of the database {database} can't be loaded: {}",
        describe_errors(&output)
    )))
}
