//! The sizes of the volumes: what each claim is asked for, by what it has. A size that was refused can be taken back, and one that
//! volumes can't have any more is said. [`plan_sizes`] is pure.

use std::collections::BTreeMap;

use async_trait::async_trait;
use k8s_openapi::{api::core::v1::PersistentVolumeClaim, apimachinery::pkg::api::resource::Quantity};
use kube::ResourceExt;
use pgherd_core::{agent_api::VolumeRoom, quantity::parse_bytes};
use pgherd_crds::Reason;

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    clock::Now,
    context::Context,
    pod::claims::{VolumeKind, is_of_kind},
    postgres_cluster::{
        apply::Applied,
        build::stateful_set::claims::wanted_volumes,
        decide::changes::find_restore_size,
        observe::Observed,
        problem::ApplyProblem,
        validate::{ValidatedCluster, ValidatedStorage},
    },
    telemetry::error_chain,
};

/// Before a size that was refused is asked for again, in milliseconds.
const RETRY_MS: u64 = 300_000;

const MEBIBYTE: u64 = 1 << 20;

/// Volumes that fill again within so many milliseconds double: Amazon EBS takes only four changes a day.
const RECENT_MS: u64 = 86_400_000;

/// What was asked for last, by claim template. After a restart of the operator the next growth is a quarter again.
#[derive(Debug, Default)]
pub(super) struct ApplySizes(BTreeMap<VolumeKind, Asked>);

#[derive(Debug, Default)]
struct Asked {
    refused: Option<Refused>,
    /// The size that `autoGrow` chose, and when.
    grown: Option<(u64, u64)>,
    /// For each claim, its capacity and the size that its file system had with that capacity.
    file_systems: BTreeMap<String, (u64, u64)>,
}

/// A volume that is not growing.
#[derive(Clone, Copy, Debug)]
struct Settled {
    capacity: u64,
    room: VolumeRoom,
}

impl Asked {
    /// None while the volume grows: until the claim has what it asks for, and the instance has seen its file system change.
    fn find_settled(&mut self, claim: &PersistentVolumeClaim, room: VolumeRoom) -> Option<Settled> {
        let capacity = find_capacity(claim).and_then(|size| parse_bytes(&size.0).ok());
        let capacity = capacity.filter(|_| capacity >= find_request(claim))?;
        let (known_capacity, known_size) = self.file_systems.entry(claim.name_any()).or_default();
        if *known_capacity != capacity && *known_size != room.size {
            (*known_capacity, *known_size) = (capacity, room.size);
        }
        (*known_capacity == capacity).then_some(Settled { capacity, room })
    }
}

#[derive(Debug)]
struct Refused {
    bytes: u64,
    at_ms: u64,
    problem: ApplyProblem,
}

/// What is to be done about the volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct SizePlan {
    /// Claims that are to ask for the size of the spec.
    ask: Vec<String>,
    /// The first volume that is larger than the spec says, and its size.
    larger: Option<(String, String)>,
}

/// Compares what claims ask for and have with what the spec wants. Only a bound claim can change. Kubernetes lets a claim ask for less
/// again while it has less than that.
#[must_use]
fn plan_sizes<'a>(claims: impl IntoIterator<Item = &'a PersistentVolumeClaim>, wanted: u64) -> SizePlan {
    let mut plan = SizePlan::default();
    for claim in claims {
        let status = claim.status.as_ref();
        let bound = status.and_then(|status| status.phase.as_deref()) == Some("Bound");
        if !bound || claim.metadata.deletion_timestamp.is_some() {
            continue;
        }
        let Some(asked) = find_request(claim) else { continue };
        let bytes = |size: &Quantity| parse_bytes(&size.0).ok();
        let capacity = find_capacity(claim);
        let has = capacity.and_then(bytes).unwrap_or(asked);
        if asked < wanted || (asked > wanted && has < wanted) {
            plan.ask.push(claim.name_any());
        } else if asked > wanted && has > wanted && plan.larger.is_none() {
            plan.larger = capacity.map(|size| (claim.name_any(), size.0.clone()));
        }
    }
    plan
}

/// The size that all volumes are to have where they grow by themselves: that of the largest, since a replica holds what its primary holds;
/// and a quarter more once one of them is used to four fifths. If they have recently grown to `recent` bytes, twice as much.
#[must_use]
fn grow<'a>(
    claims: impl IntoIterator<Item = &'a PersistentVolumeClaim>,
    volumes: impl IntoIterator<Item = Settled>,
    storage: &ValidatedStorage,
    recent: Option<u64>,
) -> u64 {
    let Some(limit) = storage.max_bytes else { return storage.bytes };
    let limit = limit / MEBIBYTE * MEBIBYTE;
    let largest = claims.into_iter().filter_map(find_request).chain(recent).max().unwrap_or_default();
    let size = largest.min(limit).max(storage.bytes);
    let is_filling = |Settled { capacity, room }| capacity >= size && room.free < room.size / 5;
    let step = if recent.is_some() { size } else { size / 4 };
    if volumes.into_iter().any(is_filling) {
        size.saturating_add(step).min(limit).next_multiple_of(MEBIBYTE)
    } else {
        size
    }
}

fn find_capacity(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    claim.status.as_ref()?.capacity.as_ref()?.get("storage")
}

fn find_request(claim: &PersistentVolumeClaim) -> Option<u64> {
    let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    parse_bytes(&requests.get("storage")?.0).ok()
}

/// The API server took the new size, and the storage driver did not.
fn find_failed_growth(claim: &PersistentVolumeClaim) -> Option<ApplyProblem> {
    let mut conditions = claim.status.as_ref()?.conditions.iter().flatten();
    let failed = conditions.find(|condition| condition.type_.ends_with("ResizeError") && condition.status == "True")?;
    let (name, why) = (claim.name_any(), failed.message.as_ref().unwrap_or(&failed.type_));
    if failed.type_ == "NodeResizeError" {
        let message = format!("the volume {name} has grown, but its file system has not: {why}");
        return Some(ApplyProblem::new(Reason::VolumeNeedsRestart, message));
    }
    let message = format!("the volume {name} does not grow: {why}; the Events of its claim say more");
    Some(ApplyProblem::new(Reason::VolumeExpansionRefused, message))
}

#[async_trait]
impl HousekeepingTask for ApplySizes {
    /// Has the claims ask for what the spec says, and reports what stands in the way.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        let HousekeepingInput { context, cluster, observed, silences, now, .. } = input;
        applied.warnings.extend(cluster.tiny_sizes.iter().map(|why| ApplyProblem::new(Reason::SizeTooSmall, why)));
        for (kind, storage) in wanted_volumes(cluster) {
            let for_restore = find_restore_size(cluster, &silences.changes, now).filter(|_| kind == VolumeKind::Data);
            let volumes = Volumes { cluster, kind, storage, for_restore };
            let asked = self.0.entry(kind).or_default();
            let (more, stands_in_the_way) = volumes.apply(context, observed, asked, now).await;
            applied.writes += more;
            applied.volumes = applied.volumes.take().or(stands_in_the_way);
        }
    }
}

/// Those of one claim template.
struct Volumes<'a> {
    cluster: &'a ValidatedCluster,
    kind: VolumeKind,
    storage: &'a ValidatedStorage,
    /// The size that a restore in place waits for.
    for_restore: Option<u64>,
}

impl Volumes<'_> {
    fn larger(&self, volume: &str, has: &str) -> ApplyProblem {
        let (field, size) = (self.kind.field(), &self.storage.size);
        let message = format!(
            "the volume {volume} has {has}, more than {field}.size ({size}), and volumes can't shrink: set {field}.size to \
             {has}, or restore a backup into a new cluster"
        );
        ApplyProblem::new(Reason::VolumesLarger, message)
    }

    fn refused(&self, volume: &str, size: &str, error: &kube::Error) -> ApplyProblem {
        let (field, error) = (self.kind.field(), error_chain(error));
        let alternative = match self.storage.max_bytes {
            Some(_) => format!("remove {field}.autoGrow"),
            None => format!("set {field}.size back"),
        };
        let message = format!(
            "the volume {volume} can't grow to {size}: {error}; use a storage class with allowVolumeExpansion, or {alternative}"
        );
        ApplyProblem::new(Reason::VolumeExpansionRefused, message)
    }

    async fn apply(
        &self,
        context: &Context,
        observed: &Observed,
        memory: &mut Asked,
        now: Now,
    ) -> (u32, Option<ApplyProblem>) {
        let Self { cluster, kind, storage, for_restore } = self;
        let claims = context.stores.claims.of_cluster(&cluster.namespace, &cluster.name);
        let claims = claims.iter().map(|claim| &**claim).filter(|claim| is_of_kind(claim, *kind));
        let claims: Vec<&PersistentVolumeClaim> = claims.collect();
        let settled = observed.pods.iter().filter_map(|pod| {
            let claim = claims.iter().find(|claim| claim.name_any() == kind.name_claim(&pod.name))?;
            let room = match kind {
                VolumeKind::Data => pod.status()?.volume,
                VolumeKind::Wal => pod.status()?.wal_volume,
            };
            memory.find_settled(claim, room?)
        });
        let settled: Vec<Settled> = settled.collect();
        let recent = memory.grown.filter(|(_, at_ms)| now.monotonic_ms.saturating_sub(*at_ms) < RECENT_MS);
        let wanted = grow(claims.iter().copied(), settled, storage, recent.map(|(bytes, _)| bytes));
        let wanted = wanted.max(for_restore.unwrap_or_default());
        let is_growth = wanted > storage.bytes && claims.iter().all(|claim| find_request(claim) < Some(wanted));
        let failed = claims.iter().find_map(|claim| find_failed_growth(claim));
        let SizePlan { ask, larger } = plan_sizes(claims, wanted);
        let size = &match wanted == storage.bytes {
            true => storage.size.clone(),
            false if wanted.is_multiple_of(MEBIBYTE) => format!("{}Mi", wanted / MEBIBYTE),
            false => wanted.to_string(),
        };
        // Where volumes grow by themselves, they may have more than the spec says.
        let larger = larger.filter(|_| storage.max_bytes.is_none()).map(|(volume, has)| self.larger(&volume, &has));
        if ask.is_empty() {
            memory.refused = None;
            return (0, failed.or(larger));
        }
        if let Some(refused) = &memory.refused
            && refused.bytes == wanted
            && now.monotonic_ms.saturating_sub(refused.at_ms) < RETRY_MS
        {
            return (0, Some(refused.problem.clone()));
        }
        let patch = serde_json::json!({"spec": {"resources": {"requests": {"storage": size}}}});
        let mut writes = 0;
        for name in ask {
            let patched = context.client.merge::<PersistentVolumeClaim>(&cluster.namespace, &name, patch.clone()).await;
            if let Err(error) = patched {
                let problem = self.refused(&name, size, &error);
                memory.refused = Some(Refused { bytes: wanted, at_ms: now.monotonic_ms, problem: problem.clone() });
                return (writes, Some(problem));
            }
            if is_growth {
                memory.grown = Some((wanted, now.monotonic_ms));
            }
            writes += 1;
        }
        (writes, larger)
    }
}

#[cfg(test)]
mod tests;
