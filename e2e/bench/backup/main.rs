//! `make bench-backup`: how fast a backup and its restore are, and what they cost, beside what others use, on one machine and
//! without Kubernetes. It measures, and judges nothing but data that did not come back.
//!
//! `run.sh` starts it inside namespaces of its own, and cleans up.
#![forbid(unsafe_code)]

mod agent;
mod archiving;
mod azurite;
mod compare;
mod copy;
mod fake_agent;
mod figures;
mod hosted;
mod levels;
mod link;
mod load;
mod meter;
mod nightly;
mod peers;
mod place;
mod recovery;
mod servers;
mod sets;
mod table;

use std::path::PathBuf;

use archiving::Waiting;
use clap::{Args, Parser, Subcommand, ValueEnum};
use fake_agent::FakeAgentArgs;
use figures::{Figures, Machine, Run, SetFigures};
use link::Link;
use peers::{NOT_MEASURED, PEERS, PGHERD, PGHERD_AZURITE, Peer};
use pgherd_e2e::Result;
use place::{Side, Testbed};
use servers::Server;
use sets::Set;

/// Segments of WAL that are archived for each GiB of the data. They fill the widest window several times.
const SEGMENTS: f64 = 48.0;
/// The part `load` runs pgbench. If the set of data has no tables of pgbench, they are added with this size.
const PGBENCH_GIB: f64 = 0.15;

#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Measures; run.sh calls it.
    Run(Box<RunArgs>),
    /// Stands in for pgherd's agent.
    FakeAgent(FakeAgentArgs),
    /// Recovers the newest backup with pgherd's real agent.
    Agent(agent::AgentArgs),
    /// Copies the instance into a folder, as the agent of a new replica does.
    Copy { target: PathBuf },
}

/// What is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Backups.
    Backup,
    /// A restore of each of these backups, and copies of the instance.
    Restore,
    /// The archiving and fetching of WAL, on the first set of data.
    Archiving,
    /// Backups beside a pgbench, on the first set of data.
    Load,
    /// Levels of compression, on the first set of data.
    Levels,
    /// Incremental backups, on the set `tables`.
    Nightly,
    /// A restore with the replay of its WAL, on data of its own.
    Recovery,
}

#[derive(Args)]
struct RunArgs {
    /// The root file system.
    #[arg(long)]
    root: PathBuf,
    /// The control group below which each side gets its own.
    #[arg(long)]
    groups: PathBuf,
    /// Where backup.json goes.
    #[arg(long)]
    out: PathBuf,
    /// The file that /work/bin/pgherd was made from, for the record.
    #[arg(long)]
    pgherd: String,
    /// Size of the first set of data.
    #[arg(long, default_value_t = 3.0)]
    gib: f64,
    /// How often each backup and restore is done.
    #[arg(long, default_value_t = 2)]
    runs: u32,
    /// Sets of data.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Set::Tables, Set::Shop, Set::Random, Set::Small])]
    data: Vec<Set>,
    /// Speeds of the network. Gigabit is tried only on the sets tables and shop.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Link::Unlimited, Link::Gigabit])]
    links: Vec<Link>,
    /// What to measure.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Part::Backup, Part::Restore, Part::Archiving, Part::Load, Part::Recovery])]
    parts: Vec<Part>,
    /// kB/s that a backup beside a load is held to.
    #[arg(long, default_value_t = 100_000)]
    rate: u64,
    #[command(flatten)]
    recovery: recovery::RecoveryArgs,
    /// Only the peers of these names. Any other word chooses the names that begin with it.
    only: Vec<String>,
}

impl RunArgs {
    fn is_wanted(&self, peer: &Peer) -> bool {
        let is_name = |word: &str| PEERS.iter().any(|known| known.name == word);
        let chooses = |word: &String| if is_name(word) { peer.name == word } else { peer.name.starts_with(word) };
        self.only.is_empty() || self.only.iter().any(chooses)
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    // The only TLS provider of the tree. It fails only if one is installed already, which is then the same.
    let _ = rustls::crypto::ring::default_provider().install_default();
    match Cli::parse().command {
        Command::Run(args) => run(&args).await,
        Command::FakeAgent(args) => fake_agent::serve(args).await,
        Command::Agent(args) => agent::run(args).await,
        Command::Copy { target } => copy::copy_instance(&target).await,
    }
}

async fn run(args: &RunArgs) -> Result<()> {
    let place = Testbed::new(&args.root, &args.groups)?;
    let mut figures = Figures {
        at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        machine: Machine::observe(&args.pgherd)?,
        gib: args.gib,
        rate_kilobytes_per_second: args.rate,
        absent: NOT_MEASURED.iter().map(|(name, why)| ((*name).to_owned(), (*why).to_owned())).collect(),
        ..Figures::default()
    };
    Link::Unlimited.apply(&place).await?;
    let mut here = Vec::new();
    for peer in PEERS.iter().filter(|peer| args.is_wanted(peer)) {
        match peer.observe(&place).await {
            Ok(version) => {
                println!("{}: {version}", peer.name);
                figures.versions.insert(peer.name, version);
                here.push(peer);
            }
            Err(why) => {
                println!("{}: not measured: {why}", peer.name);
                figures.absent.insert(peer.name.to_owned(), why);
            }
        }
    }
    figures.versions.insert("postgres", place.run(Side::Other, &["postgres", "--version"]).await?);
    figures.versions.insert("minio", place.run(Side::Other, &["minio", "--version"]).await?);
    let _store = servers::start_store(&place).await?;
    hosted::start().await?;
    let _azurite = match here.iter().any(|peer| peer.name == PGHERD_AZURITE) {
        true => Some(azurite::start(&place).await?),
        false => None,
    };
    for set in args.data.iter().filter(|_| args.parts != [Part::Recovery]) {
        measure_set(&place, args, *set, &here, &mut figures).await?;
    }
    if args.parts.contains(&Part::Recovery) {
        recovery::measure_all(&place, &args.recovery, &here, args.runs, &args.out, &mut figures).await?;
    }
    println!("{}", table::render(&figures));
    println!("\nthe same figures: target/bench/backup.json");
    if figures.failures.is_empty() { Ok(()) } else { Err(format!("{} failures", figures.failures.len()).into()) }
}

/// Fills a server, and has all peers take turns on it.
async fn measure_set(place: &Testbed, args: &RunArgs, set: Set, here: &[&Peer], figures: &mut Figures) -> Result<()> {
    println!("\n{}: filling", set.name());
    let server = Server::create(place).await?;
    set.fill(place, &server, args.gib).await?;
    let (bytes, files) = sets::size_of(&place.work("data"))?;
    println!("{}: {} MB in {files} files", set.name(), bytes / 1_000_000);
    let is_first = args.data.first() == Some(&set);
    let is_tried = |link: &&Link| **link != Link::Gigabit || matches!(set, Set::Tables | Set::Shop);
    for link in args.links.iter().filter(is_tried).filter(|_| args.parts.contains(&Part::Backup)) {
        let (set, rows, ratios) = (set.name(), Vec::new(), Vec::new());
        let link_bytes_per_second = (*link == Link::Gigabit).then_some(1e9 / 8.0);
        figures.sets.push(SetFigures { set, link: link.name(), link_bytes_per_second, bytes, files, rows, ratios });
        link.apply(place).await?;
        let served: Vec<&Peer> = here.iter().copied().filter(|peer| link.serves(peer)).collect();
        take_turns(place, args, &server, &served, figures).await?;
    }
    if is_first && args.parts.contains(&Part::Archiving) {
        let waiting = Waiting::make(place, &server, (SEGMENTS * args.gib).max(8.0) as u64).await?;
        for link in &args.links {
            link.apply(place).await?;
            waiting.measure_all(place, &server, *link, here, figures).await?;
            figures.keep(&args.out)?;
        }
    }
    Link::Unlimited.apply(place).await?;
    if is_first
        && args.parts.contains(&Part::Levels)
        && let Some(peer) = here.iter().find(|peer| peer.name == PGHERD)
    {
        figures.levels = levels::measure_levels(place, peer, args.runs).await?;
        figures.keep(&args.out)?;
    }
    if set == Set::Tables && args.parts.contains(&Part::Nightly) {
        nightly::measure_all(place, &server, here, args.runs).await?;
    }
    if is_first && args.parts.contains(&Part::Load) {
        if set != Set::Tables {
            Set::Tables.fill(place, &server, PGBENCH_GIB).await?;
        }
        for peer in here.iter().filter(|peer| peer.loaded) {
            measure_loaded(place, &server, peer, args.rate, figures).await?;
            figures.keep(&args.out)?;
        }
    }
    server.remove().await
}

/// Each peer runs once, and then all run again, so that a change of the machine's speed affects them all. Fills the last set of the figures.
async fn take_turns(
    place: &Testbed,
    args: &RunArgs,
    server: &Server<'_>,
    here: &[&Peer],
    figures: &mut Figures,
) -> Result<()> {
    let restores = args.parts.contains(&Part::Restore);
    let mut stored = figures.sets.last().map_or(0, |set| set.bytes);
    for number in 1..=args.runs {
        for peer in here.iter().filter(|peer| peer.backs_up || restores) {
            let mut run = Run::default();
            let turn = Turn { stored, restores, compares: number == 1 };
            let result = measure_peer(place, server, peer, turn, &mut run).await;
            if peer.name == PGHERD && run.stored_bytes > 0 {
                stored = run.stored_bytes;
            }
            let set = figures.sets.last_mut().ok_or("no set of data was begun")?;
            let what = format!("{}, {}, {} {number}/{}", set.set, set.link, peer.name, args.runs);
            println!("{what}: {}", result.as_ref().map_or_else(ToString::to_string, |()| describe(&run)));
            set.row(peer).runs.push(run);
            if let Err(error) = result {
                figures.failures.push(format!("{what}: {error}"));
            }
            figures.keep(&args.out)?;
        }
    }
    Ok(())
}

/// What a peer does in one turn.
#[derive(Clone, Copy)]
struct Turn {
    /// The size of pgherd's backup in the store.
    stored: u64,
    restores: bool,
    /// The restored files are compared with the original ones.
    compares: bool,
}

/// One backup and one restore.
async fn measure_peer(place: &Testbed, server: &Server<'_>, peer: &Peer, turn: Turn, run: &mut Run) -> Result<()> {
    let measured = back_up_and_restore(place, server, peer, turn, run).await;
    // The next one finds nothing of it, whatever came of it.
    server.set_archive_command("/bin/true").await?;
    if peer.backs_up {
        peer.forget(place).await?;
    }
    place.run(Side::Other, &["rm", "-rf", "/work/restored"]).await?;
    measured
}

async fn back_up_and_restore(
    place: &Testbed,
    server: &Server<'_>,
    peer: &Peer,
    Turn { stored, restores, compares }: Turn,
    run: &mut Run,
) -> Result<()> {
    peer.call(place, "prepare").await?;
    server.set_archive_command(&peer.call(place, "archive_command").await?).await?;
    let variables = [format!("STORED={stored}"), "RESTORED=/work/restored".to_owned()];
    sync(place, "/work").await?;
    warm(place).await?;
    if peer.backs_up {
        run.backup = Some(peer.measure(place, "backup", &variables).await?);
        run.stored_bytes = peer.stored_bytes(place).await?;
        sync(place, "/work").await?;
    }
    if peer.restores && restores {
        run.restore = Some(peer.measure(place, "restore", &variables).await?);
        run.sync_seconds = Some(sync(place, "/work/restored").await?);
        if compares {
            run.verified = Some(compare::compare(place).await?);
        }
    }
    Ok(())
}

/// Reads the tables, so that no tool pays for what the filling, or another's restore, pushed out of the cache.
async fn warm(place: &Testbed) -> Result<()> {
    place.run(Side::Other, &["sh", "-c", "find /work/data/base -type f -exec cat {} + >/dev/null"]).await.map(drop)
}

/// Has the file system write all it holds back; how long that took, in seconds.
async fn sync(place: &Testbed, path: &str) -> Result<f64> {
    let begun = std::time::Instant::now();
    place.run(Side::Other, &["sync", "-f", path]).await?;
    Ok(begun.elapsed().as_secs_f64())
}

async fn measure_loaded(
    place: &Testbed,
    server: &Server<'_>,
    peer: &Peer,
    rate: u64,
    figures: &mut Figures,
) -> Result<()> {
    peer.call(place, "prepare").await?;
    server.set_archive_command(&peer.call(place, "archive_command").await?).await?;
    match load::measure_disturbance(place, peer, rate).await {
        Ok(run) => {
            println!("beside pgbench, {}: {:.0} tps, then {:.0}", peer.name, run.tps_before, run.tps_during);
            figures.loaded.push(run);
        }
        Err(error) => figures.failures.push(format!("beside pgbench, {}: {error}", peer.name)),
    }
    server.set_archive_command("/bin/true").await?;
    peer.forget(place).await
}

fn describe(run: &Run) -> String {
    let seconds =
        |cost: &Option<meter::Cost>| cost.map_or_else(|| "-".to_owned(), |cost| format!("{:.1} s", cost.seconds));
    let verified = run.verified.as_ref().map(|what| format!(", {what}")).unwrap_or_default();
    format!("backup {}, restore {}{verified}", seconds(&run.backup), seconds(&run.restore))
}
