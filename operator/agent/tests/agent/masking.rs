//! A masked copy holds no value that its script has removed, and stays closed while that is in doubt.

use std::{fs, path::Path, process::Command};

use pgherd_agent::{archive::store_access::own_location, lease::store::MemoryRegister};
use pgherd_core::{
    agent_api::{
        Bootstrap, DataSource, Phase, RecoveryTarget, ReplicaSourcePolicy, ScriptPlan, ScriptRepeat, WalJudge,
    },
    backup::record::{BackupLocation, ClusterLocation},
    cluster::register::{Register, VoterSet},
};
use pgherd_test_kit::server::Server;

use crate::{
    origins::write_and_archive,
    restores::back_up,
    scripts::ask,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        takeover::{bring_up, claim, first_register, seal_all, session, streams, wait_for, wait_write},
    },
};

const MARKER: &str = "real-value";
const MASK: &str = "
    UPDATE customers SET email = 'masked-customer-' || id, town = NULL, letter = NULL;
    ALTER TABLE customers DROP secret, DROP added;
    TRUNCATE tokens;
    UPDATE events SET who = 'masked';
    UPDATE tenants SET email = 'masked';
    SELECT lo_unlink(4711)";

fn cluster(minio: &Server, prefix: &str) -> Cluster {
    let register = Register { quorum: VoterSet::default(), ..first_register() };
    let mut cluster = Cluster::new(MemoryRegister::new(register), 2);
    cluster.fake_program(CLIENT);
    let store = cluster.config.store.insert(minio.config.clone());
    store.prefix = prefix.to_owned();
    cluster.config.parameters.insert("max_prepared_transactions".into(), "2".into());
    cluster
}

/// The marker is in the backup and in the WAL after it.
async fn archive_source(minio: &Server) -> ClusterLocation {
    let live = cluster(minio, "live");
    let source = bring_up(&live, 1).await.pop().unwrap();
    wait_write(&source, include_str!("masking.sql")).await;
    let other = session(&source, "postgres").await;
    other.execute("CREATE TABLE public.gone AS SELECT 'real-value'::text; DELETE FROM public.gone").await.unwrap();
    // A transaction that never ends leaves a file that belongs to no table.
    let unfinished = session(&source, "app").await;
    unfinished.execute("BEGIN; CREATE TABLE public.orphan AS SELECT 'real-value'::text").await.unwrap();
    back_up(&source).await;
    wait_write(&source, "BEGIN; INSERT INTO public.events VALUES (0, 'real-value'); PREPARE TRANSACTION 'late'").await;
    for _ in 0..2 {
        wait_write(&source, "UPDATE public.customers SET secret = 'real-value'").await;
        write_and_archive(&source).await;
    }
    let location = own_location(&source.agent).unwrap();
    source.terminate().await;
    location
}

fn masked_copy(minio: &Server, source: ClusterLocation, role: Option<&str>) -> Cluster {
    let mut copy = cluster(minio, "copy");
    let from = BackupLocation { cluster: source, backup_id: String::new() };
    copy.config.bootstrap =
        Bootstrap::Recovery { from, target: RecoveryTarget::Latest, timeline: None, judge: WalJudge::default() };
    let (name, database, role) = ("mask".to_owned(), "app".to_owned(), role.map(str::to_owned));
    let plan = ScriptPlan { name, database, role, repeat: ScriptRepeat::InEachCopy, is_secret: false };
    copy.config.copy_scripts = vec![plan];
    copy
}

/// Replaces the file at once, as the kubelet does.
pub(crate) fn put_script(copy: &Cluster, text: &str) {
    let (folder, next) = (copy.layout("c-0").copy_scripts.join("mask"), copy.root.path().join("next.sql"));
    fs::create_dir_all(&folder).unwrap();
    fs::write(&next, text).unwrap();
    fs::rename(next, folder.join("mask.sql")).unwrap();
}

/// The files below a folder that have this text.
fn search(folder: &Path, text: &str) -> String {
    let found = Command::new("grep").args(["-rlF", text]).arg(folder).output().unwrap();
    String::from_utf8(found.stdout).unwrap()
}

/// Every object below the prefix, as a file without compression.
async fn download(minio: &Server, prefix: &str) -> tempfile::TempDir {
    let (store, folder) = (minio.store().await, tempfile::tempdir_in("/tmp").unwrap());
    for (key, _) in store.list(&format!("{prefix}/")).await.unwrap() {
        let bytes = store.get(&key).await.unwrap().unwrap();
        let plain = if key.contains(".zst") { zstd::decode_all(&bytes[..]).unwrap() } else { bytes.to_vec() };
        fs::write(folder.path().join(key.replace('/', "_")), plain).unwrap();
    }
    folder
}

async fn assert_clients_see_no_marker(instance: &Instance) {
    for relation in ["customers", "events", "outer_view", "pg_stats", "pg_stats_ext", "pg_attribute", "pg_largeobject"]
    {
        let schema = if relation.starts_with("pg_") { "pg_catalog" } else { "public" };
        let query = format!("SELECT count(*) FROM {schema}.{relation} r WHERE r::text LIKE '%{MARKER}%'");
        assert_eq!(ask(instance, "app", &query).await, "0", "{relation}");
    }
    assert_eq!(ask(instance, "app", "SELECT count(*) FROM pg_prepared_xacts").await, "0");
    assert_eq!(ask(instance, "app", "SELECT count(*) FROM public.outer_view").await, "200");
    let analyzed =
        "SELECT count(*) FROM pg_stats WHERE (tablename, attname) IN (('customers', 'email'), ('events', 'who'))";
    assert_eq!(ask(instance, "app", analyzed).await, "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_removed_value_is_in_the_catalogs_the_files_or_the_bucket_of_a_copy() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let minio = Server::start_minio(root.path()).await;
    let mut copy = masked_copy(&minio, archive_source(&minio).await, Some("postgres"));
    copy.config.replica_source = ReplicaSourcePolicy::Backup;
    let in_source = search(download(&minio, "live").await.path(), MARKER);
    assert!(in_source.contains("_base_") && in_source.contains("_wal_"), "{in_source}");

    put_script(&copy, MASK);
    let primary = bring_up(&copy, 1).await.pop().unwrap();
    assert_clients_see_no_marker(&primary).await;
    let differences = primary.agent.board.status().source.unwrap().differences.join(". ");
    assert!(differences.contains("public.numbers") && differences.contains("late"), "{differences}");
    write_and_archive(&primary).await;
    back_up(&primary).await;
    write_and_archive(&primary).await;

    // The copy's own archive is enough for a replica, which then takes over.
    let replica = copy.start("c-1", "uid-1");
    assert_eq!(wait_for(&replica, "streaming", streams).await.source.unwrap().source, DataSource::Backup);
    seal_all(&copy, &[&replica], 2).await;
    claim(&copy, &replica, &[], 2, 0).await;
    wait_for(&replica, "the primary", |status| status.phase == Phase::Primary).await;
    write_and_archive(&replica).await;
    assert_clients_see_no_marker(&replica).await;
    primary.terminate().await;
    replica.terminate().await;

    let bucket = download(&minio, "copy").await;
    for folder in [bucket.path(), &copy.layout("c-0").volume, &copy.layout("c-1").volume] {
        assert_eq!(search(folder, MARKER), "");
        assert_ne!(search(folder, "masked-customer-"), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_stays_closed_while_its_script_masks_nothing_and_its_status_quotes_no_value() {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let minio = Server::start_minio(root.path()).await;
    let copy = masked_copy(&minio, archive_source(&minio).await, None);
    let unforced = "ALTER TABLE tenants NO FORCE ROW LEVEL SECURITY;";
    let raise = "DO $$ BEGIN RAISE '%', (SELECT email FROM tenants) USING ERRCODE = '42501'; END $$";
    put_script(&copy, "");
    let mut instance = copy.start("c-0", "uid-0");
    for (text, said) in [
        ("-- Nothing is here.\n;".to_owned(), "has no statement"),
        ("UPDATE tenants SET email = 'masked'".to_owned(), "row-level security"),
        (format!("{unforced}\nSELECT email::int FROM tenants"), "line 2 failed with SQLSTATE 22P02"),
        (format!("{unforced}\n\n{raise}"), "line 3 failed with SQLSTATE 42501"),
        (format!("{unforced}\nSELECT email::regclass FROM tenants"), "line 2 failed with SQLSTATE 42P01"),
        ("UPDATE tenant SET email = ''".to_owned(), "relation \"tenant\" does not exist"),
        ("SELECT pg_terminate_backend(pg_backend_pid())".to_owned(), "twice"),
    ] {
        put_script(&copy, &text);
        let status = wait_for(&instance, said, |status| {
            assert!(status.phase != Phase::Primary && !status.message.contains(MARKER), "{text}: {status:?}");
            status.message.contains(said)
        });
        assert_eq!(status.await.phase, Phase::Failed);
    }
    // The pod ends while the copy is closed.
    instance.terminate().await;
    copy.register.edit(|register| register.released = false);
    instance = copy.start("c-0", "uid-0");
    wait_for(&instance, "left alone", |status| status.message.contains("twice")).await;
    assert!(minio.store().await.list("copy/").await.unwrap().is_empty());

    put_script(&copy, &format!("{unforced} UPDATE tenants SET email = 'masked'"));
    wait_for(&instance, "open", |status| status.phase == Phase::Primary).await;
    assert_eq!(ask(&instance, "app", "TABLE public.tenants").await, "masked");
    instance.terminate().await;
}
