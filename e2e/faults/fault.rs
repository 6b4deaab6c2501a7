//! What a row of the registry says about a fault, and how faults are chosen.

use futures::future::BoxFuture;
use pgherd_e2e::Result;

use crate::{mode::Mode, scene::Scene};

/// Does something to a cluster, undoes it, and claims what the fault alone can claim.
pub(crate) type Inject = for<'a> fn(&'a Scene) -> BoxFuture<'a, Result<()>>;

/// The error of a fault that could not bring about the situation that it tests. The checks after a fault still run.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Skipped(pub(crate) String);

/// What is done about a fault.
pub(crate) enum Plan {
    /// It is injected.
    Inject { mode: Mode, inject: Inject },
    /// It is not, for this reason.
    NotInjected(&'static str),
}

/// Each group is a part of the release check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Group {
    /// What happens to the primary, and between it and others.
    Primary,
    /// The API server, the register and the operator.
    ControlPlane,
    /// One fault after another, and the choice of a successor.
    Succession,
    /// Disks that fill, fail, stall or lose their power.
    Disks,
    /// Processors, clocks, networks and clients.
    Surroundings,
    /// Planned changes, alone and together with a fault.
    Changes,
    /// Faults and planned changes of clusters with the default synchronous mode.
    Defaults,
    /// The object store, while WAL is archived, a backup is made, and one is read.
    Store,
    /// A node that learns late where a Service leads.
    SlowNode,
}

/// How a fault differs from the usual one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Property {
    /// It belongs to the selection of `--short`.
    Short,
    /// The longest time without a write. A longer one is noted and not judged, because a busy machine is slow.
    GoalSeconds(u64),
    /// The primary changes on purpose and nothing else goes wrong, so clients may get only errors that their libraries retry.
    PlannedChange,
    /// The fault itself promotes a second instance.
    MayOverlap,
    /// Every instance comes back in time, so even mode `Off` must lose nothing.
    MustLoseNothing,
    /// While a prepared transaction is open, no new replica gets a copy of the consumer's slot, and a rollout waits five minutes for one.
    RebuildsAllReplicas,
    /// The fault removes the cluster, so that there is nothing to check after it.
    LeavesNothing,
}

/// A fault.
pub(crate) struct Fault {
    pub(crate) number: &'static str,
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) group: Group,
    pub(crate) plan: Plan,
    pub(crate) properties: &'static [Property],
}

impl Fault {
    pub(crate) fn has(&self, property: Property) -> bool {
        self.properties.contains(&property)
    }

    pub(crate) fn goal_ms(&self) -> Option<u64> {
        self.properties.iter().find_map(|property| match property {
            Property::GoalSeconds(seconds) => Some(seconds * 1_000),
            _ => None,
        })
    }

    /// A fault that is not injected has none.
    pub(crate) fn mode(&self) -> Option<Mode> {
        match self.plan {
            Plan::Inject { mode, .. } => Some(mode),
            Plan::NotInjected(_) => None,
        }
    }
}

/// The faults that these words name, in their order. Without words, all are chosen, and sorted so that each mode needs only one cluster.
pub(crate) fn choose<'a>(all: &'a [Fault], words: &[String]) -> Result<Vec<&'a Fault>> {
    let mut chosen = Vec::new();
    for word in words {
        let mut found: Vec<_> = all.iter().filter(|fault| fault.number == word || fault.name == word).collect();
        if found.is_empty() {
            found.extend(all.iter().filter(|fault| fault.name.starts_with(word)));
        }
        if found.is_empty() {
            return Err(format!("there is no fault {word}; --list names all").into());
        }
        chosen.append(&mut found);
    }
    if words.is_empty() {
        chosen.extend(all);
        chosen.sort_by_key(|fault| fault.mode());
    }
    Ok(chosen)
}
