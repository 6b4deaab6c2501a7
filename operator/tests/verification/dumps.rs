//! Scheduled dumps: they load with plain pg_restore, an incomplete one is never listed, and each schedule deletes only its own.

use std::{fs, time::Duration};

use jiff::Timestamp;
use pgherd::commands::verification::{Trial, VerifyError, dump::dump_by_restore};
use pgherd_agent::postgres::binaries::Binaries;
use pgherd_backup::{
    catalog::resolve,
    dumps::{DumpError, DumpRecord, DumpWriter, list_dumps, prune_dumps, read_file},
    store::ObjectStore,
};
use pgherd_controllers::job_api::verification::{config::DumpRequest, outcome::DumpSummary};
use pgherd_core::backup::record::{BackupLocation, ClusterLocation, EncryptionConfig};
use tokio::io::{AsyncReadExt, duplex};
use tokio_util::sync::CancellationToken;

use crate::{
    postgres::{Postgres, run, workspace},
    server::Server,
    take, wait_until,
};

const IDENTITY: &str = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";
const RECIPIENT: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";
/// As an argument of pg_dump, this name would be a connection string.
const ODD: &str = "host=nowhere Größe/x";

pub(crate) async fn dump(
    store: &ObjectStore,
    backup: &BackupLocation,
    binaries: Binaries,
    databases: &[&str],
) -> Result<DumpSummary, VerifyError> {
    // An id has whole seconds, so it differs from that of the last dump only in a later second.
    let second = Timestamp::now().as_second();
    wait_until("another second", async || Timestamp::now().as_second() > second).await;
    let dir = workspace();
    let trial = Trial {
        location: backup.clone(),
        data: dir.path().join("data"),
        sockets: dir.path().join("s"),
        binaries,
        preload: None,
        database: None,
        statements: Vec::new(),
        parallelism: None,
    };
    let databases = (!databases.is_empty()).then(|| databases.iter().map(|name| (*name).to_owned()).collect());
    let request = DumpRequest { schedule: "nightly".to_owned(), databases, keep_last: Some(1) };
    dump_by_restore(store, &trial, &request, CancellationToken::new()).await
}

pub(crate) async fn read(
    store: &ObjectStore,
    location: &ClusterLocation,
    record: &DumpRecord,
    database: Option<&str>,
) -> Result<Vec<u8>, DumpError> {
    let file = record.files.iter().find(|file| file.database.as_deref() == database).unwrap();
    let mut bytes = Vec::new();
    read_file(store, location, (record, file), &mut bytes).await.map(|()| bytes)
}

pub(crate) async fn list_ids(store: &ObjectStore, location: &ClusterLocation) -> Vec<String> {
    list_dumps(store, location).await.unwrap().records.into_iter().map(|record| record.id).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_loads_with_pg_restore_and_one_whose_program_dies_is_not_listed() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.sql("CREATE ROLE wiki LOGIN PASSWORD 'secret'; CREATE TABLE pages AS SELECT generate_series(1, 500) id");
    server.sql(&format!("CREATE DATABASE \"{ODD}\""));
    server.sql("ALTER DATABASE postgres SET statement_timeout = '20s'");
    // Every cluster has these, so a dump that had them too would not load.
    server.sql("CREATE SCHEMA pgherd_pooler; CREATE SCHEMA pgherd_warming");
    let store = minio.store().await;
    let (backup, _) = take(&server, &store, minio.location()).await;
    let (location, binaries) = (&backup.cluster, Binaries::observe().unwrap());

    let made = dump(&store, &backup, binaries.clone(), &[]).await.unwrap();
    let record = list_dumps(&store, location).await.unwrap().records.remove(0);
    let databases: Vec<_> = record.files.iter().map(|file| file.database.as_deref()).collect();
    assert_eq!(databases, [None, Some(ODD), Some("postgres")]);
    let roles = String::from_utf8(read(&store, location, &record, None).await.unwrap()).unwrap();
    assert!(roles.contains("CREATE ROLE wiki") && !roles.contains("PASSWORD"), "{roles}");
    let file = dir.path().join("postgres.dump");
    fs::write(&file, read(&store, location, &record, Some("postgres")).await.unwrap()).unwrap();
    server.sql("DROP TABLE pages");
    run(server.client("pg_restore").args(["--exit-on-error", "--dbname=postgres"]).arg(&file));
    assert_eq!(server.sql("SELECT count(*) FROM pages"), "500");

    let missing = dump(&store, &backup, binaries.clone(), &["absent"]).await;
    assert!(matches!(&missing, Err(VerifyError::NoDatabase(name)) if name == "absent"), "{missing:?}");

    // Its output ends as if it were complete.
    let folder = dir.path().join("bin");
    fs::create_dir(&folder).unwrap();
    for program in fs::read_dir(binaries.program("")).unwrap().map(|entry| entry.unwrap()) {
        std::os::unix::fs::symlink(program.path(), folder.join(program.file_name())).unwrap();
    }
    fs::remove_file(folder.join("pg_dump")).unwrap();
    let script = "printf '#!/bin/sh\\necho PGDMP\\nkill -9 $$\\n' >pg_dump && chmod +x pg_dump";
    run(std::process::Command::new("sh").args(["-c", script]).current_dir(&folder));
    let killed = dump(&store, &backup, Binaries::at(folder), &[]).await;
    assert!(matches!(&killed, Err(VerifyError::DumpProgram { .. })), "{killed:?}");
    assert_eq!(list_ids(&store, location).await, [made.id]);

    let next = dump(&store, &backup, binaries, &[ODD, "postgres"]).await.unwrap();
    let folder = format!("{}/dumps/", location.root());
    assert_eq!((next.deleted, store.list_dirs(&folder).await.unwrap().len()), (1, 1), "the remains are gone as well");
    assert_eq!(list_ids(&store, location).await, [next.id]);
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_dumps_of_one_backup_delete_no_dump_of_another() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let (backup, mut record) = resolve(&store, &take(&server, &store, minio.location()).await.0).await.unwrap();
    let (location, mut ids) = (&backup.cluster, Vec::new());
    for (second, name) in (0..).zip(["first", "second", "third", "third", "third"]) {
        name.clone_into(&mut record.id);
        let now = Timestamp::UNIX_EPOCH + Duration::from_secs(second);
        let mut writer = DumpWriter::new(&store, location, "nightly", &record, now).unwrap();
        writer.add(Some("app"), &b"rows"[..]).await.unwrap();
        let newest = writer.commit().await.unwrap();
        prune_dumps(&store, location, "nightly", Some((&newest, 2))).await.unwrap();
        ids.push(newest.id);
    }
    assert_eq!(list_ids(&store, location).await, [ids[1].clone(), ids[4].clone()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_file_of_several_objects_comes_back_and_a_killed_upload_is_removed() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let (backup, record) = resolve(&store, &take(&server, &store, minio.location()).await.0).await.unwrap();
    let (mut location, identity) = (backup.cluster, dir.path().join("identity"));
    fs::write(&identity, IDENTITY).unwrap();
    let identity_file = Some(identity.display().to_string());
    location.store.encryption = Some(EncryptionConfig { recipients: vec![RECIPIENT.to_owned()], identity_file });
    let begin = |schedule: &str, second| {
        let now = Timestamp::UNIX_EPOCH + Duration::from_secs(second);
        DumpWriter::new(&store, &location, schedule, &record, now).unwrap().with_object_parts(2)
    };
    let content = b"a row in plain text ".repeat(1 << 20);
    let mut records = Vec::new();
    for (schedule, second, length) in [("nightly", 1, 100), ("nightly-2", 2, 100), ("nightly", 3, content.len())] {
        let mut writer = begin(schedule, second);
        writer.add(Some("app"), &content[..length]).await.unwrap();
        records.push(writer.commit().await.unwrap());
    }
    let newest = &records[2];
    assert!(
        newest.files[0].objects.len() == 2 && read(&store, &location, newest, Some("app")).await.unwrap() == content
    );

    let (mut killed, (_open_end, silence)) = (begin("nightly", 4), duplex(1));
    tokio::select! {
        ended = killed.add(Some("app"), content[..9 << 20].chain(silence)) => panic!("{ended:?}"),
        () = wait_until("an uploaded part", async || minio.has_uploaded_part()) => {}
    }
    assert_eq!(list_ids(&store, &location).await.len(), 3);
    assert_eq!(prune_dumps(&store, &location, "nightly", Some((newest, 1))).await.unwrap(), [records[0].id.clone()]);
    assert_eq!(list_ids(&store, &location).await, [records[1].id.clone(), newest.id.clone()]);
    assert_eq!(minio.findable_uploads(), 0);

    let key = format!("{}/dumps/{}/{}", location.root(), newest.id, newest.files[0].objects[1].name);
    let mut stored = store.get(&key).await.unwrap().unwrap().to_vec();
    assert!(!stored.windows(10).any(|window| window == b"plain text"));
    stored[100_000] ^= 1;
    store.put(&key, stored.into()).await.unwrap();
    assert!(matches!(read(&store, &location, newest, Some("app")).await, Err(DumpError::Key(_))));
}
