//! What all lives share: one MinIO, one initdb, and a folder in memory, where fsync costs nothing.

use std::{
    env, fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use pgherd_agent::postgres::binaries::Binaries;
use pgherd_test_kit::{again, server::Server};
use tempfile::TempDir;

use crate::support::{archive::CLIENT, write_certificates};

/// Names the folder of the programs that the agents find.
const PROGRAMS: &str = "PGHERD_LIVES_PROGRAMS";
/// In a cluster's folder: a mutant's arguments for a server that recovers to a position.
pub(super) const MUTANT_FILE: &str = "mutant";

const INITDB: &str = r#"#!/bin/sh
for argument; do case $argument in --pgdata=*) data=${argument#*=} ;; esac; done
mkdir -p "$data" && exec cp -a "${data%/*/*/*/*}/template/." "$data"
"#;
const POSTGRES: &str = r#"#!/bin/sh
mutant=$2/../../../mutant
if [ -e "$mutant" ] && [ -e "$2/recovery.signal" ] && grep -qs "^recovery_target_lsn = '[0-9]" "$2"/*.conf; then
    eval "set -- \"\$@\" $(cat "$mutant")"
fi
exec "$PGHERD_PG_BIN/postgres" "$@"
"#;
/// Every backup and restore copies each database, so `app` takes the place of `template1`.
const TEMPLATE: &str = r#"set -e
"$PGHERD_PG_BIN/initdb" -D "$0" -U postgres -k -N --wal-segsize=1 --locale=C -E UTF8 -A peer
"$PGHERD_PG_BIN/postgres" --single -D "$0" -c exit_on_error=on postgres <<END
CREATE TABLE public.ledger (id int)
CREATE TABLE public.batches (id int)
ALTER DATABASE template1 IS_TEMPLATE false
ALTER DATABASE template1 RENAME TO app
END
"#;

/// Runs the test again with the programs above; true when that was done.
pub(super) fn ran_on_stage() -> bool {
    if again::is_second_run() {
        return false;
    }
    let usual = || Binaries::observe().unwrap().program("");
    let real = env::var_os("PGHERD_PG_BIN").map_or_else(usual, PathBuf::from);
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    for name in ["pg_controldata", "pg_rewind", "pg_combinebackup", "pg_verifybackup"] {
        symlink(real.join(name), folder.path().join(name)).unwrap();
    }
    let quiet_client: String = CLIENT.split_inclusive('\n').filter(|line| !line.starts_with("print STDERR")).collect();
    for (name, script) in [("initdb", INITDB), ("postgres", POSTGRES), ("client", &quiet_client)] {
        fs::write(folder.path().join(name), script).unwrap();
        fs::set_permissions(folder.path().join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let programs = folder.path().display().to_string();
    let path = format!("{programs}:{}", env::var("PATH").unwrap());
    let variables = [("PATH", path), (PROGRAMS, programs), ("PGHERD_PG_BIN", real.display().to_string())];
    again::run_with(&variables);
    true
}

pub(super) struct SharedSetup {
    pub(super) minio: Server,
    pub(super) folder: TempDir,
    /// What archive_command and restore_command call.
    pub(super) client: PathBuf,
    pub(super) has_summaries: bool,
}

impl SharedSetup {
    pub(super) async fn build() -> Self {
        let memory = nix::sys::statvfs::statvfs("/dev/shm");
        let has_room =
            memory.is_ok_and(|room| pgherd_backup::os::widen(room.blocks_available()) * room.fragment_size() > 4 << 30);
        let folder = tempfile::tempdir_in(if has_room { "/dev/shm" } else { "/tmp" }).unwrap();
        let template = folder.path().join("template");
        let made = Command::new("sh").args(["-c", TEMPLATE]).arg(&template).output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let mut minio = Server::start_for_proxy(folder.path()).await;
        // Without a CA of its own, each client parses all public ones.
        write_certificates(folder.path());
        minio.config.ca_file = Some(folder.path().join("ca.crt").display().to_string());
        Self {
            minio,
            client: Path::new(&env::var(PROGRAMS).unwrap()).join("client"),
            has_summaries: template.join("pg_wal/summaries").exists(),
            folder,
        }
    }
}
