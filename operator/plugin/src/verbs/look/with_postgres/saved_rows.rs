//! Who could dump a database before an undo can dump it afterwards, and nobody can read more than before.

use super::{
    postgres::run,
    site::{Shop, Site},
    take_backs::try_take_back,
};

const TABLES: &str = "CREATE ROLE dumper IN ROLE pg_read_all_data; SET ROLE app;
    CREATE TABLE users (id int PRIMARY KEY, email text); INSERT INTO users VALUES (1, 'ann');
    GRANT SELECT ON users TO reader; GRANT SELECT (id) ON users TO clerk;
    CREATE SCHEMA closed; CREATE TABLE closed.keys (LIKE users INCLUDING ALL); INSERT INTO closed.keys TABLE users;
    GRANT SELECT ON closed.keys TO PUBLIC;";

fn dump_as(site: &Site, role: &str) {
    run(site.live.client("pg_dump").args(["--role", role, "shop"]));
}

/// The tables of the undo in which the role sees a row, without the numbers in their names.
async fn list_readable(site: &Site, role: &str) -> String {
    let script = format!(
        r"SET ROLE {role};
        SELECT format('SELECT %L FROM %s LIMIT 1', rtrim(relname, '_0123456789'), oid::regclass) FROM pg_class
        WHERE relkind = 'r' AND relnamespace::regnamespace::text LIKE 'pgherd_saved%' AND relname <> 'pgherd_undos'
          AND has_table_privilege(oid, 'SELECT') ORDER BY relname \gexec"
    );
    site.live.run(&script).await.replace('\n', " ")
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn saved_rows_have_the_readers_of_their_table() {
    let site = Site::with(TABLES).await;
    let accident = "BEGIN; UPDATE users SET email = NULL; UPDATE closed.keys SET email = NULL; COMMIT";
    site.stage(accident).await.undo().await.unwrap();
    dump_as(&site, "app");
    dump_as(&site, "dumper");
    for (role, expected) in [("app", "keys pgherd_journal users"), ("reader", "users"), ("clerk", "")] {
        assert_eq!(list_readable(&site, role).await, expected, "{role}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn with_row_security_only_the_owner_sees_saved_rows_and_its_code_does_not_run_as_a_superuser() {
    let site = Site::with(&format!("{TABLES} ALTER TABLE users ENABLE ROW LEVEL SECURITY;")).await;
    let scene = site.stage("UPDATE users SET email = NULL").await;
    let schema = scene.undo().await.unwrap().1.saved_in.unwrap();
    dump_as(&site, "app");
    for (role, expected) in [("app", "pgherd_journal users"), ("reader", ""), ("dumper", "")] {
        assert_eq!(list_readable(&site, role).await, expected, "{role}");
    }
    let take_back = async || try_take_back(&site, &scene).await;
    let alter = format!("SET ROLE app; ALTER TABLE {schema}.pgherd_journal");
    site.live.run(&format!("{alter} ADD CONSTRAINT own CHECK (undo > 0)")).await;
    let refusal = take_back().await.unwrap_err().to_string();
    assert!(refusal.contains("was altered since the undo"), "{refusal}");
    site.live.run(&format!("{alter} DROP CONSTRAINT own")).await;
    take_back().await.unwrap();
    scene.undo().await.unwrap();
    assert_eq!(site.live.run("SELECT email FROM users").await, "ann");
    dump_as(&site, "app");
}
