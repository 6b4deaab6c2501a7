//! What must hold after the last step. The servers and the volumes are asked as well, since the status may be wrong.

use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, PostgresClusterStatus, names::keys, v1alpha1::shared::Condition};
use pgherd_e2e::{
    Result,
    cluster::TIMEOUT,
    ledger::Verification,
    loss_consent::find_command,
    postgres::psql,
    replicas::compare_replicas,
    rest::wait_rest,
    wait::{Polled, until},
};
use serde_json::json;

use super::{
    draw::Change,
    steps::MAX_CONNECTIONS,
    trial::{NAME, Trial, phase_of},
};
use crate::{
    scene::claim,
    shortages::{has_other_class, observe_claims},
};

impl Trial {
    pub(super) async fn check(&self) -> Result<String> {
        let mut ends =
            until("the cluster to settle", TIMEOUT, async || self.check_settled().await.map(Polled::Done)).await?;
        self.writer.wait_progress(5).await?;
        self.writer.pause_and_settle().await?;
        compare_replicas(&self.cluster, &[]).await?;
        let found = self.writer.verify().await?;
        check_rows(&found, self.restored_at_row.get().map(|last| (self.point.row, last)))?;
        let is_restored = phase_of(&self.cluster.status().await?, Change::Restore).0 == "Completed";
        // The source of a migration keeps its rows.
        let must_drop = is_restored && !self.draw.asks(Change::Migration);
        claim(!must_drop || found.lost > 0, || "the restore is Completed, but dropped no row".to_owned())?;
        self.wait_replicas().await?;
        ends.extend(self.check_archive().await?);
        wait_rest(&self.cluster.client, &self.cluster.namespace).await?;
        let attention = until("each alarm to have a cause among the steps", TIMEOUT, async || {
            let attention = self.cluster.status().await?.attention;
            let unexplained =
                attention.iter().flat_map(|words| words.split(',')).find(|word| !self.draw.explains(word));
            Ok(unexplained.map(str::to_owned).map_or(Polled::Done(attention), Polled::NotYet))
        });
        ends.extend(attention.await?.map(|words| format!("ATTENTION {words}")));
        Ok(format!(
            "{} rows acknowledged, {} dropped by a restore; {}",
            found.acknowledged,
            found.lost,
            ends.join("; ")
        ))
    }

    /// Returns how each main change ended; an error says what is still open.
    async fn check_settled(&self) -> Result<Vec<String>> {
        let object = self.cluster.object().await?;
        let status = object.status.clone().unwrap_or_default();
        claim(status.observed_generation == object.metadata.generation, || "the status is of an earlier spec".into())?;
        if let Some(patch) = self.decide_answer(&object, &status) {
            self.note(&format!("== {patch}"));
            self.cluster.patch(patch.clone()).await?;
            return Err(format!("it was given {patch}").into());
        }
        let asked = [Change::Upgrade, Change::Migration, Change::Restore].into_iter().filter(|it| self.draw.asks(*it));
        let ends: Vec<_> = asked.map(|change| self.check_ended(&status, change)).collect::<Result<_>>()?;
        for type_ in ["Ready", "PrimaryAvailable", "InstancesCurrent"] {
            let found = status.conditions.iter().find(|condition| condition.type_ == type_);
            claim(found.is_some_and(|condition| condition.status == "True"), || format!("{type_}: {found:?}"))?;
        }
        claim(status.changes.is_none(), || format!("{:?}", status.changes))?;
        let ledger = self.writer.ledger().await?;
        claim(ledger.since_last_ack_ms < 2_000, || format!("it is Ready, but writes fail: {}", ledger.last_error))?;
        self.check_instances().await?;
        Ok(ends)
    }

    /// What a user does where the status waits for one.
    fn decide_answer(&self, object: &PostgresCluster, status: &PostgresClusterStatus) -> Option<serde_json::Value> {
        let request = status.upgrade.as_ref().and_then(|upgrade| match upgrade.phase.as_str() {
            "Completed" if upgrade.kept.is_some() => Some("accept"),
            "Failed" if upgrade.message.is_some() => Some("retry"),
            _ => None,
        });
        if request.is_some() && self.wants(Change::Upgrade) && !object.annotations().contains_key(keys::UPGRADE) {
            return Some(json!({"metadata": {"annotations": {keys::UPGRADE: request}}}));
        }
        // The upgrade was taken back after it had served.
        if let Some((_, consent)) = find_command(status).and_then(|command| command.rsplit_once('='))
            && object.annotations().get(keys::ACCEPT_LOSS).is_none_or(|given| given != consent)
        {
            return Some(json!({"metadata": {"annotations": {keys::ACCEPT_LOSS: consent}}}));
        }
        // The upgrade was taken back too late.
        let names_version = |it: &Condition| it.type_ == "Stalled" && it.message.contains("spec.version");
        if self.draw.asks(Change::Upgrade)
            && !self.wants(Change::Upgrade)
            && status.conditions.iter().any(names_version)
        {
            self.wanted.borrow_mut().push(Change::Upgrade);
            return Some(json!({"spec": {"version": 17}}));
        }
        if self.draw.instances == 1 && phase_of(status, Change::StorageClass).1.contains("spec.instances to 2") {
            return Some(json!({"spec": {"instances": 2}}));
        }
        let has_moved = match phase_of(status, Change::Migration) {
            ("Leading", _) => self.wants(Change::Migration),
            ("Following", "") => !self.wants(Change::Migration),
            _ => false,
        };
        (has_moved && object.spec.migration.is_some()).then(|| json!({"spec": {"migration": null}}))
    }

    /// A change is done, or the status has a reason that this draw can have caused.
    fn check_ended(&self, status: &PostgresClusterStatus, change: Change) -> Result<String> {
        let (phase, message) = phase_of(status, change);
        let has_ended = match (change, phase) {
            (_, "Completed") => true,
            (_, "Cancelled" | "") => !self.wants(change),
            // Upgraded data has no backup from before the target.
            (Change::Restore, "Refused") => {
                status.attention.as_ref().is_some_and(|it| it.contains("RestoreRefused"))
                    && phase_of(status, Change::Upgrade).0 == "Completed"
            }
            _ => false,
        };
        let said = format!("{change:?} {} {message}", if phase.is_empty() { "absent" } else { phase });
        claim(has_ended, || said.clone())?;
        Ok(said.trim_end().to_owned())
    }

    async fn check_instances(&self) -> Result<()> {
        let (pods, claims) = (self.cluster.pods().await?, observe_claims(&self.cluster).await?);
        claim(pods.len() >= self.draw.instances as usize, || format!("there are {} pods", pods.len()))?;
        let is_upgraded = self.wants(Change::Upgrade);
        for pod in pods.iter().map(ResourceExt::name_any) {
            let sql = "SELECT current_setting('server_version_num')::int / 10000, current_setting('max_connections')";
            let found = psql(&self.cluster.namespace, &pod, "postgres", sql).await?;
            let (version, connections) = found.split_once('|').unwrap_or_default();
            let volume = |kind: &str| claims.iter().find(|claim| claim.name_any() == format!("{kind}-{pod}"));
            for (change, has) in [
                (Change::Parameter, connections == MAX_CONNECTIONS),
                (Change::StorageClass, volume("data").is_some_and(has_other_class)),
                (Change::WalVolume, volume("wal").is_some()),
            ] {
                claim(has == self.wants(change), || {
                    format!("it is Ready, but {pod} differs from the spec: {change:?}")
                })?;
            }
            self.check_added(&pod).await?;
            let fits = !self.draw.asks(Change::Upgrade) || version == if is_upgraded { "17" } else { "15" };
            claim(fits, || format!("it is Ready, but {pod} runs PostgreSQL {version}"))?;
        }
        Ok(())
    }

    /// All instances have the same rows: those that the writer sees, unless it went back to the source of a migration.
    async fn wait_replicas(&self) -> Result<()> {
        until(&format!("all instances of {NAME} to have the same rows"), TIMEOUT, async || {
            let mut counts = Vec::new();
            if phase_of(&self.cluster.status().await?, Change::Migration).0 != "Cancelled" {
                counts.push(self.writer.verify().await?.rows.to_string());
            }
            for pod in self.cluster.pods().await? {
                counts
                    .push(psql(&self.cluster.namespace, &pod.name_any(), "app", "SELECT count(*) FROM ledger").await?);
            }
            counts.dedup();
            Ok(if counts.len() == 1 { Polled::Done(()) } else { Polled::NotYet(format!("{counts:?} rows")) })
        })
        .await
    }
}

/// `dropped`: a restore may drop the rows after the first number, up to the second.
fn check_rows(found: &Verification, dropped: Option<(i64, i64)>) -> Result<()> {
    claim(found.phantom + found.failed_present == 0, || format!("rows that were never committed: {found:?}"))?;
    let Some((first, last)) = found.lost_ids.first().zip(found.last_lost_id) else { return Ok(()) };
    claim(dropped.is_some_and(|(after, up_to)| after < *first && last <= up_to), || {
        format!("{} acknowledged rows from {first} to {last} are lost; a restore could drop {dropped:?}", found.lost)
    })
}

#[cfg(test)]
mod tests {
    use pgherd_e2e::ledger::verify;

    use super::*;

    #[test]
    fn only_rows_between_the_target_and_the_restore_may_be_missing() {
        let found = verify(&(1..=99).collect(), &(1..=10).chain(61..=99).collect(), 99);
        assert!(check_rows(&found, Some((10, 60))).is_ok());
        for dropped in [None, Some((11, 60)), Some((10, 59))] {
            assert!(check_rows(&found, dropped).is_err(), "{dropped:?}");
        }
    }
}
