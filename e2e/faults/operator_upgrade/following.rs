//! A migration that the earlier operator has begun keeps following, and can perform the cutover with each mix of the two versions.

use kube::Client;
use pgherd_e2e::{Result, cluster::Cluster, kubectl::apply, migration::WritesGo, postgres::major, writer::WriterPod};
use serde_json::json;

use super::{check_rows, restart};
use crate::object_store::single;

pub(super) const NAMESPACE: &str = "upgrade-following";
const LOGICAL: &str = "  postgresql: {parameters: {wal_level: logical}}\n";

pub(super) struct Following {
    old: Cluster,
    new: Cluster,
    writer: WriterPod,
}

impl Following {
    pub(super) async fn prepare(client: &Client) -> Result<Self> {
        let [old, new] = ["old", "new"].map(|name| Cluster::new(client, NAMESPACE, name));
        apply(NAMESPACE, &single("old", LOGICAL).replace(&format!("version: {}", major()), "version: 15")).await?;
        old.wait_ready(1).await?;
        let writer = WriterPod::start_slow(client, NAMESPACE, "old").await?;
        let migration = "  migration: {from: {clusterRef: {name: old}}}\n";
        apply(NAMESPACE, &single("new", &format!("{LOGICAL}{migration}"))).await?;
        new.wait_migration("Following").await?;
        Ok(Self { old, new, writer })
    }

    /// After the operator was replaced, both clusters get its version, one after the other.
    pub(super) async fn check(&self) -> Result<()> {
        self.move_there_and_back("with the other version's agents").await?;
        restart(&self.new).await?;
        self.move_there_and_back("between agents of two versions").await?;
        restart(&self.old).await?;
        self.move_there_and_back("with this operator's agents").await
    }

    /// The new cluster takes the writes for good, and nothing of the migration stays behind.
    pub(super) async fn finish(&self) -> Result<()> {
        self.cut_over(WritesGo::Here, "last move").await?;
        self.new.patch(json!({"spec": {"migration": null}})).await?;
        self.new.wait_migration("Completed").await?;
        check_rows(&self.writer, "end of the migration").await?;
        self.old.check_no_migration_leftovers().await?;
        self.new.check_no_migration_leftovers().await
    }

    async fn move_there_and_back(&self, how: &str) -> Result<()> {
        self.new.wait_migration("Following").await?;
        self.cut_over(WritesGo::Here, &format!("move {how}")).await?;
        self.cut_over(WritesGo::Source, &format!("move back {how}")).await
    }

    /// The writer's Service leads to the side that takes the writes, so its rows are looked up there.
    async fn cut_over(&self, writes: WritesGo, what: &str) -> Result<()> {
        self.writer.reset_gap().await?;
        self.new.cut_over(writes).await?;
        check_rows(&self.writer, what).await
    }
}
