//! Whether a release of PostgreSQL deserves the trust that pgherd has in its incremental backups. A chain is forced, and its restore is
//! compared with that of a full backup after random changes.

use std::collections::BTreeSet;

use fastrand::Rng;
use pgherd_backup::create::{BackupKind, BackupOptions, BackupOutcome, IncrementalOptions, run_backup};
use pgherd_core::backup::chain::{FIRST_MAJOR, ParentChoice, name_consent, warn_of_increment};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    postgres::{Postgres, major_version},
    recoveries::{MARKS, Site, mark},
};

const SEED: u64 = 1;
const TABLES: u32 = 24;
const ROWS: u32 = 20_000;
const INCREMENTAL_BACKUPS: usize = 2;

async fn back_up(site: &Site, server: &Postgres, is_forced: bool) -> BackupOutcome {
    let mut options = BackupOptions::new(server.connect(), site.location.clone());
    let wanted = IncrementalOptions::new(ParentChoice::Newest, 9);
    options.incremental = Some(IncrementalOptions { trusts_any_release: is_forced, ..wanted });
    run_backup(options, watch::Sender::default(), CancellationToken::new()).await.unwrap()
}

fn render_copy(table: &str, first: u32, rows: u32) -> String {
    format!("COPY {table} (id) FROM PROGRAM 'seq {first} {}'", first + rows)
}

fn render_creation(table: &str) -> String {
    format!("CREATE TABLE {table} (id int, filler text DEFAULT repeat('x', 60)); CREATE INDEX ON {table} (id)")
}

/// VACUUM can't share a transaction, so each statement stands alone.
fn draw_change(random: &mut Rng, table: &str) -> Vec<String> {
    let (vacuum, copy) =
        (format!("VACUUM {table}"), render_copy(table, random.u32(ROWS..2 * ROWS), random.u32(1..ROWS / 4)));
    match random.u32(..12) {
        0..=2 => vec![format!("DELETE FROM {table} WHERE id > {}", random.u32(..ROWS)), vacuum],
        3 => vec![format!("DELETE FROM {table} WHERE id % {} = 0", random.u32(2..500))],
        4 => vec![format!("UPDATE {table} SET filler = 'new' WHERE id % {} = 0", random.u32(50..500))],
        5 => vec![vacuum],
        6..=8 => vec![copy],
        9 => vec![format!("TRUNCATE {table}"), copy],
        10 => vec![format!("ALTER TABLE {table} ALTER id TYPE {}", ["int", "bigint"][random.usize(..2)])],
        _ => vec![format!("DROP TABLE {table}"), render_creation(table), copy],
    }
}

/// What each table holds, read from its heap, and by its index and its visibility map.
fn read_tables(server: &Postgres, tables: &[String]) -> BTreeSet<String> {
    let read = |table: &String| {
        let heap = server.sql(&format!("SELECT count(*), sum(hashtext(t::text)) FROM {table} t"));
        let by_index = format!("SET enable_seqscan = off; SET enable_bitmapscan = off; SELECT sum(id) FROM {table}");
        format!("{table}: {heap} {:?}", server.sql(&by_index).lines().last())
    };
    tables.iter().map(read).collect()
}

/// A server that summarizes its WAL. None if its major version has no incremental backups.
async fn start(site: &mut Site) -> Option<Postgres> {
    let source = site.create();
    if major_version() < FIRST_MAJOR {
        site.back_up(&source).await;
        assert!(matches!(back_up(site, &source, true).await.kind, BackupKind::Full(Some(_))));
        return None;
    }
    source.sql("ALTER SYSTEM SET summarize_wal = on");
    source.sql("SELECT pg_reload_conf()");
    Some(source)
}

fn is_trusted(server: &Postgres) -> bool {
    warn_of_increment(server.sql("SHOW server_version_num").parse().unwrap()).is_none()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_differs_from_a_full_backup_on_exactly_the_releases_that_are_not_trusted() {
    let mut site = Site::new().await;
    let Some(source) = start(&mut site).await else { return };
    let (mut random, tables) = (Rng::with_seed(SEED), Vec::from_iter((0..TABLES).map(|number| format!("t{number}"))));
    for table in &tables {
        source.sql(&format!("{}; {}", render_creation(table), render_copy(table, 1, ROWS)));
    }
    source.sql("VACUUM");
    let mut last = site.back_up(&source).await;
    for _ in 0..INCREMENTAL_BACKUPS {
        for table in &tables {
            let statements = Vec::from_iter((0..random.u32(1..4)).flat_map(|_| draw_change(&mut random, table)));
            statements.iter().for_each(|statement| drop(source.sql(statement)));
        }
        let made = back_up(&site, &source, true).await;
        assert!(matches!(made.kind, BackupKind::Incremental { .. }), "{:?}", made.kind);
        last = made.record.id;
    }
    let full = site.back_up(&source).await;
    let from_full = read_tables(&site.recover("full", &full, &["--target-immediate"]).await, &tables);
    assert_eq!(from_full, read_tables(&source, &tables));

    let flags = ["--target-immediate", "--accept-loss", &name_consent(&last)];
    let from_chain = read_tables(&site.recover("chain", &last, &flags).await, &tables);
    let differences = Vec::from_iter(from_chain.symmetric_difference(&from_full));
    let release = source.sql("SHOW server_version");
    assert_eq!(differences.is_empty(), is_trusted(&source), "PostgreSQL {release}, seed {SEED}: {differences:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_consent_deleted_rows_never_come_back() {
    let mut site = Site::new().await;
    let Some(source) = start(&mut site).await else { return };
    source.sql(&format!("{}; {}", render_creation("t"), render_copy("t", 1, 60_000)));
    site.back_up(&source).await;
    source.sql("SELECT pg_create_restore_point('deploy')");
    for statement in ["DELETE FROM t WHERE id > 30000", "VACUUM t", &render_copy("t", 100_000, 3_000)] {
        source.sql(statement);
    }
    let (tables, id) = (["t".to_owned()], back_up(&site, &source, true).await.record.id);
    let expected = read_tables(&source, &tables);
    mark(&source, "b");
    source.sql("SELECT pg_create_restore_point('deploy')");
    mark(&source, "c");

    // The archive has no WAL yet, so only the chain leads to this data.
    for (name, flags) in [("plain", &[][..]), ("planned", &["--target-immediate"])] {
        let refusal = site.restore(name, &id, flags).err();
        assert_eq!(refusal.is_none(), is_trusted(&source), "{refusal:?}");
        assert!(refusal.is_none_or(|text| text.contains(&format!("--accept-loss {}", name_consent(&id)))));
    }
    site.archive(&source).await;
    for (name, target, marks) in [("end", "--target-immediate", "a"), ("point", "--target-name=deploy", "a b")] {
        let restored = site.recover(name, &id, &[target]).await;
        assert_eq!((read_tables(&restored, &tables), restored.sql(MARKS).as_str()), (expected.clone(), marks));
    }
    let unforced = back_up(&site, &source, false).await.kind;
    assert_eq!(matches!(unforced, BackupKind::Incremental { .. }), is_trusted(&source), "{unforced:?}");
}
