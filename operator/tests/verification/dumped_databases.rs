//! Scheduled dumps of databases that are hard to dump: each is dumped, or fails alone.

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt};

use pgherd_agent::postgres::{
    binaries::Binaries,
    reindex::{
        Socket,
        mark::{Occasion, mark_all},
    },
};
use pgherd_backup::{dumps::list_dumps, store::ObjectStore};
use pgherd_core::backup::record::ClusterLocation;
use pgherd_test_kit::realistic::{self, Contents};
use serde_json::json;

use crate::{
    dumps::{dump, list_ids, read},
    postgres::{Postgres, run, workspace},
    server::Server,
    take,
};

fn sql_in(server: &Postgres, database: &str, sql: &str) -> String {
    let output = run(server.client("psql").args(["-XAt", "-v", "ON_ERROR_STOP=1", "-d", database, "-c", sql]));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Downloads the file of `database` from the newest dump, and returns its path.
async fn download(store: &ObjectStore, location: &ClusterLocation, database: &str, server: &Postgres) -> String {
    let record = list_dumps(store, location).await.unwrap().records.pop().unwrap();
    let file = server.sockets.join("downloaded.dump");
    fs::write(&file, read(store, location, &record, Some(database)).await.unwrap()).unwrap();
    file.display().to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_database_with_more_tables_than_production_can_lock_is_dumped() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 16), Server::start_plain(dir.path()).await);
    server.sql(
        "DO $$ BEGIN FOR n IN 1..15000 LOOP EXECUTE format('CREATE TABLE t%s (id int)', n); \
         IF n % 500 = 0 THEN COMMIT; END IF; END LOOP; END $$",
    );
    let store = minio.store().await;
    let (backup, _) = take(&server, &store, minio.location()).await;
    dump(&store, &backup, Binaries::observe().unwrap(), &[]).await.unwrap();
    let file = download(&store, &backup.cluster, "postgres", &server).await;
    let contents = String::from_utf8(run(server.client("pg_restore").args(["--list", &file])).stdout).unwrap();
    assert_eq!(contents.matches("TABLE DATA").count(), 15_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn bytes_that_are_not_utf8_come_back_as_they_were() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    // WIN1252 has no letter for the byte 0x81, so that can't be converted either.
    let databases = [("ascii", "SQL_ASCII"), ("windows", "WIN1252")];
    for (name, encoding) in databases {
        server.sql(&format!("CREATE DATABASE {name} ENCODING '{encoding}' TEMPLATE template0"));
        sql_in(&server, name, r"CREATE TABLE words AS SELECT E'gr\xf6\x81' AS word");
    }
    server.sql("ALTER DATABASE ascii SET client_encoding = 'UTF8'");
    let store = minio.store().await;
    let (backup, _) = take(&server, &store, minio.location()).await;
    dump(&store, &backup, Binaries::observe().unwrap(), &[]).await.unwrap();
    for (name, encoding) in databases {
        sql_in(&server, name, "DROP TABLE words");
        let file = download(&store, &backup.cluster, name, &server).await;
        run(server.client("pg_restore").args(["--exit-on-error", "--dbname", name, &file]));
        assert_eq!(sql_in(&server, name, &format!("SELECT convert_to(word, '{encoding}') FROM words")), r"\x6772f681");
    }

    // Such a database can also put these bytes into the names that all databases share.
    run(server.client("createdb").arg(OsStr::from_bytes(b"gr\xf6n")));
    run(server.client("createuser").arg(OsStr::from_bytes(b"j\xf6rg")));
    let (backup, _) = take(&server, &store, minio.location()).await;
    assert_eq!(dump(&store, &backup, Binaries::observe().unwrap(), &[]).await.unwrap().databases, 4);
    download(&store, &backup.cluster, r"gr\xf6n", &server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_database_discards_neither_the_others_nor_its_own_last_dump() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.sql("CREATE DATABASE chat");
    sql_in(&server, "chat", "CREATE TABLE lines AS SELECT 1 AS id");
    let store = minio.store().await;
    let dump_new_backup = async |databases: &[&str]| {
        let (backup, _) = take(&server, &store, minio.location()).await;
        (dump(&store, &backup, Binaries::observe().unwrap(), databases).await.unwrap(), backup.cluster)
    };
    let (good, location) = dump_new_backup(&[]).await;

    // pg_dump fails only after it has printed the schema.
    sql_in(&server, "chat", "UPDATE pg_class SET relfilenode = 999999 WHERE relname = 'lines'");
    server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public");
    let (backup, _) = take(&server, &store, minio.location()).await;
    let only_empty = dump(&store, &backup, Binaries::observe().unwrap(), &[]).await;
    assert!(only_empty.is_err(), "an empty database postgres is no result, so the dump must be tried again");
    server.sql("CREATE TABLE kept (id int)");
    let (partial, _) = dump_new_backup(&[]).await;
    let failed = &json!(partial)["failed"];
    assert!(failed["databases"] == json!(["chat"]) && failed["error"].to_string().contains("999999"), "{failed}");
    assert_eq!(list_ids(&store, &location).await, [good.id.clone(), partial.id.clone()]);
    let record = list_dumps(&store, &location).await.unwrap().records.pop().unwrap();
    assert_eq!(Vec::from_iter(record.files.iter().map(|file| file.database.as_deref())), [None, Some("postgres")]);
    assert_eq!((record.format, &json!(record)["failedDatabases"]), (1, &json!(["chat"])), "0.8.0 opens only format 1");
    let objects = store.list(&format!("{}/dumps/{}/", location.root(), partial.id)).await.unwrap();
    assert_eq!(objects.len(), 3, "the record and two files, and nothing of the failed one: {objects:?}");
    run(server.client("pg_restore").args(["--list", &download(&store, &location, "postgres", &server).await]));

    server.sql("DROP DATABASE chat");
    let (without, _) = dump_new_backup(&["chat", "postgres"]).await;
    assert_eq!(list_ids(&store, &location).await, [good.id, without.id]);

    server.sql("CREATE DATABASE chat");
    let (whole, _) = dump_new_backup(&[]).await;
    assert_eq!(list_ids(&store, &location).await, [whole.id]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_realistic_fixture_comes_back_from_its_dump_but_for_a_check_that_needs_the_search_path() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let clients = |name: &str| server.client(name);
    realistic::load(&clients).await.unwrap();
    let (before, store) = (Contents::read(&clients, &[]).await.unwrap(), minio.store().await);
    let (backup, _) = take(&server, &store, minio.location()).await;
    assert_eq!(dump(&store, &backup, Binaries::observe().unwrap(), &[]).await.unwrap().databases, 3);
    server.sql("DROP DATABASE shop");
    let file = download(&store, &backup.cluster, "shop", &server).await;
    let record = run(server.client("pg_restore").args(["--data-only", "--table=superuser_runs", "--file=-", &file]));
    assert!(
        String::from_utf8_lossy(&record.stdout).contains("FROM stdin;\n\\."),
        "a superuser has run the owner's code"
    );

    // docs/dumps.md names the option and the difference.
    let loaded = server
        .client("pg_restore")
        .env("PGOPTIONS", "-crole=none")
        .args(["--create", "--dbname=postgres", &file])
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&loaded.stderr).contains("function tidy(text) does not exist"));
    // This pg_restore was a superuser, so it has filled the record, and could not create its key.
    sql_in(
        &server,
        "shop",
        "DELETE FROM audit.superuser_runs; ALTER TABLE audit.superuser_runs ADD PRIMARY KEY (place)",
    );
    sql_in(&server, "shop", "INSERT INTO subscriber VALUES ('A@example.com')");
    assert_eq!(before.compare(&Contents::read(&clients, &[]).await.unwrap()), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_that_waits_for_its_rebuild_is_in_the_dump() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.sql("CREATE DATABASE app TEMPLATE template0 ENCODING 'UTF8'");
    let tables = "CREATE COLLATION other (provider = icu, locale = 'und', version = '0.1'); \
        CREATE TABLE goods (name text COLLATE other PRIMARY KEY, n int); CREATE INDEX failed ON goods (n); \
        UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'failed'::regclass";
    sql_in(&server, "app", tables);
    let socket = Socket { folder: &server.sockets, port: server.port };
    mark_all(socket, &socket.connect("postgres").await.unwrap(), Occasion::NewData).await.unwrap();
    assert_eq!(sql_in(&server, "app", "SELECT count(*) FROM pg_index WHERE NOT indisvalid"), "2");

    let store = minio.store().await;
    let (backup, _) = take(&server, &store, minio.location()).await;
    dump(&store, &backup, Binaries::observe().unwrap(), &[]).await.unwrap();
    let file = download(&store, &backup.cluster, "app", &server).await;
    let contents = String::from_utf8(run(server.client("pg_restore").args(["--list", &file])).stdout).unwrap();
    assert!(contents.contains("goods_pkey") && !contents.contains("INDEX public failed"), "{contents}");
}
