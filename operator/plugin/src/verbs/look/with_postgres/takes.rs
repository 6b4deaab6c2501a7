//! `--take`, and the statements that it prints.

use pgherd_loader::{runner::messages::Request, take::TakePlan};

use super::{
    pod::{connect, ignore},
    postgres::Postgres,
    site::{Shop, Site},
};

pub(super) async fn take(site: &Site, look: &Postgres, table: &str) -> (TakePlan, i64) {
    let (mut runner, link) = connect(&site.live, look).await.unwrap();
    let (copy, database) = (link.access.clone(), Some("shop".to_owned()));
    let request = Request::Take { copy, table: table.to_owned(), database, app_database: "app".to_owned() };
    let take = runner.ask(&request, &ignore).await.unwrap();
    let rows = runner.proceed(true, &ignore).await.unwrap_or_else(|error| panic!("{table}: {error}"));
    (take, rows)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn takes_and_their_statements_bring_everything_back_and_leave_the_look_unchanged() {
    let site = Site::new().await;
    let before = site.live.dump();
    // The look has this transaction with its lock.
    site.live.run("BEGIN; LOCK visits; PREPARE TRANSACTION 'unfinished'").await;
    site.live.run("BEGIN; DROP TABLE docs, events_2025 CASCADE; DROP SCHEMA crm CASCADE; COMMIT").await;
    site.live.run("COMMIT PREPARED 'unfinished'").await;
    let look = site.open_look(&site.list(1, None).await[0].position().to_string()).await;

    for (table, rows, missing) in [
        ("docs", 100, ""),
        ("events_2025", 100, ""),
        ("crm.User", 2, r#"table crm."Ann's ""%s"" \q :x""#),
        (r#"Ann's "%s" \q :x"#, 1, ""),
        // These still exist.
        ("events", 200, ""),
        ("users", 599, ""),
        ("old_logs", 1, ""),
    ] {
        let (take, taken_rows) = take(&site, &look, table).await;
        assert_eq!((taken_rows, take.missing.join(", ").as_str()), (rows, missing), "{table}");
        assert_eq!(site.live.run("SELECT count(*) FROM logs").await, "1", "{table}");
        site.live.run(&take.statements.join("\n")).await;
    }
    site.live.dump().assert_same(&before, "the running cluster");
    look.dump().assert_same(&before, "the look");
}
