//! A real PostgreSQL in a temporary directory, run by an unprivileged user.

use std::{
    fs,
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, Output},
    time::Duration,
};

use pgherd_backup::replication::ConnectOptions;
use tempfile::TempDir;

use crate::free_port;

/// Folder of PostgreSQL's programs.
fn bin() -> PathBuf {
    if let Ok(path) = std::env::var("PGHERD_PG_BIN") {
        return path.into();
    }
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut bins: Vec<_> =
        versions.map(|entry| entry.path().join("bin")).filter(|b| b.join("initdb").exists()).collect();
    bins.sort();
    bins.pop().expect("no PostgreSQL: run `make deps`, or set PGHERD_PG_BIN")
}

/// User and group to run PostgreSQL as: oneself, or `postgres` (else `nobody`) for root.
fn unprivileged() -> Option<(u32, u32)> {
    if !nix::unistd::geteuid().is_root() {
        return None;
    }
    let find = |name| nix::unistd::User::from_name(name).unwrap().map(|user| (user.uid.as_raw(), user.gid.as_raw()));
    Some(find("postgres").or_else(|| find("nobody")).expect("no unprivileged user"))
}

/// One of PostgreSQL's programs as the unprivileged user.
pub fn program(name: &str) -> Command {
    let mut command = Command::new(bin().join(name));
    if let Some((user, group)) = unprivileged() {
        command.uid(user).gid(group);
    }
    command.current_dir("/tmp").env_clear().env("PATH", "/usr/bin:/bin").env("LC_ALL", "C");
    command
}

/// The major version of PostgreSQL's programs.
pub fn major_version() -> u32 {
    let text = String::from_utf8(run(program("postgres").arg("--version")).stdout).unwrap();
    text.split(|letter: char| !letter.is_ascii_digit()).find_map(|word| word.parse().ok()).unwrap()
}

/// Runs a command that must succeed.
pub fn run(command: &mut Command) -> Output {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{command:?}: {text} {}", String::from_utf8_lossy(&output.stdout));
    output
}

/// Hands a tree to the unprivileged user.
pub fn hand_over(path: &Path) {
    if let Some((user, group)) = unprivileged() {
        run(Command::new("chown").arg("-R").arg(format!("{user}:{group}")).arg(path));
    }
}

/// A temporary directory that the unprivileged user can reach.
pub fn workspace() -> TempDir {
    let dir = tempfile::Builder::new().prefix("pgherd-backup-").tempdir_in("/tmp").unwrap();
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
    dir
}

/// A server; stopped when dropped.
pub struct Postgres {
    pub data: PathBuf,
    pub sockets: PathBuf,
    pub port: u16,
    running: bool,
}

impl Postgres {
    /// A new cluster below `parent`, with page checksums and segments of `wal_segment_mb`, started.
    pub fn create(parent: &Path, name: &str, wal_segment_mb: u32) -> Self {
        let server = Self::at(parent, name);
        fs::create_dir_all(&server.data).unwrap();
        hand_over(&server.data);
        run(program("initdb")
            .args(["-k", "-N", "-A", "trust", "-U", "postgres", "--wal-segsize"])
            .arg(wal_segment_mb.to_string())
            .arg("-D")
            .arg(&server.data));
        let conf = server.data.join("postgresql.conf");
        let mut text = fs::read_to_string(&conf).unwrap();
        text.push_str("fsync = off\nmax_wal_size = 512MB\nhot_standby = on\nshared_buffers = 64MB\nautovacuum = off\n");
        fs::write(&conf, text).unwrap();
        server.started()
    }

    /// A server on a data directory that is there.
    pub fn on(parent: &Path, name: &str) -> Self {
        let server = Self::at(parent, name);
        hand_over(&server.data);
        server.started()
    }

    fn at(parent: &Path, name: &str) -> Self {
        let sockets = parent.join(format!("{name}.sockets"));
        fs::create_dir_all(&sockets).unwrap();
        hand_over(&sockets);
        Self { data: parent.join(name), sockets, port: free_port(), running: false }
    }

    fn started(mut self) -> Self {
        self.start("");
        self
    }

    /// Starts it with more options like `-c name=value`.
    pub fn start(&mut self, more: &str) {
        let options = format!("-p {} -k {} -c listen_addresses=127.0.0.1 {more}", self.port, self.sockets.display());
        let log = self.sockets.join("log");
        let status = program("pg_ctl")
            .args(["start", "-w", "-t", "60", "-o", &options, "-D"])
            .arg(&self.data)
            .arg("-l")
            .arg(&log)
            .stdout(std::process::Stdio::null())
            .status()
            .unwrap();
        assert!(status.success(), "{}", fs::read_to_string(&log).unwrap_or_default());
        self.running = true;
    }

    /// Stops it, like `fast` or `immediate`.
    pub fn stop(&mut self, mode: &str) {
        if std::mem::take(&mut self.running) {
            let _ = program("pg_ctl").args(["stop", "-w", "-m", mode, "-D"]).arg(&self.data).output();
        }
    }

    /// CPU seconds of the server and of all its processes that have ended.
    pub fn cpu_seconds(&self) -> f64 {
        let pid = fs::read_to_string(self.data.join("postmaster.pid")).unwrap();
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.lines().next().unwrap())).unwrap();
        let fields: Vec<f64> =
            stat.rsplit_once(')').unwrap().1.split_whitespace().map(|f| f.parse().unwrap_or(0.0)).collect();
        let ticks = nix::unistd::sysconf(nix::unistd::SysconfVar::CLK_TCK).unwrap().unwrap();
        fields[11..15].iter().sum::<f64>() / ticks as f64
    }

    /// Runs SQL and gives the answer as text.
    pub fn sql(&self, sql: &str) -> String {
        let output = run(self.client("psql").args(["-X", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-c", sql]));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// A tablespace in a folder of its own below `dir`, with a table in it; returns the folder.
    pub fn make_tablespace(&self, dir: &Path) -> PathBuf {
        let place = dir.join("space");
        fs::create_dir(&place).unwrap();
        hand_over(&place);
        self.sql(&format!("CREATE TABLESPACE space LOCATION '{}'", place.display()));
        self.sql("CREATE TABLE there TABLESPACE space AS SELECT generate_series(1, 50000) AS id");
        place
    }

    /// A client program for this server.
    pub fn client(&self, name: &str) -> Command {
        let mut command = program(name);
        command.env("PGHOST", &self.sockets).env("PGPORT", self.port.to_string());
        command.env("PGUSER", "postgres").env("PGDATABASE", "postgres");
        command
    }

    /// pgbench tables of about 16 MB per unit of `scale`.
    pub fn fill(&self, scale: u32) {
        run(self.client("pgbench").args(["-i", "-q", "-s", &scale.to_string()]));
        self.sql("CHECKPOINT");
    }

    /// A table of rows of 1920 bytes that do not compress.
    pub fn fill_with_noise(&self, rows: u32) {
        self.sql(&format!(
            "CREATE TABLE noise AS SELECT string_agg(sha256((n::text || m::text)::bytea), ''::bytea) AS b \
             FROM generate_series(1, {rows}) n, generate_series(1, 60) m GROUP BY n"
        ));
        self.sql("CHECKPOINT");
    }

    /// How to connect by the unix socket.
    pub fn connect(&self) -> ConnectOptions {
        ConnectOptions {
            host: self.sockets.to_str().unwrap().to_owned(),
            port: self.port,
            server_name: "localhost".to_owned(),
            user: "postgres".to_owned(),
            database: None,
            tls: None,
            password_file: None,
            application_name: "pgherd-test".to_owned(),
            connect_timeout: Duration::from_secs(10),
            silence_timeout: None,
        }
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.stop("immediate");
    }
}

/// Runs pg_verifybackup on a data directory that no server has touched yet.
pub fn verify(data: &Path) {
    hand_over(data);
    run(program("pg_verifybackup").arg(data));
}
