//! Common accidents. After each repair, pg_dump must show what it showed before the accident.

use super::{
    postgres::run,
    site::{Shop, Site},
    takes::take,
};

const MANUAL: &str = include_str!("../../../../../../docs/look-reference.md");

#[derive(Clone, Copy, PartialEq)]
enum Repair {
    Undo,
    Merge,
    /// The undo makes a new database, and prints two renames.
    UndoBeside,
    /// The list has no entry. The manual says what to do after a take.
    Recipe,
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn eleven_accidents_are_repaired_exactly() {
    let site = Site::new().await;
    // This is the script that `pg_restore --clean` runs for an old dump, which has one row.
    let clean =
        String::from_utf8(run(site.live.client("pg_dump").args(["--clean", "--schema-only", "shop"])).stdout).unwrap();
    let clean = format!("\\set ON_ERROR_STOP off\n{clean}\nINSERT INTO public.docs VALUES (1, true)");
    let flush = "BEGIN; TRUNCATE users, memberships, posts, comments, events, ledger, visits RESTART IDENTITY; COMMIT";
    let cases = [
        ("a dropped partition", "DROP TABLE events_2025", Repair::Undo),
        ("a table dropped with its dependents", "DROP TABLE docs CASCADE", Repair::Undo),
        ("a small dropped schema", "DROP SCHEMA crm CASCADE", Repair::Undo),
        ("the dropped schema public", "DROP SCHEMA public CASCADE", Repair::Undo),
        ("a framework's flush", flush, Repair::Undo),
        ("a cascading truncate", "TRUNCATE docs, posts CASCADE", Repair::Undo),
        ("a cascading delete", "DELETE FROM users WHERE id = 1", Repair::Undo),
        ("an update without WHERE", "UPDATE users SET phone = NULL, profile = '{}'", Repair::Undo),
        ("a column dropped and added", "ALTER TABLE users DROP phone, ADD phone text", Repair::Recipe),
        ("a dropped database", "\\connect postgres\nDROP DATABASE shop WITH (FORCE)", Repair::Undo),
        ("pg_restore --clean", &clean, Repair::UndoBeside),
    ];
    repair_all(&site, 1, &cases).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn accidents_of_many_transactions_and_replaced_rows_are_repaired_exactly() {
    let site = Site::new().await;
    let teams = "CREATE TABLE teams (id serial PRIMARY KEY, name text UNIQUE)";
    let seats = "CREATE TABLE seats (id serial PRIMARY KEY, team int); CREATE INDEX ON seats (team)";
    let link = "ALTER TABLE seats ADD FOREIGN KEY (team) REFERENCES teams";
    let rows = "INSERT INTO teams (name) VALUES ('a'), ('b'); INSERT INTO seats (team) VALUES (1), (2), (2)";
    site.live.run(&format!("SET ROLE app; {teams}; {seats}; {link}; {rows}")).await;
    let load = format!("SET ROLE app; DROP TABLE teams CASCADE; {teams}; DROP TABLE seats; {seats}; {link}");
    let migration = "ALTER TABLE seats DROP team; BEGIN; ALTER TABLE teams DROP name; DELETE FROM memberships; COMMIT; DROP TABLE seats; DROP TABLE teams";
    let purge = "DO $$ BEGIN FOR n IN 1..100 LOOP DELETE FROM posts WHERE id = n; COMMIT; END LOOP; END $$";
    let import = "BEGIN; DELETE FROM memberships; INSERT INTO memberships VALUES (1, 'guests'), (2, 'guests');
        INSERT INTO visits (page) VALUES ('marker'); UPDATE posts SET editor = NULL; COMMIT";
    let reload = "BEGIN; TRUNCATE comments; INSERT INTO comments SELECT n, 1, 'wrong' FROM generate_series(1500, 2500) n; COMMIT";
    let cases = [
        // These two count as the last accident only as long as the list has no others.
        ("a loop of small deletes", purge, Repair::Undo),
        ("a table that was truncated and filled again", reload, Repair::Merge),
        ("a schema load", load.as_str(), Repair::Undo),
        ("a migration backwards", migration, Repair::Undo),
        ("a wrong import", import, Repair::Merge),
        ("changed keys", "UPDATE comments SET id = -id", Repair::Merge),
        ("rows moved to another partition", "UPDATE events SET year = 2026", Repair::Merge),
    ];
    repair_all(&site, 100, &cases).await;
}

async fn repair_all(site: &Site, min_rows: u64, cases: &[(&str, &str, Repair)]) {
    for &(case, script, repair) in cases {
        let before = site.live.dump();
        if repair == Repair::Recipe {
            follow_recipe(site, script).await;
        } else {
            let scene = site.stage_with(script, min_rows).await;
            let result = if repair == Repair::Merge { scene.merge().await } else { scene.undo().await };
            let (undo, outcome) = result.unwrap_or_else(|error| panic!("{case}: {error}"));
            let is_beside = repair == Repair::UndoBeside;
            assert_eq!(outcome.left.len(), usize::from(is_beside), "{case}: {:?}", outcome.left);
            assert_eq!(undo.database, if is_beside { "shop_restored" } else { "shop" }, "{case}");
            site.live.sql(&undo.statements.concat());
            let losses = scene.find_accident().await.losses;
            assert!(losses.iter().all(|loss| loss.is_undone != is_beside), "{case}: {losses:?}");
        }
        site.live.dump().assert_same(&before, case);
        let visible = "SET ROLE reader; SELECT count(*), (SELECT count(*) FROM notes) FROM titles";
        assert_eq!(site.live.run(visible).await, "3|3", "{case}");
    }
}

async fn follow_recipe(site: &Site, script: &str) {
    let moment = site.live.sql("SELECT pg_create_restore_point('before')");
    site.live.run(script).await;
    take(site, &site.open_look(&moment).await, "users").await;
    let section = MANUAL.split_once("## Get a dropped column back").unwrap().1;
    site.live.run(section.split_once("```sql").unwrap().1.split_once("```").unwrap().0).await;
}
