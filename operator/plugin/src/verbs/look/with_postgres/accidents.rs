//! Eleven common accidents. After each repair, pg_dump must show what it showed before the accident.

use super::{postgres::run, site::Site, takes::take};
use crate::verbs::look::accident::Accident;

const MANUAL: &str = include_str!("../../../../../../docs/look.md");

#[derive(Clone, Copy, PartialEq)]
enum Repair {
    Undo,
    /// The undo makes a new database, and prints two renames.
    UndoBeside,
    /// The list has no entry. The manual says what to do after a take.
    Recipe,
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn eleven_accidents_are_repaired_exactly() {
    let site = Site::new().await;
    // This is the script that `pg_restore --clean` runs for a dump without rows.
    let clean =
        String::from_utf8(run(site.live.client("pg_dump").args(["--clean", "--schema-only", "shop"])).stdout).unwrap();
    let clean = format!("\\set ON_ERROR_STOP off\n{clean}");
    let flush = "BEGIN; TRUNCATE users, memberships, posts, comments, events, ledger, visits RESTART IDENTITY; COMMIT";
    for (case, script, repair) in [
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
    ] {
        let before = site.live.dump();
        match repair {
            Repair::Recipe => follow_recipe(&site, script).await,
            Repair::Undo | Repair::UndoBeside => {
                let (accident, look) = site.stage(script).await;
                let (undo, outcome) =
                    site.undo(&accident, &look).await.unwrap_or_else(|error| panic!("{case}: {error}"));
                assert_eq!((&undo.notes, &outcome.notes), (&vec![], &vec![]), "{case}");
                assert_eq!(undo.database(), if repair == Repair::Undo { "shop" } else { "shop_restored" }, "{case}");
                site.live.sql(&undo.statements().concat());
                let last = Accident::find_last(&site.list()).unwrap();
                assert!(
                    last.id == accident.id && last.losses.iter().all(|loss| loss["isUndone"] == true),
                    "{case}: {:?}",
                    last.losses
                );
            }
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
