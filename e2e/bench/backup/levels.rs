//! What a level of compression is worth: pgherd's backup with each of them, into a store that is slower than the server and into one that
//! is faster.

use pgherd_e2e::Result;
use serde::Serialize;

use crate::{
    figures::{Row, Run},
    link::limit_sending,
    peers::Peer,
    place::{Host, Testbed},
};

/// The stores, with the speed of the line to the slow one. Only what the Job sends is limited.
const STORES: [(&str, Option<&str>); 2] = [("slower than the server", Some("200mbit")), ("faster", None)];
/// What is compared, with the argument of `--level`.
const LEVELS: [(&str, &str); 5] =
    [("level 1", "1"), ("level 2", "2"), ("level 3", "3"), ("level 4", "4"), ("level 6", "6")];

/// The backups into one store.
#[derive(Debug, Serialize)]
pub(crate) struct Levels {
    pub(crate) store: &'static str,
    pub(crate) rows: Vec<Row>,
}

/// All levels take turns, then all again.
pub(crate) async fn measure_levels(place: &Testbed, peer: &Peer, runs: u32) -> Result<Vec<Levels>> {
    let mut figures = Vec::new();
    for (store, rate) in STORES {
        limit_sending(Host::Job, rate).await?;
        let mut rows: Vec<Row> = LEVELS.iter().map(|(name, _)| Row { name, runs: Vec::new() }).collect();
        for _ in 0..runs {
            for (row, (name, level)) in rows.iter_mut().zip(LEVELS) {
                let backup = peer.measure(place, "backup", &[format!("LEVEL={level}")]).await?;
                let stored_bytes = peer.stored_bytes(place).await?;
                peer.forget(place).await?;
                println!("store {store}, {name}: {:.1} s, {} MB", backup.seconds, stored_bytes / 1_000_000);
                row.runs.push(Run { backup: Some(backup), stored_bytes, ..Run::default() });
            }
        }
        figures.push(Levels { store, rows });
    }
    limit_sending(Host::Job, None).await?;
    Ok(figures)
}
