//! pg_upgrade leaves each extension at its version. An update can change what applications see, so pgherd only names these extensions.

use std::collections::BTreeMap;

use super::server::PrivateServer;
use crate::postgres::{sort_order::list_databases, sql::SqlError};

const OUTDATED: &str = "SELECT quote_ident(name), installed_version, default_version FROM pg_available_extensions \
    WHERE installed_version <> default_version";
/// So many databases are named for each extension.
const NAMED: usize = 5;

/// One sentence for each extension whose version is not the one that the image offers.
pub(super) async fn describe_outdated(server: &PrivateServer<'_>) -> Result<Vec<String>, SqlError> {
    let mut outdated: BTreeMap<[String; 3], Vec<String>> = BTreeMap::new();
    for database in list_databases(&server.connect("postgres").await?).await? {
        for row in server.connect(&database).await?.query(OUTDATED, &[]).await? {
            outdated.entry([0, 1, 2].map(|column: usize| row.get(column))).or_default().push(database.clone());
        }
    }
    let describe = |([name, installed, offered], mut databases): ([String; 3], Vec<String>)| {
        databases.sort();
        if databases.len() > NAMED {
            let more = databases.split_off(NAMED).len();
            databases.push(format!("and {more} more databases"));
        }
        format!(
            "the extension {name} still has version {installed} in {}: run ALTER EXTENSION {name} UPDATE there to get version {offered}",
            databases.join(", ")
        )
    };
    Ok(outdated.into_iter().map(describe).collect())
}
