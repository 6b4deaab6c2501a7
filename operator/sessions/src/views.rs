//! Fills materialized views that may read each other.

use std::time::Duration;

use pgherd_loader::schema::{Definition, Encoding};

use super::{
    sandbox::name_sandbox,
    sql::{Session, SqlError},
};

/// Refreshes these empty views until no further one can be filled. The catalogs don't tell the order, because a view can read another
/// one through a function. Returns those that stay empty, each with PostgreSQL's error.
pub async fn fill_views(session: &Session, mut empty: Vec<String>) -> Result<Vec<(String, String)>, SqlError> {
    loop {
        let mut refused = Vec::new();
        for view in &empty {
            if let Err(error) = refresh(session, view).await {
                let Some(why) = error.answer() else { return Err(error) };
                refused.push((view.clone(), why.to_owned()));
            }
        }
        if refused.len() == empty.len() {
            return Ok(refused);
        }
        empty = refused.into_iter().map(|(view, _)| view).collect();
    }
}

/// The view's query sees the database's own settings, and not those of the agent's session.
async fn refresh(session: &Session, view: &str) -> Result<(), SqlError> {
    let query = "SELECT pg_get_userbyid(relowner)::text, nspname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
        WHERE c.oid = $1::text::regclass";
    let (found, sandbox) = (session.one(query, &[&view]).await?, name_sandbox());
    let call = sandbox.render_call(&[Definition::of_refresh(found.get(0), found.get(1), view)], &Encoding::utf8());
    // Statements that are sent together are one transaction.
    let settings = "SET LOCAL session_replication_role = replica; SET LOCAL default_tablespace = '';";
    session
        .execute_within(
            &format!("{settings} {} {call} {}", sandbox.render_opening(), sandbox.render_closing()),
            Duration::MAX,
        )
        .await
}
