//! A server of either version during an upgrade. It listens on a private socket only, and no client reaches it.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use pgherd_core::{
    agent_api::WorkKind,
    postgres::{conf_file::merge_conf, inherited::INHERITED, quote::quote_conf_value},
};

use super::{UpgradeError, refusal::read_errors};
use crate::{
    base::file_work::remove_stale,
    postgres::{
        activity::{ActivityMeter, await_stall},
        binaries::Binaries,
        process::reset_mode,
        sql::{Session, SqlError},
        stray::postmaster,
    },
    volume::inherited::read_text,
};

/// Part of a socket's name; nothing listens on the network.
pub(super) const PORT: u16 = 5433;
/// A start or a stop is given up after so long without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(3600);
const TIMEOUT: Duration = Duration::from_secs(60);
/// Settings of the instance that its slots, tables, extensions and WAL need. With the locales, the check finds an image that lacks one.
const CARRIED: [&str; 14] = [
    "lc_monetary",
    "lc_numeric",
    "lc_time",
    "maintenance_work_mem",
    "max_connections",
    "max_locks_per_transaction",
    "max_replication_slots",
    "max_wal_size",
    "min_wal_size",
    "output_plugin_libraries",
    "shared_preload_libraries",
    "wal_level",
    "wal_log_hints",
    "wal_recycle",
];

pub struct PrivateServer<'a> {
    pub data: &'a Path,
    /// For its socket, settings and log.
    pub folder: &'a Path,
    pub binaries: &'a Binaries,
}

impl PrivateServer<'_> {
    /// The text of a postgresql.conf, from the one in the data directory.
    pub(super) fn render_settings(&self) -> String {
        let folder = quote_conf_value(&self.folder.display().to_string());
        let mut text = format!("port = {PORT}\nlisten_addresses = ''\nunix_socket_directories = {folder}\n");
        // Its processes are told apart by their titles, which must have the same form as an instance's.
        text.push_str("cluster_name = 'upgrade'\n");
        // Its container may have no limit for huge pages.
        text.push_str("huge_pages = off\n");
        for (name, value) in merge_conf(&[&read_text(&self.data.join("postgresql.conf"))]) {
            if CARRIED.contains(&name.as_str()) || INHERITED.contains(&name.as_str()) {
                text.push_str(&format!("{name} = {}\n", quote_conf_value(&value)));
            }
        }
        text
    }

    /// Writes its settings and `more` beside the socket, and returns the server's option that names them.
    pub(super) fn configure(&self, more: &str) -> Result<String, UpgradeError> {
        let (path, hba) = (self.folder.join("private.conf"), self.folder.join("private.hba"));
        let quoted = quote_conf_value(&hba.display().to_string());
        let text =
            format!("{}hba_file = {quoted}\nmax_logical_replication_workers = 0\n{more}", self.render_settings());
        fs::create_dir_all(self.folder)
            .and_then(|()| fs::write(&hba, "local all all trust\n"))
            .and_then(|()| fs::write(&path, text))
            .map_err(UpgradeError::file("write into", self.folder))?;
        Ok(format!("-c config_file={}", path.display()))
    }

    /// Starts it as a primary. No other server may run on the data.
    pub(super) async fn start(&self, options: &str) -> Result<(), UpgradeError> {
        reset_mode(self.data);
        let of_socket = self.folder.join(format!(".s.PGSQL.{PORT}.lock"));
        for path in [self.data.join("postmaster.pid"), self.data.join("standby.signal"), of_socket, self.log()] {
            remove_stale(&path).map_err(UpgradeError::file("remove", &path))?;
        }
        self.control("start", &["-o".as_ref(), options.as_ref(), "-l".as_ref(), self.log().as_os_str()]).await
    }

    pub(super) async fn stop(&self) -> Result<(), UpgradeError> {
        self.control("stop", &[]).await
    }

    /// Stops it at once, if it runs. Its data is of no use afterwards.
    pub(super) async fn discard(&self) -> Result<(), UpgradeError> {
        if postmaster(self.data).is_none() {
            Ok(())
        } else {
            self.control("stop", &["--mode=immediate".as_ref()]).await
        }
    }

    pub(super) async fn connect(&self, database: &str) -> Result<Session, SqlError> {
        Session::connect(self.folder, PORT, database, TIMEOUT).await
    }

    async fn control(&self, action: &'static str, more: &[&OsStr]) -> Result<(), UpgradeError> {
        // A crash recovery or a last checkpoint may take as long as it advances.
        let mut arguments = [action, "--wait", "--silent", "--timeout=31536000", "-D"].map(OsStr::new).to_vec();
        arguments.push(self.data.as_os_str());
        arguments.extend(more);
        let meter = Mutex::new(ActivityMeter::new(self.data));
        let advances = || meter.lock().unwrap_or_else(PoisonError::into_inner).observe().advances(WorkKind::Stop);
        let output = tokio::select! {
            output = self.binaries.output_in(self.folder, "pg_ctl", &arguments, &[]) => output?,
            () = await_stall(STALL_TIMEOUT, advances) => {
                return Err(UpgradeError::Server { action, why: "it has not advanced for an hour".to_owned() });
            }
        };
        if output.status.success() {
            return Ok(());
        }
        let printed = || String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(UpgradeError::Server { action, why: read_errors(&self.log()).pop().unwrap_or_else(printed) })
    }

    pub(super) fn log(&self) -> PathBuf {
        self.folder.join("private.log")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_room_for_the_instances_tables_and_slots_and_none_of_its_commands() {
        let data = tempfile::tempdir().unwrap();
        let carried =
            "max_locks_per_transaction = '512'\noutput_plugin_libraries = 'wal2json'\nwal_level = 'logical'\n";
        fs::write(data.path().join("postgresql.conf"), format!("archive_command = 'x'\n{carried}")).unwrap();
        let server = PrivateServer { data: data.path(), folder: Path::new("/f"), binaries: &Binaries::at("/") };
        let own = "port = 5433\nlisten_addresses = ''\nunix_socket_directories = '/f'\ncluster_name = 'upgrade'\nhuge_pages = off\n";
        assert_eq!(server.render_settings(), format!("{own}{carried}"));
    }
}
