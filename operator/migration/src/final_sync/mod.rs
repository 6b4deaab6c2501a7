//! The final sync brings over what logical replication does not: sequences, large objects, and the rows of unlogged tables and of
//! extensions' tables. It has a dry run while clients write, and is repeated in the pause.

pub(super) mod large_objects;
mod numbers;
mod rows;
pub(super) mod sequences;

use std::time::Duration;

use pgherd_core::agent_api::MigrationOptions;
use pgherd_protocol::causes::describe_chain;
use tokio::time::Instant;

use self::large_objects::Purpose;
use crate::{
    MigrationError,
    servers::{
        journal::FinalSyncRecord,
        link::Link,
        table::{Rows, list_tables},
    },
};

/// The workers of such an extension, as of a scheduler, would act on its rows while this server only follows.
const HAS_WORKERS: &str = "SELECT FROM pg_settings WHERE name = 'shared_preload_libraries' AND strpos(setting, $1) > 0";

/// What stays behind.
#[derive(Clone, Debug, Default)]
pub(super) struct Choice {
    /// Only the sequences are copied.
    pub(super) is_nothing: bool,
    pub(super) left_out_rows: Vec<String>,
    pub(super) left_out_large_objects: Vec<String>,
}

impl Choice {
    pub(super) fn of(options: &MigrationOptions) -> Self {
        let (left_out_rows, left_out_large_objects) =
            (options.left_out_rows.clone(), options.left_out_large_objects.clone());
        Self { is_nothing: false, left_out_rows, left_out_large_objects }
    }

    /// What has never come here must not replace the source's data in a failback.
    pub(super) fn within(mut self, synced: Option<&FinalSyncRecord>) -> Self {
        let Some(synced) = synced else { return Self { is_nothing: true, ..self } };
        self.left_out_rows.extend_from_slice(&synced.left_out_rows);
        self.left_out_large_objects.extend_from_slice(&synced.left_out_large_objects);
        self
    }
}

/// When the data is copied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    DryRun,
    Pause,
}

/// Copies all but the sequences. Returns how long each part has taken, with its name for people. After an error, the links are unusable.
pub(super) async fn copy(
    links: &[Link],
    choice: &Choice,
    occasion: Occasion,
) -> Result<Vec<(Duration, String)>, MigrationError> {
    let mut parts = Vec::new();
    for link in links {
        let (database, began) = (&link.database, Instant::now());
        let are_left_out = choice.is_nothing
            || [database, &link.leading_database].iter().any(|name| choice.left_out_large_objects.contains(name));
        let what = format!("the large objects of the database {database}");
        if !are_left_out {
            large_objects::walk(link, Purpose::Copy)
                .await
                .map_err(|error| explain(error.into(), &what, "largeObjects"))?;
        }
        numbers::pass_leader(link, are_left_out).await?;
        parts.push((began.elapsed(), what));
        if !choice.is_nothing {
            copy_tables(link, choice, occasion, &mut parts).await?;
        }
    }
    Ok(parts)
}

async fn copy_tables(
    link: &Link,
    choice: &Choice,
    occasion: Occasion,
    parts: &mut Vec<(Duration, String)>,
) -> Result<(), MigrationError> {
    let [led, followed] = list_tables(link, Rows::FinalSyncRecord).await?;
    for (name, table) in &led {
        // The source lacks the extensions that only this cluster has.
        if choice.left_out_rows.contains(name)
            || link.we_lead && table.extension.is_some() && !followed.contains_key(name)
        {
            continue;
        }
        let (what, began) = (format!("the rows of {name} in the database {}", link.database), Instant::now());
        let Some(other) = followed.get(name) else {
            return Err(explain(
                MigrationError::Refused("the other server lacks that table".to_owned()),
                &what,
                "rows",
            ));
        };
        let is_early = occasion == Occasion::DryRun
            && table.extension.is_some()
            && !link.follower.query(HAS_WORKERS, &[&table.extension]).await?.is_empty();
        rows::copy(link, [table, other], if is_early { "ROLLBACK" } else { "COMMIT" })
            .await
            .map_err(|error| explain(error, &what, "rows"))?;
        parts.push((began.elapsed(), what));
    }
    Ok(())
}

fn explain(error: MigrationError, what: &str, field: &str) -> MigrationError {
    let why = match &error {
        MigrationError::Sql(cause) => cause.answer().map(str::to_owned),
        other => Some(describe_chain(other)),
    };
    why.map_or(error, |why| {
        MigrationError::Refused(format!(
            "{what} can't be copied (correct that, or set spec.migration.leaveOut.{field}): {why}"
        ))
    })
}
