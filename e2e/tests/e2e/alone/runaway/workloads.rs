//! The workloads by which the memory guard is judged. Each is a script for bash in an instance's container.

/// `hold` takes so many megabytes, and keeps them for so many seconds. `spin` only keeps the processor busy.
/// `fill_caches` leaves 6 MB in an idle session.
pub(super) const SETUP: &str = "CREATE EXTENSION dblink;
    CREATE PROCEDURE hold(megabytes int, seconds int) LANGUAGE plpgsql AS $$ DECLARE kept text[]; BEGIN
      FOR i IN 1..megabytes LOOP kept[i] := repeat('x', 1000000); END LOOP; COMMIT; PERFORM pg_sleep(seconds); END $$;
    CREATE PROCEDURE spin(seconds int) LANGUAGE plpgsql AS $$ BEGIN
      WHILE clock_timestamp() < now() + seconds * interval '1s' LOOP PERFORM repeat('x', 1000000); END LOOP; END $$;
    CREATE PROCEDURE fill_caches() LANGUAGE plpgsql AS $$ BEGIN
      FOR i IN 1..60 LOOP PERFORM set_config('cache.part' || i, repeat('x', 100000), false); END LOOP; END $$";

/// The best one comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkloadOutcome {
    Completes,
    FailsAlone,
    /// An innocent session has ended too.
    EndsOthers,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WorkloadHost {
    Primary,
    Replica,
}

pub(super) struct Workload {
    pub name: &'static str,
    pub place: WorkloadHost,
    pub script: String,
    /// What must come of it with the guard.
    pub guarded: WorkloadOutcome,
}

/// Runs the statements one by one, and prints no result.
fn sql(statements: &str) -> String {
    format!("psql app -qAt -v ON_ERROR_STOP=1 -o /dev/null <<'END'\n{statements}\nEND\n")
}

/// The real peak of these stays below 90% of the limit.
pub(super) fn list_fitting(limit_mib: u32) -> Vec<Workload> {
    // With these numbers, an array of the sort has just doubled, and its second half is hardly used.
    let numbers = format!("SELECT generate_series(1, {}) AS n", limit_mib * 16_600);
    let count = sql(&format!("SET work_mem = '1GB'; SELECT count(DISTINCT n) FROM ({numbers}) numbers;"));
    // An index needs twice as much for each number, and the idle instance takes a quarter of 256 MiB.
    let indexed = format!("{numbers} LIMIT {}", if limit_mib < 512 { "2124800" } else { "ALL" });
    let index = sql(&format!(
        "SET maintenance_work_mem = '1GB'; SET max_parallel_maintenance_workers = 0;
        CREATE TEMPORARY TABLE numbers AS {indexed}; CREATE INDEX ON numbers (n);"
    ));
    let kilobytes = format!("repeat('x', 1000) FROM generate_series(1, {})", (limit_mib - 96) * 170);
    let json = sql(&format!("COPY (SELECT json_agg(part) FROM (SELECT {kilobytes}) parts (part)) TO '/dev/null';"));
    let text = format!("SELECT string_agg(part, '') FROM (SELECT {kilobytes}) parts (part)");
    let converted = sql(&format!("SELECT length(convert_to(({text}), 'LATIN1'));"));
    let decoding = sql(&format!(
        "SELECT pg_create_logical_replication_slot('feed', 'test_decoding', true);
        CREATE TABLE changes AS SELECT generate_series(1, {});
        SELECT count(*) FROM pg_logical_slot_get_changes('feed', NULL, NULL);",
        limit_mib * 1_000
    ));
    // This shows whether the processor alone can bear the crowd of `list_excessive`.
    let crowd = "seq 12 | xargs -P 12 -I N psql app -qc 'CALL spin(15)'".to_owned();
    let rows = [
        ("a count of distinct numbers", WorkloadHost::Primary, count.clone()),
        ("that count on a replica", WorkloadHost::Replica, count),
        ("an index build", WorkloadHost::Primary, index),
        ("one large JSON value", WorkloadHost::Primary, json),
        ("one large text in another encoding", WorkloadHost::Primary, converted),
        ("twelve busy queries at once", WorkloadHost::Primary, crowd),
        ("logical decoding", WorkloadHost::Primary, decoding),
    ];
    rows.map(|(name, place, script)| Workload { name, place, script, guarded: WorkloadOutcome::Completes }).into()
}

/// These want more than the limit.
pub(super) fn list_excessive(limit_mib: u32) -> Vec<Workload> {
    let rows = format!("SELECT repeat('x', 1000) || generate_series(1, {}) AS line", limit_mib * 1_800);
    let sort = sql(&format!("SET work_mem = '8GB'; SELECT count(*) FROM ({rows} ORDER BY 1 OFFSET 0) sorted;"));
    let buffer = sql(&format!("SELECT length(string_agg(line, '')) FROM ({rows}) lines;"));
    let stubborn = sql("DO $$ DECLARE kept text[]; BEGIN FOR i IN 1..1600 LOOP BEGIN kept[i] := repeat('x', 1000000);
        EXCEPTION WHEN out_of_memory THEN NULL; END; END LOOP; RAISE 'the loop has ended'; END $$;");
    let decoding = format!(
        "psql app -qc \"SELECT pg_logical_emit_message(true, 'test', repeat('x', 1000000)) FROM generate_series(1, {limit_mib})\" >/dev/null"
    );
    let decoding = sql(&format!(
        "SELECT pg_create_logical_replication_slot('feed', 'test_decoding', true);\n\\! {decoding}
        SET logical_decoding_work_mem = '8GB'; SELECT count(*) FROM pg_logical_slot_get_changes('feed', NULL, NULL);"
    ));
    // Sessions of the pool may be ended. The small sorts that follow must all work.
    let pool = sql(&format!(
        r"\unset ON_ERROR_STOP
        SELECT format($$SELECT dblink_connect('c%s', 'dbname=app'), dblink_exec('c%1$s', 'CALL fill_caches()')$$, generate_series(1, {})) \gexec
        \set ON_ERROR_STOP 1
        SELECT dblink_exec('dbname=app', 'DO $$ BEGIN PERFORM generate_series(1, 50000) ORDER BY 1 DESC; END $$') FROM generate_series(1, 20);",
        limit_mib / 7
    ));
    let rows = [
        ("a huge sort", WorkloadHost::Primary, sort.clone(), WorkloadOutcome::FailsAlone),
        ("that sort on a replica", WorkloadHost::Replica, sort, WorkloadOutcome::FailsAlone),
        ("a buffer that keeps growing", WorkloadHost::Primary, buffer, WorkloadOutcome::FailsAlone),
        ("a loop that catches errors", WorkloadHost::Primary, stubborn, WorkloadOutcome::FailsAlone),
        ("a huge result in psql", WorkloadHost::Primary, sql(&format!("{rows};")), WorkloadOutcome::FailsAlone),
        ("a pool of idle sessions", WorkloadHost::Primary, pool, WorkloadOutcome::Completes),
        ("logical decoding of a huge transaction", WorkloadHost::Primary, decoding, WorkloadOutcome::FailsAlone),
    ];
    let rows = rows.map(|(name, place, script, guarded)| Workload { name, place, script, guarded });
    rows.into_iter().chain([build_crowd(limit_mib)]).collect()
}

/// Twelve queries take memory as fast as they can.
pub(super) fn build_crowd(limit_mib: u32) -> Workload {
    let script = format!("seq 12 | xargs -P 12 -I N psql app -qc 'CALL hold({}, 3)'", limit_mib / 7);
    Workload {
        name: "twelve medium queries at once",
        place: WorkloadHost::Primary,
        script,
        guarded: WorkloadOutcome::FailsAlone,
    }
}
