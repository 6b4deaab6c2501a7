//! How fast WAL goes into the archive and comes back. The same segments wait for each tool, and PostgreSQL's own archiver calls its
//! archive_command for one after the other. A loop then calls its restore_command in the same way.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use pgherd_e2e::Result;
use serde::Serialize;
use tokio::process::Child;

use crate::{
    fake_agent::ready_segments,
    figures::Figures,
    link::Link,
    meter::{Cost, Meter},
    peers::{PGHERD, Peer},
    place::{Side, Testbed},
    servers::Server,
};

/// One way to archive.
struct Archiver {
    /// Its name in the table.
    name: &'static str,
    peer: &'static str,
    /// The function that gives its archive_command.
    function: &'static str,
    /// It works on many segments at once. Only these are also measured on the hosted store, and while they fetch.
    is_parallel: bool,
}

const ARCHIVERS: [Archiver; 5] = [
    Archiver { name: "pgherd", peer: PGHERD, function: "archive_command_agent", is_parallel: true },
    Archiver { name: "pgbackrest", peer: "pgbackrest", function: "archive_command", is_parallel: false },
    Archiver {
        name: "pgbackrest, asynchronous",
        peer: "pgbackrest",
        function: "archive_command_ahead",
        is_parallel: true,
    },
    Archiver { name: "barman", peer: "barman", function: "archive_command", is_parallel: false },
    Archiver { name: "wal-rus", peer: "wal-rus", function: "archive_command", is_parallel: false },
];
const LIMIT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(10);

/// How one of them fared.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Rate {
    /// `archived` or `fetched`.
    pub(crate) work: &'static str,
    pub(crate) link: &'static str,
    pub(crate) archiver: &'static str,
    pub(crate) segments: usize,
    pub(crate) segments_per_second: f64,
    pub(crate) cost: Cost,
}

/// Segments that PostgreSQL keeps and has marked as ready.
pub(crate) struct Waiting {
    pg_wal: PathBuf,
    names: Vec<String>,
}

impl Waiting {
    pub(crate) async fn make(place: &Testbed, server: &Server<'_>, segments: u64) -> Result<Self> {
        server.set_archive_command("").await?;
        // None is removed at a checkpoint, so that each tool finds them.
        server.sql("ALTER SYSTEM SET wal_keep_size = '1TB'").await?;
        server.sql("SELECT pg_reload_conf()").await?;
        server.sql("CREATE TABLE filler (n int, note text, value float8)").await?;
        let fill = format!(
            "DO $$ DECLARE start pg_lsn := pg_current_wal_insert_lsn(); BEGIN
             WHILE pg_current_wal_insert_lsn() - start < {segments} * 16777216::numeric LOOP
             INSERT INTO filler SELECT n, md5(n::text), random() FROM generate_series(1, 20000) n; COMMIT; END LOOP; END $$"
        );
        server.sql(&fill).await?;
        server.sql("DROP TABLE filler").await?;
        server.sql("SELECT pg_switch_wal()").await?;
        let pg_wal = place.work("data/pg_wal");
        let names = ready_segments(&pg_wal)?;
        if (names.len() as u64) < segments {
            return Err(format!("only {} segments of {segments} are ready", names.len()).into());
        }
        Ok(Self { pg_wal, names })
    }

    fn status(&self, name: &str, suffix: &str) -> PathBuf {
        self.pg_wal.join("archive_status").join(format!("{name}.{suffix}"))
    }

    fn is_done(&self) -> bool {
        // The last one is done last.
        self.names.iter().rev().all(|name| self.status(name, "done").exists())
    }

    /// Measures those of `here` that suit the link. What fails is noted as a failure.
    pub(crate) async fn measure_all(
        &self,
        place: &Testbed,
        server: &Server<'_>,
        link: Link,
        here: &[&Peer],
        figures: &mut Figures,
    ) -> Result<()> {
        for archiver in ARCHIVERS.iter().filter(|archiver| archiver.is_parallel || link != Link::Hosted) {
            let Some(peer) = here.iter().find(|peer| peer.name == archiver.peer) else { continue };
            let mut costs = vec![("archived", self.archive(place, server, peer, archiver.function).await)];
            server.set_archive_command("").await?;
            if archiver.is_parallel && costs.iter().all(|(_, cost)| cost.is_ok()) {
                costs.push(("fetched", self.fetch(place, server, peer).await));
            }
            peer.forget(place).await?;
            for (work, cost) in costs {
                let (link, archiver, segments) = (link.name(), archiver.name, self.names.len());
                match cost {
                    Ok(cost) => {
                        let segments_per_second = segments as f64 / cost.seconds;
                        println!("WAL {work}, {link}, {archiver}: {segments_per_second:.1} segments/s");
                        figures.archiving.push(Rate { work, link, archiver, segments, segments_per_second, cost });
                    }
                    Err(error) => figures.failures.push(format!("WAL {work}, {link}, {archiver}: {error}")),
                }
            }
        }
        Ok(())
    }

    /// Fetches all segments, and then compares them with those in pg_wal.
    async fn fetch(&self, place: &Testbed, server: &Server<'_>, peer: &Peer) -> Result<Cost> {
        let _fake_agent = if peer.name == PGHERD { Some(start_fake_agent(place, server).await?) } else { None };
        place.run(Side::Other, &["mkdir", "-p", "/work/fetched"]).await?;
        let cost = peer.measure(place, "fetch", &[format!("SEGMENTS={}", self.names.join(" "))]).await?;
        for name in &self.names {
            if fs::read(place.work("fetched").join(name))? != fs::read(self.pg_wal.join(name))? {
                return Err(format!("{name} came back as something else").into());
            }
        }
        fs::remove_dir_all(place.work("fetched"))?;
        Ok(cost)
    }

    async fn archive(&self, place: &Testbed, server: &Server<'_>, peer: &Peer, function: &str) -> Result<Cost> {
        peer.call(place, "prepare").await?;
        let _fake_agent = if peer.name == PGHERD { Some(start_fake_agent(place, server).await?) } else { None };
        for name in self.names.iter().filter(|name| !self.status(name, "ready").exists()) {
            fs::rename(self.status(name, "done"), self.status(name, "ready"))?;
        }
        let command = peer.call(place, function).await?;
        let mut meter = Meter::start(place)?;
        server.set_archive_command(&command).await?;
        let begun = Instant::now();
        let mut looks = tokio::time::interval(POLL);
        while !self.is_done() {
            if begun.elapsed() > LIMIT {
                return Err(format!("not done after {} s", LIMIT.as_secs()).into());
            }
            looks.tick().await;
            meter.look()?;
        }
        meter.stop()
    }
}

/// The fake agent, on the client's account; ends when dropped.
pub(crate) async fn start_fake_agent(place: &Testbed, server: &Server<'_>) -> Result<Child> {
    let system_id = server.sql("SELECT system_identifier FROM pg_control_system()").await?;
    place.run(Side::Other, &["rm", "-f", "/run/pgherd/agent.sock"]).await?;
    let program = [
        "bench-backup",
        "fake-agent",
        "--location=/work/keys/pgherd.json",
        "--data=/work/data",
        &format!("--system-id={system_id}"),
    ];
    let child = place.command(Side::Client, &program).spawn()?;
    let wait = "for i in $(seq 1000); do [ ! -S /run/pgherd/agent.sock ] || exit 0; sleep 0.01; done; exit 1";
    place.run(Side::Other, &["sh", "-c", wait]).await?;
    Ok(child)
}
