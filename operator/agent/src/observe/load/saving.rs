//! Saves the history once a minute, because people restart first and ask later. On a tight volume it deletes the history instead.

use std::{io, sync::Arc, time::Duration};

use pgherd_core::load::history::{MINUTE_MS, Saving};
use tokio::time::{sleep, timeout};

use crate::{
    base::{clock::wall_time, file_work},
    state::agent::Agent,
    volume::load_history,
};

/// The first sample of a minute ends the record of the minute before. It comes within this many milliseconds.
const AFTER_MINUTE_MS: u64 = 2_000;
/// A pod that ends does not wait longer for its disk.
const LAST_TIMEOUT: Duration = Duration::from_secs(1);

/// Never ends.
pub async fn keep_saving(agent: Arc<Agent>) {
    loop {
        let left_ms = (MINUTE_MS - wall_time().as_millisecond().rem_euclid(MINUTE_MS)).unsigned_abs();
        sleep(Duration::from_millis(left_ms + AFTER_MINUTE_MS)).await;
        save(&agent).await;
    }
}

/// Saves the minute that has begun, when the agent ends.
pub async fn save_last(agent: &Agent) {
    agent.load.recorder().close();
    if timeout(LAST_TIMEOUT, save(agent)).await.is_err() {
        tracing::info!("the last minute of the history of the load was not saved in time");
    }
}

/// Records that are not saved stay in memory for an hour, where `top` still finds them.
pub async fn save(agent: &Agent) {
    let _files = agent.load.files.lock().await;
    let (folder, now_ms) = (agent.layout.load_history(), wall_time().as_millisecond());
    let records = agent.load.recorder().list_unsaved(now_ms);
    let wanted = match agent.board.status().volume_nearly_full {
        _ if agent.config().keeps_no_history => Saving::Disabled,
        true => Saving::NoRoom,
        false => Saving::Works,
    };
    let to_save = (wanted == Saving::Works).then(|| records.clone());
    let work = file_work::run(move || match to_save {
        Some(records) => load_history::append(&folder, &records, now_ms),
        None => load_history::remove_all(&folder),
    });
    let outcome = work.await.map_err(io::Error::other).flatten();
    let saving = outcome.map_or_else(|error| Saving::Failing(error.to_string()), |()| wanted);
    if matches!(saving, Saving::Works | Saving::Disabled) {
        agent.load.recorder().forget(&records);
    }
    if agent.load.saving.send_replace(saving.clone()) != saving {
        tracing::info!(?saving, "the saving of the history of the load has changed");
    }
}
