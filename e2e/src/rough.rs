//! The rough workload: what real applications leave open, and what makes PostgreSQL's start, stop or promotion unusual. Each session does
//! its work once and then waits, or reads one small table, so the workload takes almost no processor time.

use std::process::Stdio;

use futures::future::try_join_all;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
    time::timeout,
};

use crate::{
    Result,
    cluster::{Cluster, TIMEOUT},
    postgres::quick_psql,
    wait::{Polled, until},
};

const SCHEMA: &str = "DROP SCHEMA IF EXISTS rough CASCADE; CREATE SCHEMA rough; \
    CREATE TABLE rough.uncommitted (id int); CREATE TABLE rough.prepared (id int); \
    CREATE TABLE rough.altered AS SELECT 1 AS id; CREATE TABLE rough.shared AS SELECT 1 AS id; \
    CREATE TABLE rough.batches (id int PRIMARY KEY); INSERT INTO rough.batches SELECT generate_series(0, 1999); \
    CREATE TABLE rough.dropped_0 (); CREATE TABLE rough.dropped_1 (); \
    CREATE UNLOGGED TABLE rough.unlogged (id serial PRIMARY KEY); INSERT INTO rough.unlogged DEFAULT VALUES";

/// A replica that restarts is not ready while the savepoints are open. Some faults wait for that replica, so the transactions end by themselves.
const SETTINGS: &str = "SET application_name = rough; SET idle_in_transaction_session_timeout = '2min';";

/// Each of these sessions stays open on the primary.
const ON_PRIMARY: [&str; 2] = [
    // Hundreds of savepoints, and a row that two subtransactions lock, which makes a multixact.
    "BEGIN; SELECT FROM rough.shared FOR SHARE; SAVEPOINT again; SELECT FROM rough.shared FOR UPDATE; \
     DO $$ BEGIN FOR i IN 1..300 LOOP \
        BEGIN INSERT INTO rough.uncommitted VALUES (i); EXCEPTION WHEN unique_violation THEN NULL; END; END LOOP; END $$;",
    // The state of a session, a base backup that has begun, and uncommitted DDL.
    "CREATE TEMPORARY TABLE scratch AS SELECT generate_series(1, 1000); LISTEN news; SELECT FROM pg_advisory_lock(1); \
     DECLARE held CURSOR WITH HOLD FOR TABLE scratch; SELECT FROM pg_backup_start('rough', true); \
     BEGIN; TRUNCATE rough.altered; ALTER TABLE rough.altered ADD more text; CREATE UNLOGGED TABLE rough.created (id int PRIMARY KEY);",
];

/// The rows of a `COPY` whose client never sends the end.
const COPIED_ROWS: usize = 100_000;

const PREPARE: &str = "BEGIN; LOCK rough.prepared; INSERT INTO rough.prepared VALUES (1); PREPARE TRANSACTION 'rough'";

/// The snapshot of this report conflicts with the replay as soon as the primary removes old rows.
const REPORT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM rough.shared;";

/// Two batches delete rows before a checkpoint, and commit after so many seconds, which is during most faults.
const BATCH_SECONDS: [u32; 2] = [3, 10];

/// This reader stores in the replica's pages that a batch has committed. A rewind must not keep that if the commit is discarded.
const READER: &str = "SELECT count(*) FROM rough.batches \\watch 0.5\n";

const END_SESSIONS: &str =
    "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name = 'rough'";

/// The numbers of uncommitted rows, of uncommitted tables, of rows whose deletion was not committed, and of prepared rows.
const OUTCOME: &str = "INSERT INTO rough.unlogged DEFAULT VALUES; SELECT (SELECT count(*) FROM rough.uncommitted), \
    num_nonnulls(to_regclass('rough.created')), (SELECT count(*) FROM rough.altered), (SELECT count(*) FROM rough.prepared)";

/// A workload whose sessions and transactions have ended.
pub struct EndedWorkload {
    has_prepared: bool,
}

/// The open sessions of the workload.
pub struct RoughWorkload {
    sessions: Vec<Child>,
    has_prepared: bool,
}

impl RoughWorkload {
    /// Opens the sessions. Afterwards each instance has a checkpoint that lies within their transactions, and the replicas' restartpoints lag.
    /// `has_prepared` adds a prepared transaction, which needs `max_prepared_transactions`.
    ///
    /// # Errors
    /// A statement failed, or a replica did not replay it in time.
    pub async fn start(namespace: &str, primary: &str, replicas: &[String], has_prepared: bool) -> Result<Self> {
        quick_psql(namespace, primary, "app", SCHEMA).await?;
        if has_prepared {
            quick_psql(namespace, primary, "app", PREPARE).await?;
        }
        let copy = format!("COPY rough.uncommitted FROM STDIN;\n{}", "1\n".repeat(COPIED_ROWS));
        let all = ON_PRIMARY.map(|statements| (statements, "")).into_iter().chain([("BEGIN;", copy.as_str())]);
        let mut sessions =
            try_join_all(all.map(|(statements, unfinished)| open_session(namespace, primary, statements, unfinished)))
                .await?;
        wait_true(namespace, primary, "SELECT bool_or(tuples_processed > 0) FROM pg_stat_progress_copy").await?;
        quick_psql(namespace, primary, "app", "CHECKPOINT").await?;
        let flushed = quick_psql(namespace, primary, "app", "SELECT pg_current_wal_flush_lsn()").await?;
        let has_replayed = format!("SELECT pg_last_wal_replay_lsn() >= '{flushed}'");
        try_join_all(replicas.iter().map(|replica| async {
            wait_true(namespace, replica, &has_replayed).await?;
            quick_psql(namespace, replica, "app", "CHECKPOINT").await
        }))
        .await?;
        if let Some(replica) = replicas.first() {
            sessions.push(open_session(namespace, replica, REPORT, "SELECT pg_sleep(120);\n").await?);
        }
        sessions
            .extend(try_join_all(replicas.iter().map(|replica| open_session(namespace, replica, "", READER))).await?);
        sessions
            .extend(try_join_all((0..BATCH_SECONDS.len()).map(|batch| open_batch(namespace, primary, batch))).await?);
        Ok(Self { sessions, has_prepared })
    }

    /// Ends the workload, and checks what it has left.
    ///
    /// # Errors
    /// Those of [`Self::end`] and [`EndedWorkload::check`].
    pub async fn finish(self, cluster: &Cluster) -> Result<()> {
        self.end(cluster).await?.check(cluster).await
    }

    /// Ends the sessions, and commits the prepared transaction. It reads no table, so the replicas can be read first.
    ///
    /// # Errors
    /// The prepared transaction is gone, or the cluster did not become ready.
    pub async fn end(self, cluster: &Cluster) -> Result<EndedWorkload> {
        let namespace = &cluster.namespace;
        drop(self.sessions);
        until("the rough sessions on the primary to end", TIMEOUT, async || {
            // The position can only be read on a primary. The checkpoint tells replicas that have restarted that the transactions are over.
            let statements = format!("{END_SESSIONS}; SELECT pg_current_wal_lsn(); CHECKPOINT");
            quick_psql(namespace, &cluster.primary().await?, "app", &statements).await.map(Polled::Done)
        })
        .await?;
        for member in cluster.wait_ready(cluster.object().await?.spec.instances).await?.members {
            quick_psql(namespace, &member.pod, "app", END_SESSIONS).await?;
        }
        if self.has_prepared {
            quick_psql(namespace, &cluster.primary().await?, "app", "COMMIT PREPARED 'rough'").await?;
        }
        Ok(EndedWorkload { has_prepared: self.has_prepared })
    }
}

impl EndedWorkload {
    /// Nothing that the sessions left uncommitted may be there, and the prepared transaction must have survived.
    ///
    /// # Errors
    /// The data is not so.
    pub async fn check(self, cluster: &Cluster) -> Result<()> {
        let found = quick_psql(&cluster.namespace, &cluster.primary().await?, "app", OUTCOME).await?;
        let expected = format!("0|0|1|{}", u8::from(self.has_prepared));
        if found != expected {
            return Err(format!("the rough workload has left {found} instead of {expected}: {OUTCOME}").into());
        }
        Ok(())
    }
}

/// The commit also drops a table. A replica stores no hint about a commit until something like that makes it flush its position.
async fn open_batch(namespace: &str, primary: &str, batch: usize) -> Result<Child> {
    let begin = format!("BEGIN; DELETE FROM rough.batches WHERE id / 1000 = {batch}; CHECKPOINT;");
    let commit = format!("SELECT pg_sleep({}); DROP TABLE rough.dropped_{batch}; COMMIT;\n", BATCH_SECONDS[batch]);
    open_session(namespace, primary, &begin, &commit).await
}

/// Waits until `statements` have run, and then sends `unfinished`. The session stays open because psql waits for more input.
async fn open_session(namespace: &str, pod: &str, statements: &str, unfinished: &str) -> Result<Child> {
    let mut session = Command::new("kubectl")
        .args(["-n", namespace, "exec", "-i", pod, "-c", "postgres", "--"])
        .args(["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "app"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let (input, output) = session.stdin.as_mut().zip(session.stdout.as_mut()).ok_or("kubectl has no pipes")?;
    input.write_all(format!("{SETTINGS} {statements}\n\\echo done\n").as_bytes()).await?;
    let (mut output, mut printed) = (BufReader::new(output), String::new());
    while !printed.ends_with("done\n") {
        if timeout(TIMEOUT, output.read_line(&mut printed)).await?? == 0 {
            let error = String::from_utf8(session.wait_with_output().await?.stderr)?;
            return Err(format!("a session on {pod} has ended during {statements}: {error}").into());
        }
    }
    input.write_all(unfinished.as_bytes()).await?;
    Ok(session)
}

async fn wait_true(namespace: &str, pod: &str, question: &str) -> Result<()> {
    until(&format!("{question} on {pod}"), TIMEOUT, async || {
        let answer = quick_psql(namespace, pod, "app", question).await?;
        Ok(if answer == "t" { Polled::Done(()) } else { Polled::NotYet(answer) })
    })
    .await
}
