//! An undo among other work: later writes, later drops, locks and interruptions.

use super::site::{Flags, Scene, Shop, Site};
use crate::error::Error;

const SESSIONS: &str = "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'pgherd_undo%'";

pub(super) async fn expect_refusal(site: &Site, scene: &Scene<'_>, words: &str) {
    let before = site.live.dump();
    let error = scene.undo_as_predicted(false).await.err();
    assert!(matches!(&error, Some(Error::Refused(why)) if why.contains(words)), "{words}: {error:?}");
    site.live.dump().assert_same(&before, words);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn what_was_written_since_stays_and_is_counted() {
    let site = Site::new().await;
    // The row that another transaction has locked gets a multixact as its xmax.
    site.live.run("BEGIN; SELECT FROM users WHERE id = 30 FOR KEY SHARE; PREPARE TRANSACTION 'locker'").await;
    let scene = site
        .stage("BEGIN; DELETE FROM comments WHERE id <= 1000; SAVEPOINT s; UPDATE users SET phone = 'lost'; COMMIT")
        .await;
    let since =
        "COMMIT PREPARED 'locker'; UPDATE users SET phone = 'new' WHERE id = 10; DELETE FROM users WHERE id = 20;
        DELETE FROM comments WHERE id = 1500; INSERT INTO comments (post) VALUES (1);
        ALTER TABLE comments ADD likes int DEFAULT 0; ALTER TABLE comments RENAME TO remarks; VACUUM FREEZE users";
    site.live.run(since).await;

    let damaged = site.live.dump();
    let (_, foreseen) = scene.run(Flags { dry_run: true, ..Flags::default() }).await.unwrap();
    site.live.dump().assert_same(&damaged, "a dry run");

    let (_, outcome) = scene.undo().await.unwrap();
    let counts: Vec<_> = outcome
        .tables
        .iter()
        .map(|(table, rows)| (table.as_str(), rows.inserted, rows.reverted, rows.changed_since))
        .collect();
    assert_eq!(counts, [("public.remarks", 1000, 0, 0), ("public.users", 0, 597, 2)]);
    assert_eq!(outcome, foreseen);
    assert!(
        outcome.can_merge && outcome.left[0].ends_with("changed or deleted since: (id)=(10), (id)=(20)."),
        "{outcome:?}"
    );
    let facts = "SELECT string_agg(phone, ' ' ORDER BY id) FROM users WHERE id IN (10, 20, 30);
        SELECT count(*), max(id), bool_or(id = 1500), nextval('comments_id_seq') FROM remarks";
    assert_eq!(site.live.run(facts).await, "new 555-30\n1900|1901|f|1902");

    site.live.run("DELETE FROM remarks WHERE id = 1; UPDATE remarks SET body = 'new' WHERE id = 2").await;
    let repaired = site.live.dump();
    scene.undo().await.unwrap();
    site.live.dump().assert_same(&repaired, "a second undo");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_user_never_inherits_the_rights_of_an_old_one() {
    let site = Site::new().await;
    let scene = site.stage("TRUNCATE users RESTART IDENTITY CASCADE").await;
    site.live.run("INSERT INTO users (email) VALUES ('newcomer')").await;
    expect_refusal(
        &site,
        &scene,
        "1 row of public.users can't come back, because the key is now in use by another row: (id)=(1).",
    )
    .await;
    site.live
        .run("ALTER TABLE users ALTER id RESTART 5000; UPDATE users SET id = DEFAULT, email = '7@EXAMPLE.org'")
        .await;
    expect_refusal(&site, &scene, "users_email_key allows only once: (id)=(7).").await;
    site.live.run("UPDATE users SET email = 'newcomer'").await;
    scene.undo().await.unwrap();
    let facts = "SELECT email, nextval('users_id_seq') FROM users JOIN memberships ON member = id WHERE team = 'administrators'";
    assert_eq!(site.live.run(facts).await, "1@example.org|5001");
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_rows_that_cannot_be_put_back_safely_are_refused() {
    let site = Site::new().await;
    site.live.run("CREATE TABLE teams (id int PRIMARY KEY, code text UNIQUE, parent text REFERENCES teams (code)); INSERT INTO teams VALUES (1, 'a')").await;
    for (script, since, words) in [
        ("UPDATE visits SET day = NULL WHERE page = ''", "", "has no primary key and is not empty"),
        ("DELETE FROM comments WHERE post = 3", "DELETE FROM posts WHERE id = 3", "comments_post_fkey"),
        ("UPDATE teams SET code = 'b'", "INSERT INTO teams VALUES (2, 'c', 'b')", "teams_parent_fkey"),
        ("UPDATE comments SET id = -id", "", "may have changed keys"),
        ("UPDATE events SET year = 2026", "", "to another partition"),
        ("DELETE FROM comments", "ALTER TABLE comments ALTER body TYPE varchar(3)", "no longer has the column body"),
        ("DROP TABLE notes", "DROP TABLE docs CASCADE", "the policy of_visible_docs"),
        ("DROP TABLE memberships", "DELETE FROM users WHERE id = 2", "deleted since, such as (id)=(2)."),
        ("DROP TABLE ledger", "CREATE PUBLICATION everything FOR ALL TABLES", "the publication everything"),
    ] {
        let scene = site.stage(script).await;
        site.live.run(since).await;
        expect_refusal(&site, &scene, words).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn what_does_not_come_back_is_named() {
    let site = Site::new().await;
    let more = r#"CREATE UNLOGGED TABLE crm.cache (); ALTER TABLE posts ADD status crm."Status"; CREATE INDEX by_status ON posts (status);
        CREATE TABLE leads (id int REFERENCES crm."User")"#;
    site.live.run(more).await;
    let scene = site.stage("DROP SCHEMA crm CASCADE").await;
    site.live.run("CREATE SCHEMA crm; DROP TABLE leads; DROP POLICY everybody ON notes").await;
    let (undo, outcome) = scene.undo().await.unwrap();
    assert!(
        undo.notes.concat().ends_with("back: table public.leads, policy everybody on public.notes."),
        "{:?}",
        undo.notes
    );
    let notes = outcome.left.join("\n");
    for words in [
        "crm.cache don't come back, because it is unlogged",
        "The schema crm was created again",
        "The table public.posts stays as it is",
        "stay missing: index public.by_status, column public.posts.status.",
    ] {
        assert!(notes.contains(words), "{words}: {notes}");
    }
    assert_eq!(site.live.run(r#"SELECT count(*), to_regclass('leads') IS NULL FROM crm."User""#).await, "2|t");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn tables_come_back_into_a_new_schema_public_that_their_owners_may_not_use() {
    let site = Site::new().await;
    let scene = site.stage("DROP SCHEMA public CASCADE; CREATE SCHEMA public").await;
    let notes = scene.undo().await.unwrap().1.left.concat();
    assert!(
        notes.ends_with("pg_database_owner, and had these grants: GRANT USAGE ON SCHEMA public TO PUBLIC;"),
        "{notes}"
    );
    assert_eq!(
        site.live.run("SELECT count(*), has_schema_privilege('app', 'public', 'USAGE, CREATE') FROM users").await,
        "599|f"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_a_burst_is_undone_in_place_unless_it_is_cut_off_or_waits_too_long() {
    let site = Site::new().await;
    let before = site.live.dump();
    let scene = site
        .stage("ALTER TABLE posts DROP CONSTRAINT posts_pkey CASCADE; DROP TABLE posts; DROP SCHEMA crm CASCADE")
        .await;
    let damaged = site.live.dump();
    site.live.run("BEGIN; LOCK users IN ROW EXCLUSIVE MODE; PREPARE TRANSACTION 'writer'").await;
    let waiting = format!("{SESSIONS} AND wait_event_type = 'Lock'");
    tokio::select! {
        ended = scene.undo() => panic!("the undo did not wait: {:?}", ended.err()),
        () = site.live.await_answer(&waiting, "1") => {}
    }
    site.live.await_answer(SESSIONS, "0").await;
    let error = scene.undo().await.err().unwrap().to_string();
    assert!(error.contains("lock timeout"), "{error}");
    site.live.dump().assert_same(&damaged, "undos that did not end");

    site.live.run("COMMIT PREPARED 'writer'").await;
    scene.undo().await.unwrap();
    site.live.dump().assert_same(&before, "the burst");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_undo_of_a_database_that_fails_leaves_no_database() {
    let site = Site::new().await;
    let scene = site.stage("\\connect postgres\nDROP DATABASE shop; DROP ROLE clerk").await;
    let error = scene.undo().await.err().unwrap().to_string();
    assert!(error.contains("The role clerk no longer exists"), "{error}");
    site.live
        .await_answer("SELECT string_agg(datname, ' ') FROM pg_database WHERE NOT datistemplate", "postgres")
        .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_hundreds_of_tables_fit_into_one_transaction() {
    let site = Site::new().await;
    let create = "SET ROLE app; SELECT format('CREATE TABLE crm.t%s (id serial PRIMARY KEY, note text, owner int REFERENCES users)', n)
        FROM generate_series(1, 300) n \\gexec";
    site.live.run(create).await;
    let before = site.live.dump();
    let scene = site.stage("DROP SCHEMA crm CASCADE").await;
    scene.undo().await.unwrap();
    site.live.dump().assert_same(&before, "300 tables");
}

/// The rows are larger than the limit, and it is for the runner and this process together, which also searches the WAL.
#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "slow"]
async fn slow_a_million_rows_are_undone_within_128_mib() {
    let site = Site::new().await;
    let fill = "SET ROLE app; CREATE TABLE big AS SELECT n AS id, 1 AS owner, repeat(md5(n::text), 5) AS note FROM generate_series(1, 1000000) n;
        ALTER TABLE big ADD PRIMARY KEY (id), ADD FOREIGN KEY (owner) REFERENCES users";
    site.live.run(fill).await;
    let scene = site.stage("DELETE FROM big; VACUUM big").await;
    let began = std::time::Instant::now();
    scene.undo().await.unwrap();
    let (took, of_runner) = (began.elapsed(), site.live.sockets.join("runner-status"));
    let read_peak = |path: &std::path::Path| -> Option<u64> {
        std::fs::read_to_string(path).ok()?.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()
    };
    pgherd_test_kit::wait_until("the runner has ended", async || read_peak(&of_runner).is_some()).await;
    let peak_kib = read_peak(&of_runner).unwrap() + read_peak("/proc/self/status".as_ref()).unwrap();
    println!("The undo took {took:?}, and the two processes had at most {peak_kib} KiB.");
    assert!(peak_kib <= 128 << 10, "{peak_kib} KiB");
    assert_eq!(site.live.run("SELECT count(*) FROM big WHERE note = repeat(md5(id::text), 5)").await, "1000000");
}
