//! A server that Debian's own tools create and run. Its configuration lies outside its data directory.

use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf, process::Command};

use pgherd_core::agent_api::PromotionTarget;
use pgherd_test_kit::{
    free_port,
    postgres::{major_version, program, run, workspace},
    wait_until,
};
use tempfile::TempDir;

use super::{POSITION, SETUP, Site, target_stop_of, wait_level};
use crate::support::{Instance, write_certificates};

pub(super) const ADMITS_MOVER: &str = "hostssl replication mover all scram-sha-256";

pub(super) struct Debian {
    pub(super) root: TempDir,
    pub(super) port: u16,
}

impl Debian {
    /// It has the role `mover` and the table `rows`, and runs.
    pub(super) fn start() -> Self {
        let server = Self::create();
        server.control("start");
        server.sql(SETUP);
        server
    }

    fn create() -> Self {
        let server = Self { root: workspace(), port: free_port() };
        let root = server.root.path();
        write_certificates(root);
        fs::set_permissions(root.join("tls.key"), fs::Permissions::from_mode(0o600)).unwrap();
        let mut create = server.tool("pg_createcluster");
        create.args(["--locale=C.UTF-8", "-p", &server.port.to_string(), "-d"]).arg(server.data());
        create.arg("-s").arg(root).arg("-l").arg(root.join("log"));
        run(create.args(["--", "--no-sync", "--wal-segsize=1", "-U", "postgres"]));
        let root = root.display();
        let settings = format!(
            "ssl = on\nssl_cert_file = '{root}/tls.crt'\nssl_key_file = '{root}/tls.key'\nexternal_pid_file = '{root}/pid'\n\
             fsync = off\nshared_buffers = 16MB\nwal_keep_size = 200MB\ntimezone = 'Asia/Kathmandu'\n"
        );
        fs::write(server.etc().join("conf.d/test.conf"), settings).unwrap();
        server.write_hba(ADMITS_MOVER);
        server
    }

    /// A second server that streams from this one, with the same certificate.
    pub(super) fn start_replica(&self) -> Self {
        let replica = Self::create();
        for name in ["tls.crt", "tls.key"] {
            fs::copy(self.root.path().join(name), replica.root.path().join(name)).unwrap();
        }
        fs::remove_dir_all(replica.data()).unwrap();
        run(self.client("pg_basebackup").args(["-R", "-N", "-c", "fast", "-D"]).arg(replica.data()));
        replica.control("start");
        replica
    }

    pub(super) async fn standby(&self, instances: u32) -> Site {
        Site::of_servers(&[self.port], self.root.path(), instances).await
    }

    pub(super) fn data(&self) -> PathBuf {
        self.root.path().join("data")
    }

    pub(super) fn etc(&self) -> PathBuf {
        self.root.path().join(format!("etc/{}/main", major_version()))
    }

    fn tool(&self, name: &str) -> Command {
        let mut command = Command::new(name);
        command.env("PG_CLUSTER_CONF_ROOT", self.root.path().join("etc")).args([&major_version().to_string(), "main"]);
        command
    }

    pub(super) fn control(&self, words: &str) {
        run(self.tool("pg_ctlcluster").args(words.split(' ')));
    }

    pub(super) fn stop(&self) -> PromotionTarget {
        self.control("stop");
        target_stop_of(&self.data())
    }

    fn write_hba(&self, line: &str) {
        fs::write(self.etc().join("pg_hba.conf"), format!("local all,replication all trust\n{line}\n")).unwrap();
    }

    pub(super) fn set_hba(&self, line: &str) {
        self.write_hba(line);
        self.control("reload");
    }

    pub(super) fn set(&self, name: &str, value: &str) {
        self.sql(&format!("ALTER SYSTEM SET {name} = '{value}'"));
        self.control("reload");
    }

    pub(super) fn client(&self, name: &str) -> Command {
        let mut command = program(name);
        command.env("PGHOST", self.root.path()).env("PGPORT", self.port.to_string()).env("PGUSER", "postgres");
        command
    }

    pub(super) fn sql(&self, sql: &str) -> String {
        self.sql_as("dbname=postgres", sql)
    }

    pub(super) fn sql_as(&self, login: &str, sql: &str) -> String {
        String::from_utf8(run(self.client("psql").args(["-XAtq", "-c", sql, login])).stdout).unwrap().trim().to_owned()
    }

    pub(super) async fn wait(&self, condition: &str) {
        wait_until(condition, async || self.sql(&format!("SELECT {condition}")) == "t").await;
    }

    pub(super) async fn wait_level(&self, instance: &Instance) {
        wait_level(instance, &self.sql(POSITION)).await;
    }

    /// Writes so many MiB of WAL, and deletes the WAL that nobody holds.
    pub(super) fn churn(&self, megabytes: u32) {
        self.sql(&format!(
            "SELECT pg_logical_emit_message(true, 'test', repeat('x', 1 << 20)) FROM generate_series(1, {megabytes})"
        ));
        self.sql("CHECKPOINT");
    }
}

impl Drop for Debian {
    fn drop(&mut self) {
        // It may have stopped already.
        drop(program("pg_ctl").args(["stop", "-m", "immediate", "-D"]).arg(self.data()).output());
    }
}
