//! Incremental backups after a hundredth of the pages has changed at random. It needs the set `tables`.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    wait::{Polled, until},
};

use crate::{
    peers::{PGHERD, Peer},
    place::Testbed,
    servers::Server,
    sync,
};

const PGBACKREST: &str = "pgbackrest";
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(600);
/// Changes one row in each page of the sample.
const CHANGE: &str = "UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE ctid = ANY (ARRAY(
    SELECT min(ctid) FROM pgbench_accounts TABLESAMPLE SYSTEM (1) GROUP BY (ctid::text::point)[0]))";

/// Each tool makes one full backup, and then one incremental backup after each change.
pub(crate) async fn measure_all(place: &Testbed, server: &Server<'_>, here: &[&Peer], runs: u32) -> Result<()> {
    let peers = Vec::from_iter(here.iter().filter(|peer| [PGHERD, PGBACKREST].contains(&peer.name)));
    server.sql("ALTER SYSTEM SET summarize_wal = on").await?;
    server.set_archive_command("/bin/true").await?;
    server.sql("CHECKPOINT").await?;
    for peer in &peers {
        peer.call(place, "prepare").await?;
        // pgherd's backups carry their WAL, so only pgBackRest needs an archive.
        if peer.name == PGBACKREST {
            server.set_archive_command(&peer.call(place, "archive_command").await?).await?;
        }
        println!(
            "nightly, {}: the full backup takes {:.1} s",
            peer.name,
            peer.measure(place, "first_backup", &[]).await?.seconds
        );
    }
    for number in 1..=runs {
        server.sql(CHANGE).await?;
        settle(place, server).await?;
        for peer in &peers {
            let before = peer.stored_bytes(place).await?;
            let cost = peer.measure(place, "next_backup", &[]).await?;
            let megabytes = (peer.stored_bytes(place).await? - before) / 1_000_000;
            let processor = cost.client_cpu_seconds + cost.postgres_cpu_seconds;
            println!(
                "nightly, {} {number}/{runs}: {:.1} s, {processor:.1} processor seconds, {megabytes} MB stored",
                peer.name, cost.seconds
            );
        }
    }
    server.set_archive_command("/bin/true").await?;
    for peer in &peers {
        peer.forget(place).await?;
    }
    Ok(())
}

/// No tool pays for writing or archiving the change.
async fn settle(place: &Testbed, server: &Server<'_>) -> Result<()> {
    server.sql("CHECKPOINT").await?;
    let last = server.sql("SELECT pg_walfile_name(pg_switch_wal())").await?;
    until("the archive", ARCHIVE_TIMEOUT, async || {
        let waiting = server.sql("SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'").await?;
        Ok(Polled::done_if(waiting == "0", || format!("{waiting} segments up to {last} wait")))
    })
    .await?;
    sync(place, "/work").await.map(drop)
}
