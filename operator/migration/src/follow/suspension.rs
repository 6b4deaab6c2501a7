//! Suspends the parts of a schema that would double or refuse replicated rows; `suspension.sql` lists them. That happens only while the
//! database follows and is closed to clients. The statements that restore them are stored in the same transaction.

use pgherd_core::postgres::{
    quote::quote_literal,
    session_settings::{PORTABLE_VALUES, render_statements},
};
use pgherd_loader::schema::{Definition, Encoding, Loan, LoanKind};
use pgherd_sessions::{
    sandbox::name_sandbox,
    sql::{Session, SqlError},
};
use tokio_postgres::error::SqlState;

use crate::servers::records;

/// The server must give up before the session does, or the statements would still run later.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '3s';";
/// The users' event triggers that `session_replication_role` does not silence, as rows of `suspension.sql`.
const EVENT_TRIGGERS: &str = "SELECT format('ALTER EVENT TRIGGER %I %s', evtname, CASE evtenabled WHEN 'A' THEN 'ENABLE' ELSE 'DISABLE' END), \
      format('ALTER EVENT TRIGGER %I ENABLE %s', evtname, CASE evtenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END), NULL::text, NULL::text \
    FROM pg_event_trigger WHERE evtenabled IN ('A', 'R') AND evtname !~ '^pgherd_' AND current_setting('is_superuser')::bool";
/// With the guard turned off, a user may have dropped an object, or created it again.
const OBSOLETE: [SqlState; 5] = [
    SqlState::UNDEFINED_OBJECT,
    SqlState::UNDEFINED_TABLE,
    SqlState::UNDEFINED_COLUMN,
    SqlState::UNDEFINED_FUNCTION,
    SqlState::DUPLICATE_OBJECT,
];

/// What a database is about to receive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incoming {
    OldRows,
    Changes,
}

/// Writes nothing if all is suspended already.
pub(crate) async fn suspend(session: &Session, incoming: Incoming) -> Result<(), SqlError> {
    session.execute(&(render_statements(&PORTABLE_VALUES) + "SET jit = off")).await?;
    let query = include_str!("suspension.sql")
        .replace(":event_triggers", EVENT_TRIGGERS)
        .replace(":has_old_rows", &(incoming == Incoming::OldRows).to_string());
    let mut rows = session.query(&query, &[]).await?;
    if rows.is_empty() {
        return Ok(());
    }
    let statements = Vec::from_iter(rows.iter().map(|row| row.get::<_, &str>(0))).join(";");
    if records::exists(session, "suspended").await? {
        rows.extend(session.query("SELECT '', statement, owner, relation FROM pgherd_migration.suspended", &[]).await?);
    }
    let render = |row: &tokio_postgres::Row| {
        [1, 2, 3]
            .map(|column| row.get::<_, Option<&str>>(column).map_or_else(|| "NULL".to_owned(), quote_literal))
            .join(", ")
    };
    let entries = format!(
        "SELECT * FROM (VALUES ({})) it (statement, owner, relation)",
        Vec::from_iter(rows.iter().map(render)).join("), (")
    );
    let journal = records::render_replacement(session, "suspended", &entries).await?;
    session.execute(&format!("{LOCK_TIMEOUT}{statements};{journal}")).await
}

/// Runs statements in one transaction, in which none of the users' event triggers fires.
pub(crate) async fn execute_quietly(session: &Session, statements: &str) -> Result<(), SqlError> {
    session.execute(&render_quiet(session, statements).await?).await
}

/// The same as text. A trial that is rolled back needs it too, because a trigger can advance a sequence.
pub(crate) async fn render_quiet(session: &Session, statements: &str) -> Result<String, SqlError> {
    let triggers = session.query(EVENT_TRIGGERS, &[]).await?;
    let [silence, restore] =
        [0, 1].map(|column| triggers.iter().map(|row| row.get::<_, &str>(column)).collect::<Vec<_>>().join(";"));
    Ok(format!("{silence}; {statements}; {restore}"))
}

/// Restores all of it in one transaction.
pub(crate) async fn resume(session: &Session) -> Result<(), SqlError> {
    restore(session, "COMMIT").await
}

/// Finds out whether that would work.
pub(crate) async fn try_resume(session: &Session) -> Result<(), SqlError> {
    restore(session, "ROLLBACK").await
}

async fn restore(session: &Session, ending: &str) -> Result<(), SqlError> {
    if !records::exists(session, "suspended").await? {
        return Ok(());
    }
    session.execute(&format!("BEGIN; {LOCK_TIMEOUT}{}", render_statements(&PORTABLE_VALUES))).await?;
    match replay_journal(session).await {
        Ok(()) => session.execute(ending).await,
        Err(error) => session.execute("ROLLBACK").await.and(Err(error)),
    }
}

async fn replay_journal(session: &Session) -> Result<(), SqlError> {
    let journal = "SELECT statement, owner, relation FROM pgherd_migration.suspended \
        ORDER BY starts_with(statement, 'ALTER EVENT TRIGGER'), owner NULLS LAST";
    let rows = session.query(journal, &[]).await?;
    // The event triggers are still silent.
    session.execute(&records::render_drop(session, "suspended").await?).await?;
    let needs_sandbox = rows.iter().any(|row| row.get::<_, Option<&str>>(1).is_some());
    let sandbox = name_sandbox();
    if needs_sandbox {
        session.execute(&sandbox.render_opening()).await?;
    }
    for row in &rows {
        let (statement, loan) = (
            row.get::<_, &str>(0),
            row.get::<_, Option<String>>(2).map(|name| Loan { kind: LoanKind::Children, name, column: None }),
        );
        let call = row.get::<_, Option<&str>>(1).map_or_else(
            || statement.to_owned(),
            |owner| {
                sandbox.render_call(&[Definition::of_owner(owner, "", statement).with_loan(loan)], &Encoding::utf8())
            },
        );
        match session.execute(&format!("SAVEPOINT entry; {call}; RELEASE entry")).await {
            Err(SqlError::Statement { source, .. }) if source.code().is_some_and(|code| OBSOLETE.contains(code)) => {
                tracing::warn!(
                    statement,
                    "an object has changed since the migration suspended it, so it stays as it is"
                );
                session.execute("ROLLBACK TO entry; RELEASE entry").await?;
            }
            done => done?,
        }
    }
    if needs_sandbox { session.execute(&sandbox.render_closing()).await } else { Ok(()) }
}
