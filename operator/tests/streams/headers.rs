//! Compares the numbers and layouts that pgherd relies on with the C headers of one version of PostgreSQL. `e2e/with/version.sh` names
//! those headers.

use std::{env, fs, process::Command};

use pgherd_backup::headers::{EXPRESSIONS, PageFlags, STATISTICS, page::PAGE_BYTES};
use pgherd_core::postgres::{content, page::checksum, version::VersionLayout};

use crate::postgres::run;

/// The readers take these fields one after the other, or find them at the beginning of their structure.
const SEQUENCES: &[&str] = &[
    "offsetof(XLogPageHeaderData, xlp_magic) == 0 && sizeof(((XLogPageHeader) 0)->xlp_magic) == 2",
    "offsetof(XLogRecord, xl_tot_len) == 0 && offsetof(XLogRecord, xl_xid) == 4",
    "offsetof(XLogRecordBlockHeader, fork_flags) == 1 && offsetof(XLogRecordBlockHeader, data_length) == 2",
    "SizeOfXLogRecordBlockHeader == 4 && sizeof(BlockNumber) == 4 && MAIN_FORKNUM == 0",
    "offsetof(XLogRecordBlockImageHeader, hole_offset) == 2 && offsetof(XLogRecordBlockImageHeader, bimg_info) == 4",
    "SizeOfXLogRecordBlockImageHeader == 5 && SizeOfXLogRecordBlockCompressHeader == 2",
    "SizeOfXLogRecordDataHeaderShort == 2 && SizeOfXLogRecordDataHeaderLong == 5 && sizeof(TransactionId) == 4",
    "offsetof(RelFileLocator, dbOid) == 4 && offsetof(RelFileLocator, relNumber) == 8",
    "offsetof(xl_xact_commit, xact_time) == 0 && MinSizeOfXactCommit == 8 && sizeof(xl_xact_xinfo) == 4",
    "offsetof(xl_xact_abort, xact_time) == 0 && MinSizeOfXactAbort == 8",
    "MinSizeOfXactSubxacts == 4 && MinSizeOfXactStatsItems == 4 && MinSizeOfXactInvals == 4",
    "offsetof(xl_xact_stats_item, dboid) == 4 && offsetof(xl_xact_stats_item, objid_lo) == 8",
    "offsetof(xl_restore_point, rp_time) == 0 && offsetof(xl_end_of_recovery, end_time) == 0",
    "offsetof(CheckPoint, redo) == 0 && offsetof(xl_running_xacts, xcnt) == 0 && offsetof(xl_logical_message, dbId) == 0",
    "offsetof(xl_smgr_truncate, blkno) == 0 && BETWEEN(xl_smgr_truncate, blkno, flags) == sizeof(RelFileLocator)",
    "offsetof(xl_heap_insert, offnum) == 0 && offsetof(xl_heap_inplace, offnum) == 0",
    "BETWEEN(xl_heap_multi_insert, ntuples, offsets) == 0 && SizeOfHeapHeader == 5",
    "offsetof(PageHeaderData, pd_checksum) == 8 && offsetof(PageHeaderData, pd_upper) == 14",
    "offsetof(PageHeaderData, pd_lsn) == 0 && offsetof(PageHeaderData, pd_special) == 16",
    "pack_item(0x7FFF, 0, 0) == 0x7FFF && pack_item(0, 3, 0) == 3 << 15 && pack_item(0, 0, 1) == 1 << 17",
    "offsetof(HeapTupleHeaderData, t_infomask) == 20 && offsetof(HeapTupleHeaderData, t_hoff) == 22",
    "offsetof(FormData_pg_class, relname) == 4 && offsetof(FormData_pg_namespace, nspname) == 4",
    "offsetof(FormData_pg_database, datname) == 4 && offsetof(FormData_pg_attribute, attname) == 4",
    "BETWEEN(FormData_pg_class, relpersistence, relkind) == 0",
    "offsetof(FormData_pg_class, relrewrite) == offsetof(FormData_pg_class, relreplident) + 2",
    "offsetof(FormData_pg_class, relispartition) == offsetof(FormData_pg_class, relreplident) + 1",
    "Natts_pg_class >= 33 && Natts_pg_database >= 15 && Natts_pg_attribute >= 20 && Natts_pg_attribute < 30",
    "offsetof(ControlFileData, system_identifier) == 0 && offsetof(ControlFileData, pg_control_version) == 8",
    "offsetof(ControlFileData, floatFormat) % 8 == 0 && FLOATFORMAT_VALUE == 1234567.0",
    "offsetof(ControlFileData, crc) >= 128 && offsetof(ControlFileData, crc) % 4 == 0",
];

const OF_STATISTICS: [&str; 8] = [
    "StatisticRelationId",
    "StatisticRelidAttnumInhIndexId",
    "pg_statistic_toast",
    "pg_statistic_toast_index",
    "StatisticExtDataRelationId",
    "pg_statistic_ext_data_toast",
    "pg_statistic_ext_data_toast_index",
    "StatisticExtDataStxoidInhIndexId",
];

/// Compiles and runs a program that prints the values of these C expressions.
fn evaluate<'a>(expressions: impl IntoIterator<Item = &'a str>) -> Vec<i128> {
    let headers = env::var("PGHERD_PG_HEADERS").expect("run this test with e2e/with/version.sh");
    let dir = tempfile::tempdir().unwrap();
    let lines: Vec<_> = expressions.into_iter().map(|expression| format!("SHOW({expression})")).collect();
    fs::write(dir.path().join("expressions.inc"), lines.join("\n")).unwrap();
    fs::write(dir.path().join("headers.c"), include_str!("headers.c")).unwrap();
    // The optimiser drops the headers' inline functions, which would need the server's symbols.
    run(Command::new("cc").args(["-O1", "-I", &headers, "-o", "show", "headers.c"]).current_dir(&dir));
    let output = String::from_utf8(run(&mut Command::new(dir.path().join("show"))).stdout).unwrap();
    let values: Vec<_> = output.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(values.len(), lines.len());
    values
}

fn list_of_version(layout: &VersionLayout, flags: PageFlags) -> Vec<(&'static str, i128)> {
    let sizes = [
        ("XLOG_BLCKSZ", PAGE_BYTES),
        ("sizeof(CheckPoint)", layout.checkpoint.bytes),
        ("offsetof(CheckPoint, ThisTimeLineID)", layout.checkpoint.timeline_at),
        ("offsetof(CheckPoint, nextXid)", layout.checkpoint.next_transaction_at),
        ("offsetof(CheckPoint, time)", layout.checkpoint.time_at),
        (
            "offsetof(ControlFileData, xlog_seg_size) - offsetof(ControlFileData, floatFormat)",
            layout.segment_size_after,
        ),
        ("sizeof(xl_xact_stats_item)", layout.dropped_statistics_bytes),
        ("offsetof(FormData_pg_class, relpersistence)", layout.relation_persistence_at),
    ];
    let pattern: Vec<u8> = (0..251).cycle().take(PAGE_BYTES).collect();
    let others = [
        ("XLOG_BLCKSZ", content::PAGE_BYTES.into()),
        ("XLP_FIRST_IS_OVERWRITE_CONTRECORD", flags.overwrites_record.into()),
        ("XLP_ALL_FLAGS", flags.all.into()),
        ("checksum_of_pattern(7)", checksum(&pattern, 7).into()),
    ];
    sizes.map(|(expression, bytes)| (expression, i128::try_from(bytes).unwrap())).into_iter().chain(others).collect()
}

#[test]
#[ignore = "needs PostgreSQL's headers"]
fn on_request_every_number_and_layout_is_that_of_the_headers() {
    let [major, magic, control_version] =
        evaluate(["PG_VERSION_NUM / 10000", "XLOG_PAGE_MAGIC", "PG_CONTROL_VERSION"]).try_into().unwrap();
    let layout = VersionLayout::of(major.try_into().unwrap()).unwrap();
    let control = [&[0; 8][..], &control_version.to_le_bytes()].concat();
    assert_eq!(VersionLayout::of_control(&control), Some(layout), "PG_CONTROL_VERSION is {control_version}");

    let mut expected = list_of_version(&layout, PageFlags::of_page(&magic.to_le_bytes()));
    expected.extend(EXPRESSIONS);
    expected.extend(SEQUENCES.iter().map(|sequence| (*sequence, 1)));
    expected.extend(OF_STATISTICS.into_iter().zip(STATISTICS.map(i128::from)));
    let values = evaluate(expected.iter().map(|(expression, _)| *expression));
    let wrong: Vec<_> = expected.iter().zip(values).filter(|((_, own), value)| own != value).collect();
    assert!(wrong.is_empty(), "each expression has pgherd's value, and then that of PostgreSQL {major}: {wrong:?}");
}
