//! Reads each part of a status that tells of a long change as an [`Operation`]. The id and the times are empty where that part has none.

use crate::{
    PostgresClusterSpec, PostgresClusterStatus, Reason,
    names::{ROLE_PRIMARY, keys, ordinal},
    v1alpha1::{
        conditions::{PRIMARY_AVAILABLE, REPLICAS_READY, STALLED},
        postgres_cluster::{
            Blocker, CaPhase, MemberPhase, MemberStatus, MigrationPhase, Operation, OperationKind as Kind,
            OperationPhase::{self, Cancelled, Completed, Failed, Pending, Refused, Running},
            RequestPhase, RestorePhase, RestoreStatus, RolloutPhase, SwitchoverPhase, Target, UpgradePhase,
        },
    },
};

/// The id of the restore with which a cluster begins.
const RECOVERY_ID: &str = "recovery";

pub(super) struct Sources<'a> {
    pub name: &'a str,
    pub spec: &'a PostgresClusterSpec,
    pub before: &'a PostgresClusterStatus,
    pub status: &'a PostgresClusterStatus,
    pub known: &'a [Operation],
}

impl Sources<'_> {
    pub(super) fn list(&self) -> Vec<Operation> {
        let restores = self.status.earlier_restore.iter().chain(&self.status.restore).map(|it| self.read_restore(it));
        let others =
            [self.read_upgrade(), self.read_migration(), self.read_rollout(), self.read_switchover(), self.read_ca()];
        let rebuilds = self.status.members.iter().filter_map(|member| self.read_rebuild(member));
        let rebuilds = rebuilds.chain(self.list_open(Kind::Rebuild).filter(|it| self.awaits_pod(&it.target)).cloned());
        self.read_recovery().into_iter().chain(restores).chain(others.into_iter().flatten()).chain(rebuilds).collect()
    }

    /// A rebuild on new volumes deletes the pod too.
    fn awaits_pod(&self, pod: &str) -> bool {
        let is_wanted = ordinal(self.name, pod).is_some_and(|ordinal| ordinal < self.spec.instances);
        is_wanted && self.status.members.iter().all(|member| member.pod != pod)
    }

    fn list_open(&self, kind: Kind) -> impl Iterator<Item = &Operation> {
        self.known.iter().filter(move |it| it.kind == kind && !it.phase.has_ended())
    }

    fn read_switchover(&self) -> Option<Operation> {
        let switchover = self.status.switchover.as_ref()?;
        let (phase, blocker) = match switchover.phase {
            SwitchoverPhase::Waiting => (Pending, Some(Reason::Waiting)),
            SwitchoverPhase::Refused | SwitchoverPhase::Withdrawn => (Refused, None),
            SwitchoverPhase::Completed => (Completed, None),
            SwitchoverPhase::Running | SwitchoverPhase::Other(_) => (Running, None),
        };
        let target = switchover.target.as_deref().unwrap_or("the best replica");
        Some(Operation {
            from: self.before.primary.clone().filter(|_| phase != Completed),
            pod: switchover.target.clone(),
            ended_at: switchover.at.clone(),
            ..new(Kind::Switchover, target, phase, blocker, switchover.message.as_deref())
        })
    }

    /// A cluster without any change shows a completed rollout too, so an end counts only after a beginning.
    fn read_rollout(&self) -> Option<Operation> {
        let (rollout, open) = (self.status.rollout.as_ref()?, self.list_open(Kind::Rollout).next());
        let (phase, blocker) = match rollout.phase {
            RolloutPhase::Pending => (Pending, Some(Reason::UpdatePending)),
            RolloutPhase::Stopped => (Failed, None),
            RolloutPhase::Completed => (open.map(|_| Completed)?, None),
            RolloutPhase::Running | RolloutPhase::Other(_) => (Running, None),
        };
        let target = format!("generation {} of the spec", rollout.generation);
        Some(new(Kind::Rollout, &target, phase, blocker, rollout.message.as_deref()))
    }

    /// A rebuild is requested, or an agent begins it by itself. It is complete when another data directory streams.
    fn read_rebuild(&self, member: &MemberStatus) -> Option<Operation> {
        let open = self.list_open(Kind::Rebuild).find(|it| it.target == member.pod);
        let before = self.before.members.iter().find(|it| it.pod == member.pod);
        let from = open.map_or(before.and_then(|it| it.member.as_ref()), |open| open.from.as_ref());
        let answer = self.status.requests.iter().find(|it| {
            let is_accepted = it.annotation == keys::REBUILD && it.phase == RequestPhase::Accepted;
            is_accepted && it.value.split(':').next() == Some(&member.pod)
        });
        let is_primary = member.role == ROLE_PRIMARY || self.status.primary.as_ref() == Some(&member.pod);
        let copies = |it: &MemberStatus| matches!(it.phase, MemberPhase::Known(Reason::Cloning | Reason::Restoring));
        let is_copying = !is_primary && copies(member);
        let is_requested = answer.is_some_and(|answer| !self.before.requests.contains(answer));
        let replaces_data = is_copying && from.is_some() && !before.is_some_and(copies);
        if open.is_none() && !is_requested && !replaces_data {
            return None;
        }
        let streams = member.phase == MemberPhase::Known(Reason::Replica)
            && (member.message.is_none() || self.status.is_true(REPLICAS_READY));
        let is_new = member.member.is_some() && member.member.as_ref() != from;
        let has_begun = open.is_some_and(|open| open.phase == Running);
        let (phase, progress) = match (streams || is_primary, is_new) {
            (true, true) => (Completed, None),
            (true, false) if has_begun || is_primary => (Failed, Some("it serves with its old data directory")),
            _ if is_copying || is_new || has_begun => (Running, None),
            _ => (Pending, answer.map(|answer| answer.message.as_str())),
        };
        let (from, pod) = (from.cloned(), Some(member.pod.clone()));
        Some(Operation { from, pod, ..new(Kind::Rebuild, &member.pod, phase, None, progress) })
    }

    fn read_restore(&self, restore: &RestoreStatus) -> Operation {
        // The operator checks a refused restore again every minute.
        let (phase, blocker) = match restore.phase {
            RestorePhase::Refused => (Pending, Some(Reason::RestoreRefused)),
            RestorePhase::Ignored => (Refused, None),
            RestorePhase::Failed => (Failed, None),
            RestorePhase::Completed => (Completed, None),
            _ => (Running, None),
        };
        let target = match self.spec.restore.as_ref().filter(|asked| asked.id == restore.id) {
            Some(asked) => describe_target(asked.target.as_ref()),
            None => restore.lsn.as_deref().unwrap_or("unknown"),
        };
        let step = (phase == Running).then(|| restore.phase.as_str().to_lowercase());
        Operation {
            id: format!("restore-{}", restore.id),
            from: restore.backup_id.clone(),
            pod: restore.pod.clone(),
            started_at: restore.started_at.clone().unwrap_or_default(),
            ended_at: restore.completed_at.clone(),
            ..new(Kind::Restore, target, phase, blocker, restore.message.as_deref().or(step.as_deref()))
        }
    }

    /// The restore of a new cluster, by `spec.bootstrap.recovery` or by `spec.backup.restoreOnCreate`.
    fn read_recovery(&self) -> Option<Operation> {
        let status = Some(self.status).filter(|status| status.standby.is_none() && self.spec.standby().is_none())?;
        let asked = self.spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.recovery.as_ref());
        let target = describe_target(asked.and_then(|recovery| recovery.target.as_ref()));
        let restore = Operation { id: RECOVERY_ID.to_owned(), ..new(Kind::Restore, target, Running, None, None) };
        if let Some(recovery) = &status.recovery {
            let (from, ended_at) = (Some(recovery.from.clone()), recovery.completed_at.clone());
            return Some(Operation { phase: Completed, from, ended_at, ..restore });
        }
        let working = status.members.iter().find(|member| member.phase == MemberPhase::Known(Reason::Restoring));
        let begins = status.system_id.is_none() && (asked.is_some() || working.is_some());
        let is_open = self.list_open(Kind::Restore).any(|open| open.id == RECOVERY_ID);
        let stall = status.condition(STALLED).filter(|_| status.is_true(STALLED));
        (begins || is_open && !status.is_true(PRIMARY_AVAILABLE)).then(|| Operation {
            pod: working.map(|member| member.pod.clone()),
            progress: working.and_then(|member| member.message.clone()),
            blockers: Vec::from_iter(stall.and_then(|it| Some(Blocker::new(Reason::parse(&it.reason)?, &it.message)))),
            ..restore
        })
    }

    fn read_upgrade(&self) -> Option<Operation> {
        let upgrade = self.status.upgrade.as_ref()?;
        let (phase, blocker) = match upgrade.phase {
            UpgradePhase::Pending => (Pending, Some(Reason::UpgradeWaiting)),
            UpgradePhase::Refused => (Pending, Some(Reason::UpgradeRefused)),
            UpgradePhase::Completed => (Completed, None),
            UpgradePhase::Failed => (Failed, None),
            UpgradePhase::Cancelled => (Cancelled, None),
            _ => (Running, None),
        };
        let step = (phase == Running).then(|| upgrade.phase.as_str().to_lowercase());
        let progress = upgrade.message.as_deref().or(step.as_deref());
        Some(Operation {
            from: Some(upgrade.from.to_string()),
            ended_at: upgrade.completed_at.clone(),
            ..new(Kind::Upgrade, &upgrade.version.to_string(), phase, blocker, progress)
        })
    }

    fn read_migration(&self) -> Option<Operation> {
        let migration = self.status.migration.as_ref().filter(|migration| !migration.phase.is_unset())?;
        let (phase, blocker) = match migration.phase {
            MigrationPhase::Pending => (Pending, None),
            MigrationPhase::Refused => (Pending, Some(Reason::MigrationRefused)),
            MigrationPhase::Completed => (Completed, None),
            MigrationPhase::Cancelled => (Cancelled, None),
            _ => (Running, migration.failing.then_some(Reason::MigrationFailing)),
        };
        let step = migration.phase.as_str().to_lowercase();
        let mut operation =
            new(Kind::Migration, self.name, phase, blocker, migration.message.as_deref().or(Some(&step)));
        if !migration.obstacles.is_empty() {
            let reason = blocker.unwrap_or(Reason::MigrationRefused);
            operation.blockers = migration.obstacles.iter().map(|text| Blocker::new(reason, text)).collect();
        }
        let from = migration.cluster.clone().or_else(|| migration.connection_secret.clone());
        Some(Operation { from, ended_at: migration.ended_at.clone(), ..operation })
    }

    fn read_ca(&self) -> Option<Operation> {
        let replacement = self.status.ca_replacement.as_ref()?;
        let step = format!("{}: {}", replacement.phase, replacement.message.as_deref().unwrap_or_default());
        let (phase, blocker, text) = match replacement.phase {
            CaPhase::Completed => (Completed, None, None),
            CaPhase::AwaitingConfirmation => {
                let text = format!("the clients must trust both CAs\nkubectl pgherd replace-ca {} --finish", self.name);
                (Running, Some(Reason::AwaitingConfirmation), Some(text))
            }
            _ => (Running, None, Some(step)),
        };
        let operation = new(Kind::CaReplacement, &replacement.name, phase, blocker, text.as_deref());
        Some(Operation { id: format!("ca-{}", replacement.name), ..operation })
    }
}

/// With a reason, the text is that of a blocker. Otherwise its first line is the progress.
fn new(kind: Kind, target: &str, phase: OperationPhase, blocker: Option<Reason>, text: Option<&str>) -> Operation {
    Operation {
        kind,
        target: target.to_owned(),
        phase,
        progress: text.and_then(|text| text.lines().next()).filter(|_| blocker.is_none()).map(str::to_owned),
        blockers: Vec::from_iter(blocker.map(|reason| Blocker::new(reason, text.unwrap_or_default()))),
        ..Operation::default()
    }
}

fn describe_target(target: Option<&Target>) -> &str {
    let named = target.and_then(|it| it.time.as_deref().or(it.lsn.as_deref()).or(it.name.as_deref()));
    named.unwrap_or("the end of the archive")
}
