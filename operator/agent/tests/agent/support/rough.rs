//! What real applications and real machines do to an instance: long transactions, and power cuts.

use std::time::Duration;

use pgherd_agent::postgres::{process::StopMode, sql::Session};

use super::{
    Instance,
    takeover::{session, wait_for, wait_write, written},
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

impl Instance {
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
