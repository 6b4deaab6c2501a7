//! Names the unlogged tables that an upgrade empties. With replicas, the upgraded server is elected and promoted like any new primary,
//! and a promotion empties them.

use std::time::Duration;

use pgherd_core::moving::facts::UNLOGGED;

use crate::{
    base::layout::Layout,
    postgres::{
        sort_order::list_databases,
        sql::{Session, SqlError},
    },
};

const TIMEOUT: Duration = Duration::from_secs(30);
/// So many are named.
const NAMED: usize = 5;

/// None if the server has none.
pub(super) async fn describe_unlogged(layout: &Layout) -> Result<Option<String>, SqlError> {
    let query =
        format!("SELECT format('%I.%s', current_database(), name) FROM ({UNLOGGED}) it ORDER BY is_sequence, 1");
    let mut names: Vec<String> = Vec::new();
    for database in list_databases(&Session::connect_own(layout, "postgres", TIMEOUT).await?).await? {
        let rows = Session::connect_own(layout, &database, TIMEOUT).await?.query(&query, &[]).await?;
        names.extend(rows.iter().map(|row| row.get::<_, String>(0)));
    }
    if names.len() > NAMED {
        let more = names.split_off(NAMED).len();
        names.push(format!("and {more} more"));
    }
    let names = names.join(", ");
    Ok((!names.is_empty())
        .then(|| format!("with replicas, an upgrade empties the unlogged tables and sequences: {names}")))
}
