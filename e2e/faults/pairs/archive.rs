//! The archive of a seed: how it is lost, and that in the end WAL is archived and the window in the status restores.

use pgherd_crds::v1alpha1::postgres_cluster::RestorableStatus;
use pgherd_e2e::{
    Result,
    cluster::TIMEOUT,
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::json;

use super::{
    draw::{Loss, Step},
    trial::{NAME, Trial, create},
};
use crate::{object_store::take_backup, scene::claim};

const ROWS: &str = "SELECT count(*), sum(id) FROM ledger";

impl Trial {
    pub(super) async fn lose_archive(&self, loss: Loss) -> Result<()> {
        match loss {
            Loss::OtherPrefix => {
                self.cluster.patch(json!({"spec": {"backup": {"objectStore": {"prefix": self.last_prefix()}}}})).await
            }
            Loss::Emptied => store::forget(&format!("{}/", self.cluster.namespace)).await,
        }
    }

    fn last_prefix(&self) -> String {
        format!("{}{}", self.cluster.namespace, if self.draw.loss == Some(Loss::OtherPrefix) { "/other" } else { "" })
    }

    /// The writer must be paused. Returns what was restored; nothing without a store.
    pub(super) async fn check_archive(&self) -> Result<Option<String>> {
        if self.cluster.object().await?.spec.backup.is_none() {
            return Ok(None);
        }
        if let Some(loss) = self.draw.loss.filter(|loss| !self.draw.has(Step::Lose(*loss))) {
            self.note(&format!("== {loss:?}"));
            self.lose_archive(loss).await?;
        }
        // pgherd would make one only after its next look at the store, in up to ten minutes.
        if self.draw.loss == Some(Loss::Emptied) {
            take_backup(&self.cluster, "after-the-loss").await?;
        }
        let first = self.wait_window(jiff::Timestamp::MIN).await?;
        let (namespace, primary) = (&self.cluster.namespace, self.cluster.primary().await?);
        let sql = async |sql| psql(namespace, &primary, "postgres", sql).await;
        sql("CREATE TABLE mark ()").await?;
        let marked = sql("SELECT to_json(clock_timestamp()) #>> '{}'").await?.parse()?;
        sql("INSERT INTO mark DEFAULT VALUES").await?;
        sql("SELECT pg_switch_wal()").await?;
        let last = self.wait_window(marked).await?;
        let is_latest = self.draw.restores_latest;
        let time =
            if is_latest { last.latest_time } else { first.earliest_time }.ok_or("the window has no such end")?;

        let copy = self.restore_copy(&time).await?;
        let has_mark = psql(namespace, &copy, "postgres", "SELECT to_regclass('mark') IS NOT NULL").await? == "t";
        claim(has_mark == is_latest, || format!("restored to {time}, the table of {marked} is there: {has_mark}"))?;
        if is_latest {
            let (found, wanted) =
                (psql(namespace, &copy, "app", ROWS).await?, psql(namespace, &primary, "app", ROWS).await?);
            claim(found == wanted, || format!("restored to {time}, the ledger has {found} instead of {wanted}"))?;
        }
        Ok(Some(format!("{}Time restores", if is_latest { "latest" } else { "earliest" })))
    }

    /// Waits for a window of the present place that reaches this time.
    async fn wait_window(&self, reaches: jiff::Timestamp) -> Result<RestorableStatus> {
        // A backup that the fault spoiled is followed by a pause.
        until("the archive to work", TIMEOUT * 2, async || {
            let status = self.cluster.status().await?;
            for type_ in ["Archiving", "BackupHealthy"] {
                let found = status.conditions.iter().find(|condition| condition.type_ == type_);
                claim(found.is_some_and(|condition| condition.status == "True"), || format!("{type_}: {found:?}"))?;
            }
            let (window, system) = status.backup.zip(status.system_id).ok_or("there is no window")?;
            let id = window.earliest_backup.as_ref().ok_or("the window has no backup")?;
            let end: jiff::Timestamp = window.latest_time.as_ref().ok_or("the window has no end")?.parse()?;
            let folder = format!("{}/{NAME}/{system}/base/{id}/", self.last_prefix());
            let fits = end >= reaches && !store::keys(&folder).await?.is_empty();
            Ok(if fits { Polled::Done(window) } else { Polled::NotYet(format!("{window:?}")) })
        })
        .await
    }

    /// Returns the pod of a new cluster with the data of this time.
    async fn restore_copy(&self, time: &str) -> Result<String> {
        let object = serde_json::to_value(self.cluster.object().await?)?;
        let from = json!({"cluster": NAME, "systemId": object["status"]["systemId"], "objectStore": object["spec"]["backup"]["objectStore"]});
        let spec = json!({"version": object["spec"]["version"], "instances": 1, "storage": {"size": "1Gi"},
            "bootstrap": {"recovery": {"from": from, "target": {"time": time}}}});
        let copy = create(&self.cluster.client, &self.cluster.namespace, "copy", &spec).await?;
        copy.wait_ready(1).await?;
        copy.primary().await
    }
}
