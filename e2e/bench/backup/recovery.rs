//! How long a whole recovery takes, from an empty folder to the first write. One server is backed up by both tools, and archives the
//! same WAL with both.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use clap::{Args, ValueEnum};
use pgherd_e2e::{
    Result,
    wait::{Polled, until},
};
use serde::Serialize;

use crate::{
    archiving::start_fake_agent,
    fake_agent::ready_segments,
    figures::{Figures, median},
    link::Link,
    meter::Meter,
    peers::{BY_HAND, PGHERD, Peer},
    place::{Side, Testbed, last_lines},
    servers::Server,
    sets::Set,
};

/// As in `run.sh`.
const DISK_BYTES_PER_SECOND: f64 = 125e6;
const PGBACKREST: &str = "pgbackrest";
const PORT: &str = "PGPORT=5433";
const TIMEOUT: Duration = Duration::from_secs(1_800);
const POLL: Duration = Duration::from_millis(20);
const DIGEST: &str = "SELECT count(*), sum(hashint8(aid * 1000::int8 + abalance)) FROM pgbench_accounts \
    UNION ALL SELECT count(*), sum(hashint4(aid)) FROM pgbench_history ORDER BY 1";

#[derive(Args)]
pub(crate) struct RecoveryArgs {
    /// Size of the database that is recovered.
    #[arg(long, default_value_t = 0.4)]
    recovery_gib: f64,
    /// How much WAL is replayed.
    #[arg(long, default_value_t = 1.4)]
    wal_gib: f64,
    /// What slows the recovery down.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Bottleneck::None, Bottleneck::Disk, Bottleneck::Store])]
    bottlenecks: Vec<Bottleneck>,
    /// Also recover pgherd's backup without the agent.
    #[arg(long)]
    by_hand: bool,
    /// The kernel's counters of the disk at /work/limited, if `run.sh` could make one.
    #[arg(long)]
    limited_disk: Option<PathBuf>,
    /// A control group with the memory of a pod of 2 GiB, if `run.sh` could make one. Each tool recovers in it.
    #[arg(long)]
    limited_memory: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
enum Bottleneck {
    /// The machine's own disk, and a store nearby.
    None,
    /// A disk of 125 MB/s.
    Disk,
    /// The hosted store.
    Store,
}

/// One recovery. All times are seconds.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Recovery {
    peer: &'static str,
    bottleneck: Bottleneck,
    seconds: f64,
    replay: f64,
    /// No recovery can be shorter than the longest of these three.
    startup_cpu: f64,
    cpu_per_core: f64,
    disk: f64,
    /// Of pgherd's agent.
    peak_resident_bytes: Option<u64>,
}

impl Recovery {
    pub(crate) const HEAD: &str = "\n| recovery | bottleneck | s | replay s | limits: startup process, all CPU, disk | times the limit | agent's peak MB |\n\
        |---|---|---|---|---|---|---|";

    pub(crate) fn render(&self) -> String {
        let Self { peer, bottleneck, seconds, replay, startup_cpu, cpu_per_core, disk, peak_resident_bytes } = self;
        let ratio = seconds / startup_cpu.max(*cpu_per_core).max(*disk);
        let memory = peak_resident_bytes.map_or_else(|| "-".to_owned(), |bytes| (bytes / 1_000_000).to_string());
        format!(
            "| {peer} | {bottleneck:?} | {seconds:.1} | {replay:.1} | {startup_cpu:.1}, {cpu_per_core:.1}, {disk:.1} | {ratio:.2} | {memory} |"
        )
    }

    /// The ratios of pgherd's medians to pgBackRest's, with a line for each bottleneck.
    pub(crate) fn compare(all: &[Self]) -> Vec<String> {
        let describe = |bottleneck: &Bottleneck| {
            let ratio = |part: fn(&Self) -> f64| {
                let of = |peer| all.iter().filter(move |it| it.peer == peer && it.bottleneck == *bottleneck).map(part);
                Some(median(of(PGHERD).collect())? / median(of(PGBACKREST).collect())?)
            };
            let (whole, replay) = (ratio(|it| it.seconds)?, ratio(|it| it.replay)?);
            Some(format!(
                "{bottleneck:?}: the recovery takes {whole:.2} of pgBackRest's time, and the replay {replay:.2}"
            ))
        };
        Bottleneck::value_variants().iter().filter_map(describe).collect()
    }
}

/// The tools take turns. The log of each recovery stays in `out`.
pub(crate) async fn measure_all(
    place: &Testbed,
    args: &RecoveryArgs,
    here: &[&Peer],
    runs: u32,
    out: &Path,
    figures: &mut Figures,
) -> Result<()> {
    let mut peers: Vec<&Peer> = here.iter().copied().filter(|peer| [PGHERD, PGBACKREST].contains(&peer.name)).collect();
    if peers.is_empty() {
        return Ok(());
    }
    if args.limited_memory.is_none() {
        figures.absent.insert("a recovery's memory limit".into(), "it needs cgroup v1".into());
    }
    let digest = fill_store(place, args, &peers).await?;
    peers.extend(args.by_hand.then_some(&BY_HAND));
    for &bottleneck in &args.bottlenecks {
        let counters = args.limited_disk.as_deref().filter(|_| bottleneck == Bottleneck::Disk);
        if bottleneck == Bottleneck::Disk && counters.is_none() {
            figures.absent.insert(
                "the limited disk".into(),
                "it needs a loop device, and the root blkio group of cgroup v1".into(),
            );
            continue;
        }
        let link = if bottleneck == Bottleneck::Store { Link::Hosted } else { Link::Unlimited };
        link.apply(place).await?;
        for (run, peer) in (1..=runs).flat_map(|run| peers.iter().map(move |peer| (run, peer))) {
            let log = out.join(format!("recovery-{}-{bottleneck:?}-{run}.log", peer.name));
            let recovery =
                recover(place, peer, (bottleneck, counters), args.limited_memory.as_deref(), &log, &digest).await?;
            println!("{}", recovery.render());
            figures.recoveries.push(recovery);
            figures.keep(out)?;
        }
    }
    Ok(())
}

/// Makes the backups, and then updates random rows, with an insert for each. Returns the digest of the rows.
async fn fill_store(place: &Testbed, args: &RecoveryArgs, peers: &[&Peer]) -> Result<String> {
    println!("\nrecovery: filling");
    let server = Server::create(place).await?;
    Set::Tables.fill(place, &server, args.recovery_gib).await?;
    let mut fake_agent = start_fake_agent(place, &server).await?;
    let mut commands = Vec::new();
    for peer in peers {
        peer.call(place, "prepare").await?;
        commands.push(
            peer.call(place, if peer.name == PGHERD { "archive_command_agent" } else { "archive_command" }).await?,
        );
    }
    server.set_archive_command(&commands.join(" && ")).await?;
    for peer in peers {
        peer.measure(place, "backup", &[]).await?;
    }
    // The first tool replays the checkpoint of the second backup, which costs it a restartpoint. With this one, both have that cost.
    server.sql("CHECKPOINT").await?;
    let load = format!(
        "DO $$ DECLARE start pg_lsn := pg_current_wal_insert_lsn(); accounts int := max(aid) FROM pgbench_accounts; BEGIN
         WHILE pg_current_wal_insert_lsn() - start < {} * 2 ^ 30 LOOP
         WITH changed AS (UPDATE pgbench_accounts SET abalance = abalance + 1
           WHERE aid = ANY (ARRAY(SELECT (random() * accounts)::int FROM generate_series(1, 1000))) RETURNING aid, bid)
         INSERT INTO pgbench_history SELECT 1, bid, aid, 1, now() FROM changed; COMMIT; END LOOP; END $$",
        args.wal_gib
    );
    server.sql(&load).await?;
    server.sql("SELECT pg_switch_wal()").await?;
    until("the archives", TIMEOUT, async || match ready_segments(&place.work("data/pg_wal"))?.len() {
        0 => Ok(Polled::Done(())),
        waiting => Err(format!("{waiting} segments wait").into()),
    })
    .await?;
    // Reading the rows writes hint bits, whose WAL is not part of the load.
    server.set_archive_command("/bin/true").await?;
    let digest = server.sql(DIGEST).await?;
    server.remove().await?;
    fake_agent.kill().await?;
    Ok(digest)
}

async fn recover(
    place: &Testbed,
    peer: &Peer,
    (bottleneck, counters): (Bottleneck, Option<&Path>),
    memory: Option<&Path>,
    log: &Path,
    digest: &str,
) -> Result<Recovery> {
    let folder = if counters.is_some() { "/work/limited/restored" } else { "/work/restored" };
    let sql = async |text| {
        place.run(Side::Other, &["env", PORT, "psql", "-XqAt", "-h/work/run", "-Upostgres", "-c", text]).await
    };
    let (opened, file) = (peer.call(place, "opening_words").await?, fs::File::create(log)?);
    place.run(Side::Other, &["sync", "-f", "/work/limited", "/work"]).await?;
    let program = ["env", PORT, &format!("RESTORED={folder}"), "bash", "/opt/peers/call.sh", peer.name, "recover"];
    let (written, meter) = (count_written(counters)?, Meter::start(place)?);
    let mut child = place
        .command_within(Side::Client, memory, &program)
        .stdout(Stdio::from(file.try_clone()?))
        .stderr(file)
        .spawn()?;
    let pid = child.id().ok_or("the recovery has no process")?;
    let opening = async {
        let mut looks = tokio::time::interval(POLL);
        loop {
            looks.tick().await;
            let text = fs::read_to_string(log)?;
            if text.contains(&opened) {
                return Result::Ok(text);
            } else if let Some(status) = child.try_wait()? {
                return Err(format!("the recovery by {} ended with {status}: {}", peer.name, last_lines(&text)).into());
            }
        }
    };
    let text = tokio::time::timeout(TIMEOUT, opening).await??;
    sql("CREATE TABLE first_write ()").await?;
    let (cost, written) = (meter.stop()?, count_written(counters)? - written);
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    if sql(DIGEST).await? != digest {
        return Err(format!("the recovery by {} has other rows than the source", peer.name).into());
    }
    place.run(Side::Other, &["sh", "-c", &format!("kill {pid}")]).await?;
    child.wait().await?;
    place.run(Side::Other, &["rm", "-rf", folder]).await?;
    let (_, usage) = text.split_once("redo done at").ok_or("PostgreSQL has not logged the end of its replay")?;
    Ok(Recovery {
        peer: peer.name,
        bottleneck,
        seconds: cost.seconds,
        replay: read_number(usage, "elapsed:")?,
        startup_cpu: read_number(usage, "user:")? + read_number(usage, "system:")?,
        cpu_per_core: (cost.client_cpu_seconds + cost.store_cpu_seconds)
            / std::thread::available_parallelism()?.get() as f64,
        disk: written / DISK_BYTES_PER_SECOND,
        peak_resident_bytes: (peer.name == PGHERD).then_some(read_number(&status, "VmHWM:")? as u64 * 1_024),
    })
}

/// Bytes, by the seventh of a block device's counters.
fn count_written(counters: Option<&Path>) -> Result<f64> {
    let Some(counters) = counters else { return Ok(0.0) };
    let sectors: f64 =
        fs::read_to_string(counters)?.split_whitespace().nth(6).ok_or("the disk has too few counters")?.parse()?;
    Ok(sectors * 512.0)
}

/// The number after the first `label`.
fn read_number(text: &str, label: &str) -> Result<f64> {
    let number = text.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next());
    Ok(number.ok_or_else(|| format!("no number follows {label}"))?.parse()?)
}
