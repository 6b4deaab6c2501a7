//! What real applications and real machines do to an instance: long transactions, readers on replicas, and power cuts.

use std::time::Duration;

use pgherd_agent::postgres::{process::StopMode, sql::Session};
use pgherd_test_kit::rows::{ADD_UP, DATABASES, Rows, SUMS};

use super::{
    Instance,
    takeover::{TIMEOUT, session, streams, wait_for, wait_write, written},
};

/// Writes in 100 subtransactions. A standby that starts from a checkpoint after this admits no session until the transaction ends.
pub const SAVEPOINTS: &str = "CREATE TABLE public.batch (id int); DO $$ BEGIN FOR i IN 1..100 LOOP \
    BEGIN INSERT INTO public.batch VALUES (i); EXCEPTION WHEN others THEN NULL; END; END LOOP; END $$";

/// Runs the statements in a transaction that stays open for as long as the returned session. All instances then have a checkpoint within it.
pub async fn begin_batch(primary: &Instance, replicas: &[&Instance], statements: &str) -> Session {
    let batch = session(primary, "app").await;
    batch.execute(&format!("BEGIN; {statements}")).await.unwrap();
    wait_write(primary, "CHECKPOINT").await;
    let end = written(primary).await;
    for replica in replicas {
        wait_for(replica, "past the checkpoint", |status| status.replayed_lsn >= end).await;
        wait_write(replica, "CHECKPOINT").await;
    }
    batch
}

/// Makes the replicas of this primary flush their position. Until then they store no hint that a transaction has committed.
pub async fn allow_hints(primary: &Session) {
    primary.execute("CREATE TABLE public.dropped (); DROP TABLE public.dropped").await.unwrap();
}

/// Waits until the replica streams on the primary's timeline, and has replayed all that the primary has written.
pub async fn wait_replayed(replica: &Instance, primary: &Instance) {
    let end = written(primary).await;
    wait_for(replica, "caught up", |status| {
        let is_on_history = status.history.is_some() && status.history == primary.agent.board.status().history;
        streams(status) && is_on_history && status.replayed_lsn >= end
    })
    .await;
}

/// Call this before anything else reads the primary's tables, because such a read can repair a replica.
pub async fn assert_same_rows(replicas: &[&Instance], primary: &Instance) {
    let mut found = Vec::new();
    for replica in replicas {
        wait_replayed(replica, primary).await;
        found.push((replica.agent.board.status(), replica.read_rows().await));
    }
    let expected = primary.read_rows().await;
    for (status, rows) in found {
        if let Some(difference) = rows.compare(&expected) {
            panic!("{} differs from its primary: {difference}; its source is {:?}", status.pod, status.source);
        }
    }
}

impl Instance {
    /// Reads every table of every database.
    pub async fn read_rows(&self) -> Rows {
        let (layout, mut rows) = (&self.agent.layout, Rows::default());
        for database in session(self, "postgres").await.query(DATABASES, &[]).await.unwrap() {
            let open =
                Session::connect(&layout.socket_dir, layout.postgres_port, database.get(0), TIMEOUT).await.unwrap();
            open.execute(ADD_UP).await.unwrap();
            rows.add(database.get(0), open.query(SUMS, &[]).await.unwrap()[0].get(0), &[]);
        }
        rows
    }

    /// Ends the agent and PostgreSQL so that neither writes anything more.
    pub async fn lose_power(self) {
        self.task.abort();
        assert!(self.task.await.unwrap_err().is_cancelled());
        self.agent.server.postgres.kill();
        self.agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
    }

    /// The number of rows in the table `public.rows`.
    pub async fn count_rows(&self) -> i64 {
        session(self, "app").await.query("SELECT count(*) FROM public.rows", &[]).await.unwrap()[0].get(0)
    }
}
