//! WAL that a real server has written, with crashes within records. pgherd's readers agree with `pg_waldump`, and restores pass the
//! crashes. The release check runs this on every version.

use std::{fs, os::unix::fs::FileExt};

use jiff::Timestamp;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_backup::{
    recovery_plan::prove_later_wal,
    wal::{Event, EventKind, PAGE_BYTES, RecordReader, WalEnd, WholeRecord, find_record_end, segment_name},
};
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};

use crate::{
    noted_breaks::read_backup,
    postgres::{Postgres, program},
    recoveries::{MARKS, Site, mark},
    wait_until,
};

const SEGMENT: u64 = 1 << 20;

pub(crate) fn find_next_record(server: &Postgres) -> Lsn {
    server.sql("SELECT pg_current_wal_insert_lsn()").parse().unwrap()
}

/// Kills a process of the server while a record is written only in part, because it is larger than the WAL's buffers. The server stays down.
/// Returns where that record begins.
pub(crate) async fn crash_within_a_record(server: &mut Postgres) -> Lsn {
    server.stop("fast");
    server.start("-c restart_after_crash=off -c wal_writer_delay=10s -c wal_buffers=512kB");
    let idle_writer = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'WalWriterMain'";
    wait_until("the WAL writer is idle", async || !server.sql(idle_writer).is_empty()).await;
    let writer = server.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'");
    let writer = Pid::from_raw(writer.parse().unwrap());
    kill(writer, Signal::SIGSTOP).unwrap();
    let begin = find_next_record(server);
    server.sql("SELECT pg_logical_emit_message(false, 'x', repeat('x', 1700000))");
    kill(writer, Signal::SIGKILL).unwrap();
    wait_until("the server has ended", async || !server.data.join("postmaster.pid").exists()).await;
    begin
}

/// The record begins in one segment, and the next segment has never reached the disk.
fn crash_between_segments(server: &mut Postgres) {
    server.sql("SELECT pg_switch_wal()");
    server.sql("SELECT pg_logical_emit_message(true, 'x', repeat('x', 1200000))");
    let last = segment_name(TimelineId(1), find_next_record(server), SEGMENT);
    server.stop("immediate");
    fs::remove_file(server.data.join("pg_wal").join(last)).unwrap();
}

/// What both programs tell of a record.
#[derive(Debug, PartialEq, Eq)]
struct Entry {
    begin: Lsn,
    previous: Lsn,
    bytes: usize,
    transaction: u32,
    /// The database, the file and the number of each block, and whether the record has its image.
    blocks: Vec<(u32, u32, u32, bool)>,
    commit: Option<Timestamp>,
}

/// The word behind `label`.
fn find_word<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    text.split_once(label)?.1.trim_start().split([' ', ',', ';']).next()
}

fn parse_line(line: &str) -> Option<Entry> {
    let parse_block = |text: &str| {
        let mut file = find_word(text, " rel ")?.split('/').skip(1).map(str::parse);
        Some((file.next()?.ok()?, file.next()?.ok()?, find_word(text, " blk ")?.parse().ok()?, text.contains("FPW")))
    };
    let time = line.split_once("desc: COMMIT ").and_then(|(_, rest)| rest.split_once(" UTC"));
    Some(Entry {
        begin: find_word(line, "lsn:")?.parse().ok()?,
        previous: find_word(line, "prev ")?.parse().ok()?,
        bytes: find_word(line.split_once("(rec/tot):")?.1, "/")?.parse().ok()?,
        transaction: find_word(line, "tx:")?.parse().ok()?,
        blocks: line.split("blkref #").skip(1).map(parse_block).collect::<Option<_>>()?,
        commit: time.map(|(time, _)| format!("{time}Z").parse().unwrap()),
    })
}

/// `pg_waldump` always ends with an error at the end of the WAL, so only its output counts.
fn run_waldump(server: &Postgres, from: Lsn) -> String {
    let mut command = program("pg_waldump");
    command.env("TZ", "UTC").arg("--path").arg(server.data.join("pg_wal")).args(["--start", &from.to_string()]);
    let output = command.output().unwrap();
    assert!(!output.stdout.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn read_page(server: &Postgres, at: Lsn) -> Option<[u8; PAGE_BYTES]> {
    let file = fs::File::open(server.data.join("pg_wal").join(segment_name(TimelineId(1), at, SEGMENT))).ok()?;
    let mut page = [0; PAGE_BYTES];
    file.read_exact_at(&mut page, at.0 % SEGMENT).unwrap();
    Some(page)
}

fn read_entries(server: &Postgres, from: Lsn) -> Vec<Entry> {
    let (mut reader, mut entries) = (RecordReader::keeping(usize::MAX), Vec::new());
    for begin in (from.0 / SEGMENT..).map(|number| Lsn(number * SEGMENT)) {
        let path = server.data.join("pg_wal").join(segment_name(TimelineId(1), begin, SEGMENT));
        if !path.exists() {
            break;
        }
        reader.read(&fs::read(path).unwrap(), begin, |record| {
            let whole = WholeRecord::parse(record).unwrap();
            let blocks = whole.blocks.iter().map(|it| (it.file.database, it.file.number, it.number, it.has_image()));
            entries.push(Entry {
                begin: whole.begin,
                previous: whole.header.previous,
                bytes: whole.header.bytes,
                transaction: whole.header.transaction,
                blocks: blocks.collect(),
                commit: Event::parse(record).filter(|event| event.kind == EventKind::Commit).map(|event| event.time),
            });
        });
    }
    entries.retain(|entry| entry.begin >= from);
    entries
}

/// Compares the readers with `pg_waldump` on a server that is down. Returns the end of the valid WAL, and the output of that program.
fn compare_readers(server: &Postgres, from: Lsn) -> (Lsn, String) {
    let dump = run_waldump(server, from);
    let expected: Vec<_> = dump.lines().map(|line| parse_line(line).expect(line)).collect();
    let entries = read_entries(server, from);
    assert_eq!(entries.iter().zip(&expected).find(|(own, expected)| own != expected), None);
    assert_eq!(entries.len(), expected.len());

    let mut end = WalEnd::at(from, SEGMENT);
    end.advance(|at| Ok(read_page(server, at))).unwrap();
    let last = expected.last().unwrap();
    assert!(end.lsn > last.begin, "the WAL seems to end at {}, before {last:?}", end.lsn);
    assert_eq!(end.last_commit, expected.iter().rev().find_map(|entry| entry.commit));
    (end.lsn, dump)
}

/// Where the next record begins, if one ends at `end`.
fn skip_page_header(end: Lsn) -> Lsn {
    match (end.0 % SEGMENT, end.0 % PAGE_BYTES as u64) {
        (0, _) => Lsn(end.0 + 40),
        (_, 0) => Lsn(end.0 + 24),
        _ => end,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readers_agree_with_pg_waldump_before_and_after_crashes_within_records() {
    let site = Site::new().await;
    let mut source = site.create();
    let from = find_next_record(&source);
    source.sql("CREATE TABLE rows (id int PRIMARY KEY, note text); INSERT INTO rows SELECT generate_series(1, 2000)");
    source.sql("CHECKPOINT");
    source
        .sql("SET wal_compression = pglz; UPDATE rows SET note = 'x' WHERE id % 3 = 0; DELETE FROM rows WHERE id < 99");
    source.sql("VACUUM ANALYZE rows");

    crash_within_a_record(&mut source).await;
    let (first, _) = compare_readers(&source, from);
    let flushed = Lsn(first.0.next_multiple_of(SEGMENT));
    assert_eq!(find_record_end(flushed, SEGMENT, |at| read_page(&source, at).map(Vec::from)), Some(first));
    source.start("");
    mark(&source, "b");
    crash_between_segments(&mut source);
    let (second, _) = compare_readers(&source, from);
    source.start("");
    mark(&source, "c");
    source.stop("immediate");

    let (_, dump) = compare_readers(&source, from);
    let given_up = dump.lines().filter_map(|line| find_word(line, "OVERWRITE_CONTRECORD lsn "));
    let given_up: Vec<Lsn> = given_up.map(|position| position.parse().unwrap()).collect();
    assert_eq!(given_up, [first, second].map(skip_page_header));
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_and_test_restores_pass_crashes_within_records() {
    let mut site = Site::new().await;
    let mut source = site.create();
    let backup = site.back_up(&source).await;
    let from = find_next_record(&source);
    crash_within_a_record(&mut source).await;
    source.start("");
    mark(&source, "b");
    crash_between_segments(&mut source);
    source.start("");
    let time = mark(&source, "c");
    let point = source.sql("SELECT pg_current_wal_insert_lsn(), pg_create_restore_point('after')");
    mark(&source, "d");
    site.archive(&source).await;
    assert_eq!(run_waldump(&source, from).matches("OVERWRITE_CONTRECORD").count(), 2);

    let position = point.split_once('|').unwrap().0;
    for target in [["--target-time", &time], ["--target-name", "after"], ["--target-lsn", position]] {
        assert_eq!(site.recover(&target[0][2..], "", &target).await.sql(MARKS), "a b c", "{target:?}");
    }
    assert_eq!(site.recover("latest", "", &["--target-latest"]).await.sql(MARKS), "a b c d");
    assert_eq!(prove_later_wal(&site.store, &site.location, &read_backup(&site, &backup).await).await.unwrap(), None);
}
