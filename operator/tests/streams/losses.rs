//! `pgherd list-losses` on the WAL of a real server, and recoveries to what it lists.

mod accidents;

use std::{fs, process::Command};

use bytes::Bytes;
use pgherd_backup::wal::push;
use pgherd_core::backup::record::BackupLocation;
use serde_json::{Value, json};

use crate::{
    encryption::{Pair, with_keys},
    postgres::{Postgres, hand_over, program, run},
    recoveries::{Site, fail_over},
};

const TABLES: &str = "
    CREATE SCHEMA billing;
    CREATE TABLE orders AS SELECT generate_series(1, 3000) AS id, 'paid' AS note;
    ALTER TABLE orders ADD PRIMARY KEY (id);
    CREATE TABLE items AS TABLE orders;
    CREATE TABLE rewritten AS TABLE orders;
    CREATE TABLE kept AS TABLE orders;
    CREATE TABLE billing.invoices AS TABLE orders LIMIT 500;
    CREATE TABLE twice AS TABLE orders LIMIT 70;
    CREATE TABLE renamed AS TABLE orders LIMIT 11;
    CREATE TABLE prepared AS TABLE orders LIMIT 9;
    ANALYZE";

/// What `losses.sql` does.
const LOSSES: [&str; 10] = [
    "Deleted public.items 3000",
    "Truncated public.twice 70",
    "Truncated public.twice 5",
    "Dropped public.It's \"Younger\" 42",
    "Updated public.rewritten 1300",
    "Dropped public.renamed 11",
    "Dropped billing.invoices 500",
    "Dropped public.prepared 9",
    "Dropped public.orders 3000",
    "DatabaseDropped wiki",
];

struct List {
    losses: Vec<Value>,
    covered: Value,
    is_complete: bool,
}

impl List {
    fn read(site: &Site, flags: &[&str]) -> Self {
        let file = site.dir.path().join("losses.json");
        let location = BackupLocation { cluster: site.location.clone(), backup_id: String::new() };
        fs::write(&file, serde_json::to_vec(&location).unwrap()).unwrap();
        let mut command = Command::new(site.dir.path().join("pgherd"));
        let output = command.args(["list-losses", "--location"]).arg(file).args(flags).output().unwrap();
        let lines = String::from_utf8(output.stdout).unwrap();
        let mut losses: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let mut last = losses.pop().unwrap_or_else(|| panic!("{}", String::from_utf8_lossy(&output.stderr)));
        Self { losses, covered: last["covered"].take(), is_complete: output.status.success() }
    }

    fn describe(&self) -> Vec<String> {
        let describe = |loss: &Value| {
            let text = |field: &str| loss[field].as_str().unwrap_or("?").to_owned();
            match text("kind").as_str() {
                "DatabaseDropped" => format!("DatabaseDropped {}", text("database")),
                kind => format!("{kind} {}.{} {}", text("schema"), text("table"), loss["rows"]),
            }
        };
        self.losses.iter().map(describe).collect()
    }

    /// Recovers to the loss that has this table or database.
    async fn recover(&self, site: &Site, name: &str) -> Postgres {
        let loss = self.losses.iter().find(|loss| loss["table"] == name || loss["database"] == name).unwrap();
        let (timeline, lsn) = loss["id"].as_str().unwrap().split_once(':').unwrap();
        site.recover(name, "", &["--target-timeline", timeline, "--target-lsn", lsn]).await
    }
}

/// Runs `losses.sql` after a backup. `before` are statements that come before that backup.
async fn list_workload(before: &[&str]) -> (Site, List) {
    let mut site = Site::new().await;
    let source = site.create();
    for statement in [TABLES, "CREATE DATABASE wiki"].iter().chain(before) {
        source.sql(statement);
    }
    site.back_up(&source).await;
    let script = site.dir.path().join("losses.sql");
    fs::write(&script, include_str!("losses.sql")).unwrap();
    run(source.client("psql").args(["-Xq", "-v", "ON_ERROR_STOP=1", "-f"]).arg(script));
    site.archive(&source).await;
    let list = List::read(&site, &[]);
    assert!(list.is_complete, "{}", list.covered);
    (site, list)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_loss_is_listed_with_its_name_and_a_recovery_to_it_has_the_data() {
    let (site, list) = list_workload(&[]).await;
    assert_eq!(list.describe(), LOSSES);
    assert_eq!(list.recover(&site, "items").await.sql("SELECT count(*) FROM items"), "3000");
    let counts = "SELECT count(*), (SELECT count(*) FROM pg_prepared_xacts) FROM prepared";
    assert_eq!(list.recover(&site, "prepared").await.sql(counts), "9|0");
    let before_drop = list.recover(&site, "wiki").await;
    run(before_drop.client("psql").args(["-d", "wiki", "-c", "SELECT"]));

    let since = list.losses[6]["time"].as_str().unwrap();
    assert_eq!(List::read(&site, &["--since", since]).describe(), LOSSES[6..]);
    assert!(List::read(&site, &["--min-rows=999"]).describe().contains(&"Updated public.orders 999".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn names_are_found_in_compressed_pages() {
    for method in ["pglz", "lz4", "zstd"] {
        let setting = format!("ALTER SYSTEM SET wal_compression = {method}");
        assert_eq!(list_workload(&[&setting, "SELECT pg_reload_conf()"]).await.1.describe(), LOSSES, "{method}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn names_are_found_after_vacuum_full_has_moved_the_catalogs() {
    let (_, list) = list_workload(&["VACUUM FULL pg_class, pg_namespace, pg_database"]).await;
    assert_eq!(list.describe(), LOSSES);
}

/// Deletes so many rows in one transaction, and updates a tenth as many in a prepared one.
async fn compare_with_waldump(rows: u32, compression: &str) {
    let mut site = Site::new().await;
    let source = site.create();
    source.sql(&format!("CREATE TABLE items AS SELECT generate_series(1, {rows}) AS id"));
    source.sql("ALTER SYSTEM SET wal_keep_size = '1GB'");
    source.sql("SELECT pg_reload_conf()");
    site.back_up(&source).await;
    let (file, start) = (source.sql("SELECT pg_relation_filenode('items')"), source.sql("SELECT pg_current_wal_lsn()"));
    let compress = format!("BEGIN; SET wal_compression = {compression};");
    source.sql(&format!("{compress} SAVEPOINT s; UPDATE items SET id = id WHERE id % 10 = 0; PREPARE TRANSACTION 'p'"));
    source.sql("COMMIT PREPARED 'p'");
    source.sql(&format!("{compress} DELETE FROM items WHERE id % 2 = 0; SAVEPOINT s; DELETE FROM items; COMMIT"));
    let end = source.sql("SELECT pg_current_wal_lsn()");
    site.archive(&source).await;

    let mut waldump = program("pg_waldump");
    waldump.args(["--stats=record", "-s", &start, "-e", &end, "-R", &format!("1663/5/{file}"), "-p"]);
    let statistics = String::from_utf8(run(waldump.arg(source.data.join("pg_wal"))).stdout).unwrap();
    let count = |records: &[&str]| -> u64 {
        let lines = statistics.lines().filter(|line| records.iter().any(|record| line.starts_with(record)));
        lines.map(|line| line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap()).sum()
    };
    let (updated, deleted) = (count(&["Heap/UPDATE", "Heap/HOT_UPDATE"]), count(&["Heap/DELETE"]));
    assert_eq!((updated, deleted), ((rows / 10).into(), rows.into()));
    let listed: Vec<Value> =
        List::read(&site, &[]).losses.iter().map(|loss| json!([loss["kind"], loss["rows"]])).collect();
    assert_eq!(listed, [json!(["Updated", updated]), json!(["Deleted", deleted])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_counts_are_those_of_pg_waldump() {
    compare_with_waldump(20_000, "off").await;
    compare_with_waldump(20_000, "lz4").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_million_deletes_in_one_transaction_are_counted() {
    compare_with_waldump(1_000_000, "off").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_archive_is_listed_across_a_failover() {
    let mut site = Site::new().await;
    let pair = Pair::make(site.dir.path(), "identity");
    hand_over(&pair.file);
    site.location = with_keys(&site.location, &[&pair], Some(&pair.file));
    let mut source = site.create();
    source.sql(TABLES);
    site.back_up(&source).await;
    source.sql("DROP TABLE orders");
    fail_over(&mut source);
    source.sql("TRUNCATE items");
    site.archive(&source).await;

    let list = List::read(&site, &[]);
    assert_eq!(list.describe(), ["Dropped public.orders 3000", "Truncated public.items 3000"]);
    assert_eq!(
        (&list.losses[0]["timeline"], &list.losses[1]["timeline"], list.is_complete),
        (&json!(1), &json!(2), true)
    );
    for table in ["orders", "items"] {
        assert_eq!(list.recover(&site, table).await.sql(&format!("SELECT count(*) FROM {table}")), "3000");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_or_damaged_segment_is_a_gap_and_the_list_goes_on_with_the_next_backup() {
    let mut site = Site::new().await;
    let source = site.create();
    source.sql(TABLES);
    site.back_up(&source).await;
    source.sql("DROP TABLE twice");
    site.archive(&source).await;
    source.sql("DELETE FROM items");
    let name = source.sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
    site.archive(&source).await;
    let segment = fs::read(source.data.join("pg_wal").join(&name)).unwrap();
    site.back_up(&source).await;
    source.sql("DROP TABLE orders");
    site.archive(&source).await;

    let (key, file) = (site.location.wal_key(&name), site.dir.path().join(&name));
    let expect_gap = |words: &str| {
        let list = List::read(&site, &[]);
        assert_eq!(list.describe(), ["Dropped public.twice 70", "Dropped public.orders 3000"]);
        let gap = &list.covered["gaps"][0];
        assert!(!list.is_complete && gap["to"].is_string() && gap["cause"].as_str().unwrap().contains(words), "{gap}");
    };
    site.store.delete(&key).await.unwrap();
    expect_gap(&format!("the archive lacks the segment {name}"));
    site.store.put(&key, Bytes::from_static(b"no segment at all")).await.unwrap();
    expect_gap("a segment of the archive is damaged");

    let mut random = fastrand::Rng::with_seed(1);
    let (zeros, noise) = (vec![0; segment.len()], segment.iter().map(|_| random.u8(..)).collect());
    for (rest, words) in [(zeros, "the WAL breaks off after"), (noise, "the WAL ")] {
        fs::write(&file, [&segment[..64 << 10], &rest[64 << 10..]].concat()).unwrap();
        site.store.delete(&key).await.unwrap();
        push(&site.store, &site.location, &file, &name).await.unwrap();
        expect_gap(words);
    }
}
