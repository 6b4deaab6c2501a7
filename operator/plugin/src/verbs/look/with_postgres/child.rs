//! The tests' own program also plays `pgherd` in a pod, and the plugin, so that both are real processes with real pipes and signals.

use std::{
    env,
    fs::{self, File},
    io::{self, BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{self, Command, Stdio},
    thread,
};

use clap::Parser;
use jiff::Timestamp;
use pgherd_backup::losses::Wanted;
use pgherd_core::postgres::lsn::Lsn;
use pgherd_loader::{
    database::{
        self, Site,
        pace::{Machine, Supply},
    },
    runner,
};
use serde_json::json;

use super::{
    postgres::{program, run},
    site::{SEGMENT_BYTES, search_wal},
};

/// The size of the volume that loads see.
const VOLUME_MIB: u64 = 10_000;

pub(super) const NAME: &str = "verbs::look::with_postgres::child::on_request_be_a_program";

#[test]
#[ignore = "This is no test, but the child process of other tests."]
fn on_request_be_a_program() {
    let arguments = env::var("TEST_ARGUMENTS").expect("only other tests start this");
    let arguments = Vec::from_iter(arguments.split(' '));
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let pod = PathBuf::from(env::var_os("PGHOST").unwrap_or_default());
    let site = || describe_site(&pod, env::var("PGPORT").unwrap().parse().unwrap());
    let output = || File::options().append(true).open("/dev/fd/3").unwrap();
    match arguments[..] {
        ["run", "--help"] => {}
        ["run"] => serve(&site(), output()),
        ["load-database", name] => runtime().block_on(database::run(&site(), name, &|| measure(&pod))).unwrap(),
        ["list-losses", ..] => list_losses(&pod, &arguments, output()),
        _ => process::exit(runtime().block_on(crate::run_call(crate::Cli::parse_from(arguments)))),
    }
    process::exit(0)
}

pub(super) fn describe_site(pod: &Path, port: u16) -> Site {
    let version = fs::read_to_string(pod.with_extension("").join("PG_VERSION")).unwrap();
    let (pg_dump, major) = (program("pg_dump").get_program().into(), version.trim().parse().unwrap());
    Site { folder: pod.join("loads"), pg_dump, socket: pod.to_owned(), port, major, tls: None }
}

fn serve(site: &Site, output: File) {
    // These servers have no certificates.
    let (input, mut plain) = io::pipe().unwrap();
    thread::spawn(move || -> io::Result<u64> {
        let (mut input, mut request) = (io::stdin().lock(), String::new());
        input.read_line(&mut request)?;
        plain.write_all(request.replace(r#""isEncrypted":true"#, r#""isEncrypted":false"#).as_bytes())?;
        io::copy(&mut input, &mut plain)
    });
    let launch = |name: &str| {
        let mut load = Command::new(env::var_os("TEST_PROGRAM").unwrap());
        load.args(["load-database", name]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        load.spawn().map(drop)
    };
    // The plugin may be gone by now.
    drop(runner::serve(site, &launch, BufReader::new(input), output));
    if let Ok(status) = fs::read_to_string("/proc/self/status") {
        drop(fs::write(site.socket.join("runner-status"), status));
    }
}

fn measure(pod: &Path) -> Machine {
    let free = fs::read_to_string(pod.join("free")).ok().and_then(|text| text.parse().ok()).unwrap_or(VOLUME_MIB);
    Machine { processors: 2, memory: None, volumes: vec![Supply { total: VOLUME_MIB << 20, free: free << 20 }] }
}

/// It reads the server's own WAL from the position in the file `start` on, instead of an archive.
fn list_losses(pod: &Path, arguments: &[&str], mut output: File) {
    let flag = |name: &str| arguments.iter().find_map(|argument| argument.strip_prefix(name));
    let written = run(Command::new("psql").args(["-XAtc", "SELECT pg_current_wal_lsn()"])).stdout;
    let written: Lsn = String::from_utf8(written).unwrap().trim().parse().unwrap();
    let wanted = Wanted {
        reachable_from: fs::read_to_string(pod.join("start")).unwrap().parse().unwrap(),
        since: Timestamp::UNIX_EPOCH,
        min_rows: flag("--min-rows=").unwrap().parse().unwrap(),
        include: flag("--include=").map(|lsn| lsn.parse().unwrap()),
        include_until: None,
        with_spans: true,
        with_neighbours: flag("--neighbours").is_some(),
    };
    let end = Lsn(written.0 - written.0 % SEGMENT_BYTES);
    let (losses, surroundings) = search_wal(&pod.with_extension(""), end, wanted);
    let covered = json!({"endLsn": end, "gaps": [], "surroundings": surroundings});
    losses.iter().chain([&json!({"covered": covered})]).for_each(|line| writeln!(output, "{line}").unwrap());
}
