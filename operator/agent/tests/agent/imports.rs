//! Data of a server that was never pgherd's becomes a cluster, or is refused by what PostgreSQL says of it.

use std::{
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use pgherd_agent::{
    lease::store::MemoryRegister,
    observe::catalog,
    postgres::{binaries::Binaries, sql::Session},
};
use pgherd_core::agent_api::{Bootstrap, HbaEntry, Phase, RecoveryTarget};
use pgherd_test_kit::{server::Server, wait_while};

use crate::support::{
    Cluster, Instance, free_port,
    takeover::{bring_up, first_register, session, wait_for},
};

/// A server as somebody else runs it; stopped when dropped.
pub(crate) struct Source {
    data: PathBuf,
    root: PathBuf,
    port: u16,
}

impl Source {
    pub(crate) fn create(root: &Path, segment_megabytes: u32) -> Self {
        let source = Self { data: root.join("source"), root: root.to_owned(), port: free_port() };
        let segments = format!("--wal-segsize={segment_megabytes}");
        source.run("initdb", &["--no-sync", "--auth=trust", "--username=postgres", &segments]);
        let options = format!("-p {} -k {} -c listen_addresses= -c fsync=off", source.port, root.display());
        source.run("pg_ctl", &["start", "-w", "-l", "/dev/null", "-o", &options]);
        source
    }

    fn run(&self, program: &str, args: &[&str]) {
        let mut command = Command::new(Binaries::observe().unwrap().program(program));
        let status = command.args(args).arg("-D").arg(&self.data).stdout(std::process::Stdio::null()).status();
        assert!(status.unwrap().success(), "{program} {args:?}");
    }

    pub(crate) async fn sql(&self, database: &str, statement: &str) {
        let session = Session::connect(&self.root, self.port, database, Duration::from_secs(30)).await.unwrap();
        session.execute(statement).await.unwrap();
    }

    /// What `pg_basebackup --format=tar --wal-method=fetch --pgdata=-` writes; the server is gone afterwards.
    pub(crate) fn into_tar(self) -> Vec<u8> {
        self.into_tar_with(&[])
    }

    fn into_tar_with(self, flags: &[&str]) -> Vec<u8> {
        let mut command = Command::new(Binaries::observe().unwrap().program("pg_basebackup"));
        command.args(["--format=tar", "--wal-method=fetch", "--checkpoint=fast", "--pgdata=-", "--username=postgres"]);
        let output =
            command.args(flags).arg("-h").arg(&self.root).args(["-p", &self.port.to_string()]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        self.run("pg_ctl", &["stop", "-w", "-m", "immediate"]);
    }
}

/// An address of its own: instances of other tests look for each other at ports that were free before.
const PUBLISHER: &str = "127.88.0.1";

/// A cluster of one instance that is to be made of this archive.
pub(crate) async fn import_of(tar: Vec<u8>) -> (Cluster, Server) {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let minio = Server::start_minio(cluster.root.path()).await;
    minio.store().await.put("old.tar", Bytes::from(tar)).await.unwrap();
    let (store, key) = (minio.config.clone(), "old.tar".to_owned());
    cluster.config.bootstrap = Bootstrap::Import { store, key, target: RecoveryTarget::Latest };
    (cluster, minio)
}

async fn ask(instance: &Instance, sql: &str) -> String {
    session(instance, "postgres").await.query(sql, &[]).await.unwrap()[0].get(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_with_large_segments_and_a_subscription_becomes_a_cluster_that_takes_nothing_from_its_publisher() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let (source, port) = (Source::create(root.path(), 64), free_port());
    let subscribe = format!(
        "CREATE SUBSCRIPTION \"the orders\" CONNECTION 'host={PUBLISHER} port={port}' PUBLICATION p WITH (connect = false)"
    );
    source.sql("postgres", &subscribe).await;
    source.sql("postgres", "ALTER SUBSCRIPTION \"the orders\" ENABLE").await;
    let (cluster, _minio) = import_of(source.into_tar()).await;

    let publisher = TcpListener::bind((PUBLISHER, port)).unwrap();
    publisher.set_nonblocking(true).unwrap();
    let new = bring_up(&cluster, 1).await.pop().unwrap();
    let reason = new.agent.board.status().source.unwrap().reason;
    assert!(reason.ends_with("its 1 enabled subscriptions are disabled: postgres.the orders"), "{reason}");
    assert_eq!(ask(&new, "SELECT subenabled::text FROM pg_subscription").await, "false");
    // With its slot, this would connect to the publisher to drop that slot.
    assert_eq!(ask(&new, "SELECT count(subslotname)::text FROM pg_subscription").await, "0");
    let unsubscribe = "SET synchronous_commit = local; DROP SUBSCRIPTION \"the orders\"";
    session(&new, "postgres").await.execute(unsubscribe).await.unwrap();
    assert_ne!(ask(&new, "SHOW max_logical_replication_workers").await, "0");
    assert_eq!(
        ask(&new, "SELECT name FROM pg_settings WHERE name = 'wal_segment_size' AND setting = '67108864'").await,
        "wal_segment_size"
    );
    assert_eq!(ask(&new, "SHOW min_wal_size").await, "320MB");
    new.terminate().await;
    assert!(publisher.accept().is_err(), "a worker of the copy asked the source's publisher");
    drop(TcpStream::connect((PUBLISHER, port)).unwrap());
    publisher.accept().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_lets_nobody_in_ends_the_import_with_its_own_words() {
    let closed = "UPDATE pg_database SET datcollate = 'de_DE.UTF-8', datctype = 'de_DE.UTF-8'";
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let source = Source::create(root.path(), 16);
    source.sql("template1", closed).await;
    let (cluster, _minio) = import_of(source.into_tar()).await;
    let new = cluster.start("c-0", "uid-0");
    let said = "which is not recognized by setlocale(). Use an image that has this locale";
    wait_for(&new, "refused", |status| status.message.contains(said)).await;
    new.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_the_database_postgres_gets_one() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let source = Source::create(root.path(), 16);
    source.sql("template1", "DROP DATABASE postgres").await;
    let (cluster, _minio) = import_of(source.into_tar()).await;
    let new = cluster.start("c-0", "uid-0");
    let status = wait_for(&new, "serving", |status| status.admits_clients).await;
    assert!(status.source.unwrap().differences.concat().contains("the database postgres was missing"));
    new.terminate().await;
}

/// Whether the role gets in over the network.
fn logs_in(instance: &Instance, role: &str) -> bool {
    let target = format!(
        "host=localhost port={} user={role} dbname=postgres sslmode=require",
        instance.agent.layout.postgres_port
    );
    let mut psql = Command::new("psql");
    psql.args(["--no-psqlrc", "--command=SELECT 1", &target]).env("PGPASSWORD", "geheim");
    psql.output().unwrap().status.success()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_other_than_on_the_source_is_said_by_name() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let source = Source::create(root.path(), 16);
    for (file, text) in [
        (
            "postgresql.conf",
            "work_mem = 17MB\neffective_cache_size = 4096MB\ndefault_text_search_config = 'pg_catalog.german'\n\
             timezone = 'Europe/Berlin'\narchive_command = 'curl -u me:hidden'\n",
        ),
        ("pg_hba.conf", "host all all 192.168.0.0/16 reject\nhost all all 10.0.0.0/8 ldap ldapbindpasswd=hidden\n"),
    ] {
        let path = source.data.join(file);
        let old = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, format!("{old}\n{text}")).unwrap();
    }
    for statement in [
        "SET password_encryption = 'md5'; CREATE ROLE old LOGIN PASSWORD 'geheim'",
        "CREATE ROLE new LOGIN PASSWORD 'geheim'; CREATE ROLE app LOGIN PASSWORD 'geheim'",
        "CREATE DATABASE kunde",
        "CREATE DATABASE app",
        "CREATE DATABASE gone",
        "UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'gone'",
        "UPDATE pg_database SET datcollate = 'de_DE.UTF-8', datctype = 'de_DE.UTF-8' WHERE datname = 'kunde'",
    ] {
        source.sql("postgres", statement).await;
    }
    let (mut cluster, _minio) = import_of(source.into_tar()).await;
    cluster.register.edit(|register| register.quorum.acks = 0);
    cluster.config.parameters.clear();
    let new = bring_up(&cluster, 1).await.pop().unwrap();
    let told = new.agent.board.status().source.unwrap().differences;
    let expected = [
        "databases that were being dropped (for their data, restore to an earlier target): gone",
        "settings that were not taken over (set what you need in spec.postgresql.parameters): work_mem = 17MB",
        "entries of pg_hba.conf that were not taken over (add what you need to spec.postgresql.pgHba): \
         host all all 192.168.0.0/16 reject; host all all 10.0.0.0/8 ldap",
        "the role app existed already: its password is now the one in the Secret c-app",
        "the database app existed already and belongs to postgres; to change that, run ALTER DATABASE \"app\" OWNER TO \"app\"",
        "databases that can't be opened, since the image lacks their locale: kunde (de_DE.UTF-8)",
        "roles that can't log in, since their password is stored as MD5: old",
    ];
    assert_eq!(told, expected);
    assert_eq!(ask(&new, "SHOW default_text_search_config").await, "pg_catalog.german");
    assert_eq!(ask(&new, "SHOW timezone").await, "Europe/Berlin");

    wait_for(&new, "open", |status| status.phase == Phase::Primary).await;
    assert!(logs_in(&new, "new") && !logs_in(&new, "old"));
    let closed = catalog::observe(&new.agent).await.unwrap().closed;
    assert_eq!((closed.databases, closed.roles), (vec!["kunde (de_DE.UTF-8)".to_owned()], vec!["old".to_owned()]));
    let entry = |field: &str| field.to_owned();
    cluster.config.hba =
        vec![HbaEntry { database: entry("all"), user: entry("all"), address: entry("all"), method: entry("md5") }];
    new.config.send_replace(Arc::new(cluster.config.clone()));
    wait_while("md5 does not let it in", async || !logs_in(&new, "old")).await;
    assert!(logs_in(&new, "new"), "it is asked by SCRAM");
    assert!(catalog::observe(&new.agent).await.unwrap().closed.roles.is_empty());
    new.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_keeps_no_partial_segment_of_its_source_for_the_archive() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let mut tar = Source::create(root.path(), 1).into_tar_with(&["--no-manifest"]);
    // PostgreSQL makes such a file only of a segment that is not marked as archived. Swapping two letters of the mark's name keeps the
    // checksum of its header.
    let mark = tar.windows(6).rposition(|bytes| bytes == b".done\0").unwrap();
    tar.swap(mark + 1, mark + 3);
    let (mut cluster, minio) = import_of(tar).await;
    let Bootstrap::Import { target, .. } = &mut cluster.config.bootstrap else { panic!("no import") };
    *target = RecoveryTarget::Immediate;
    // Nothing gets archived, so a file that waits for the archive stays.
    cluster.config.store = Some(minio.config.clone());
    let copy = bring_up(&cluster, 1).await.pop().unwrap();
    let files =
        pgherd_agent::volume::folders::list_names(&copy.agent.layout.pgdata.join("pg_wal/archive_status")).unwrap();
    copy.terminate().await;
    let has = |ending: &str| files.iter().any(|file| file.ends_with(ending));
    assert!(has(".history.ready") && !has(".partial.ready"), "{files:?}");
}
