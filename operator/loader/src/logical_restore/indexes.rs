//! Waits until a copy in another sort order has rebuilt its indexes. They are invalid until then, so pg_dump would leave them out.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::{Instant, sleep};

use crate::{
    error::{Error, Result},
    runner::run::Run,
    server::{Server, ask},
};

/// The agent begins the next rebuild within seconds, so an index that stays invalid for this long without one has failed.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_secs(1);

/// The agent notes the indexes that it has made invalid in the setting `pgherd.reindex`.
const UNBUILT: &str = "SELECT json_build_object('isBuilding', EXISTS (SELECT FROM pg_stat_progress_create_index), 'names', ARRAY( \
    SELECT indexrelid::regclass::text FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig), pg_index \
    WHERE datname = current_database() AND pg_get_userbyid(setrole) = 'pgherd_replication' AND NOT indisvalid \
        AND CASE option_name WHEN 'pgherd.reindex' THEN option_value::jsonb -> 'indexes' END ? indexrelid::text ORDER BY 1));";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Unbuilt {
    is_building: bool,
    names: Vec<String>,
}

pub(crate) async fn await_indexes(copy: &Server<'_>, database: &str, run: &Run<'_>) -> Result<()> {
    let (mut last_count, mut advanced_at) = (0, Instant::now());
    loop {
        let Unbuilt { is_building, names } = ask(copy, database, UNBUILT, &[]).await?;
        let Some(first) = names.first() else { return Ok(()) };
        if last_count == 0 {
            run.report("The copy sorts text differently than its backup. Waiting until it has rebuilt its indexes.")?;
        }
        if is_building || names.len() != last_count {
            (last_count, advanced_at) = (names.len(), Instant::now());
        }
        if advanced_at.elapsed() > STALL_TIMEOUT {
            return Err(Error::Failed(format!(
                "The index {first} can't be rebuilt in {}, so it would be missing afterwards. The status of that copy says why. \
                 Remove the cause there, or drop the index there, and then repeat this command.",
                copy.name
            )));
        }
        sleep(POLL).await;
    }
}
