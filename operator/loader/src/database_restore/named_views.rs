//! Refreshes the materialized views that ask for the name of their database, which was another one during the load.

use crate::{
    error::Result,
    logical_restore::transaction::Transaction,
    runner::run::Run,
    schema::{Definition, group_definitions},
    server::ask,
};

/// `current_database()` and `current_catalog`, in the body of a function or as PostgreSQL stores a query.
const PATTERN: &str = r"current_database|current_catalog|:funcid 861 |\{SQLVALUEFUNCTION :op 13 ";

/// The database has its name already. So an error is only a sentence about what is left to do.
pub(super) async fn refresh_named_views(run: &Run<'_>, database: &str) -> Option<String> {
    let error = refresh(run, database).await.err()?;
    Some(format!("Materialized views that use current_database() may have wrong rows. Refresh them. {error}"))
}

async fn refresh(run: &Run<'_>, database: &str) -> Result<()> {
    let views: Vec<[String; 3]> =
        ask(&run.primary, database, include_str!("named_views.sql"), &[("pattern", PATTERN)]).await?;
    if views.is_empty() {
        return Ok(());
    }
    let refreshes =
        Vec::from_iter(views.iter().map(|[owner, schema, view]| Definition::of_refresh(owner, schema, view)));
    let mut transaction = Transaction::begin(run, &run.primary, database).await?;
    transaction.perform("define", &group_definitions(&refreshes)).await?;
    transaction.commit(run).await
}
