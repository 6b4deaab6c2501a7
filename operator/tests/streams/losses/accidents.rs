//! The list shows accidents as people think of them: whole transactions, bursts of drops, and runs of small deletes.

use serde_json::{Value, json};

use super::{List, TABLES};
use crate::recoveries::Site;

const PARTITIONS: &str = "
    CREATE TABLE events (id int, year int) PARTITION BY LIST (year);
    CREATE TABLE early PARTITION OF events FOR VALUES IN (1);
    CREATE TABLE late PARTITION OF events FOR VALUES IN (2);
    INSERT INTO events SELECT id, 1 FROM generate_series(1, 1800) id";

/// Runs each text as one transaction, with a backup between the two lists.
async fn stage(before: &[&str], after: &[&str]) -> (Site, List) {
    let mut site = Site::new().await;
    let source = site.create();
    for transaction in before {
        source.sql(transaction);
    }
    site.back_up(&source).await;
    for transaction in after {
        source.sql(transaction);
    }
    site.archive(&source).await;
    let list = List::read(&site, &[]);
    (site, list)
}

fn list_tables_with<'a>(list: &'a List, flag: &str) -> Vec<&'a Value> {
    list.losses.iter().filter(|loss| loss[flag] == true).map(|loss| &loss["table"]).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_listed_with_all_of_its_tables() {
    let transactions = [
        "ANALYZE",
        "ALTER TABLE rewritten ALTER id TYPE bigint; TRUNCATE rewritten",
        "UPDATE events SET year = 2 WHERE id <= 1000",
        "DELETE FROM events WHERE id > 100",
        "CREATE TABLE fresh AS TABLE orders; UPDATE fresh SET id = 0",
        "TRUNCATE items; INSERT INTO items TABLE orders",
        "DROP TABLE twice; DELETE FROM kept WHERE id = 1",
        "DELETE FROM kept WHERE id = 2",
    ];
    let (site, list) = stage(&[TABLES, PARTITIONS], &transactions).await;
    let expected = [
        "Truncated public.rewritten 3000",
        "Updated public.early 1000",
        "Deleted public.early 800",
        "Deleted public.late 900",
        "Truncated public.items 3000",
        "Dropped public.twice 70",
        "Deleted public.kept 1",
    ];
    assert_eq!(list.describe(), expected);
    assert_eq!(list_tables_with(&list, "hasMovedRows"), ["early"]);
    assert_eq!(list_tables_with(&list, "isRefilled"), ["items"]);

    let small = List::read(&site, &["--min-rows=1"]).losses.pop().unwrap();
    assert_eq!(List::read(&site, &["--include", small["lsn"].as_str().unwrap()]).losses[expected.len()..], [small]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_drops_has_an_id_from_before_its_first_change() {
    let drops = "
        BEGIN; ALTER TABLE orders DROP note; COMMIT;
        BEGIN; ALTER TABLE orders DROP CONSTRAINT positive; COMMIT;
        BEGIN; ALTER TABLE orders DROP CONSTRAINT orders_pkey; COMMIT;
        BEGIN; INSERT INTO items VALUES (0); COMMIT;
        BEGIN; DROP TABLE orders; COMMIT;
        BEGIN; DROP TABLE items; COMMIT;
        BEGIN; CREATE TABLE orders (); COMMIT;
        BEGIN; DROP TABLE kept; COMMIT";
    for vacuum in ["", "VACUUM FULL pg_depend, pg_attribute"] {
        let check = "ALTER TABLE orders ADD CONSTRAINT positive CHECK (id > 0)";
        let (site, list) = stage(&[TABLES, check, vacuum], &[drops]).await;
        let id = list.losses[0]["burstId"].as_str().expect("the first drop belongs to a burst");
        // Only the running cluster can tell the plugin that the other entries are rows of the moved pg_attribute.
        let drops = list.losses.iter().filter(|loss| loss["kind"] == "Dropped");
        let bursts: Value = drops.map(|loss| loss["burstId"].clone()).collect();
        assert_eq!(bursts, json!([id, id, id]));
        assert_eq!(list_tables_with(&list, "isWrittenInBurst"), ["items"]);
        let before = site.recover("before", "", &["--target-lsn", id.split_once(':').unwrap().1]).await;
        assert_eq!(before.sql("SELECT count(*) FROM pg_constraint WHERE conname IN ('positive', 'orders_pkey')"), "2");
        assert_eq!(before.sql("SELECT count(note) FROM orders"), "3000");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_of_small_deletes_is_one_entry_whose_id_is_a_range() {
    let purge = "DO $$ BEGIN FOR n IN 1..1200 LOOP DELETE FROM orders WHERE id = n; COMMIT; END LOOP; END $$";
    let (site, list) = stage(&[TABLES], &[purge, "DELETE FROM items; INSERT INTO kept TABLE twice"]).await;
    assert_eq!(list.losses.len(), 1);
    let list = List::read(&site, &["--spans"]);
    let run = &list.losses[0];
    let counts: Value = list.losses.iter().map(|loss| json!([loss["kind"], loss["rows"]])).collect();
    assert_eq!(counts, json!([["Deleted", 1200], ["Deleted", 3000], ["Inserted", 70]]));

    let [first, last] = [&run["lsn"], &run["run"]["lastLsn"]].map(|lsn| lsn.as_str().unwrap());
    assert_eq!(run["id"], format!("1:{first}..1:{last}"));
    assert_eq!(List::read(&site, &["--include", first, "--include-until", last]).losses.len(), 1201);
    let after = site.recover("after", "", &["--target-lsn", run["commitLsn"].as_str().unwrap()]).await;
    assert_eq!(after.sql("SELECT count(*), (SELECT count(*) FROM items) FROM orders"), "1800|3000");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_neighbours_of_an_entry_are_listed_with_the_places_of_their_rows() {
    let statements = [
        "TRUNCATE cache",
        "UPDATE items SET note = 'new' WHERE id = 2",
        "DELETE FROM orders; TRUNCATE cache",
        "INSERT INTO orders VALUES (7)",
        "DELETE FROM orders",
    ];
    let (site, list) = stage(&[TABLES, "CREATE UNLOGGED TABLE cache ()"], &statements).await;
    assert_eq!(list.losses.len(), 2);
    let (first, orders) = (&list.losses[0], &list.losses[1]);
    assert_eq!(json!([first["table"], first["isUnlogged"], orders["rows"]]), json!(["cache", true, 3000]));

    let list = List::read(&site, &["--include", first["lsn"].as_str().unwrap(), "--neighbours"]);
    let rows: Value = list.losses.iter().map(|loss| loss["rows"].clone()).collect();
    assert_eq!(rows, json!([1, null, 3000, 1]));
    assert_eq!([&list.losses[0]["places"], &list.losses[2]["places"]], [&json!([[0, 2]]), &Value::Null]);
    assert_eq!(list.covered["surroundings"]["shortLivedRows"], json!([[orders["databaseOid"], orders["file"]]]));
}
