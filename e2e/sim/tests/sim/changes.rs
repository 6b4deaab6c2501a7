//! What a user changes in the spec, drawn from the seed as faults are; and how it is taken back.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    control::{CRASHING_IMAGE, MISSING_IMAGE},
    faults::{Fault, Planned, Whom},
    random::Random,
    requests::MISSING_SECRET,
    server::SHARED_BUFFERS,
    stateful_set::{DEFAULT_CLASS, MISSING_CLASS},
};

/// A change of the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Hibernate,
    StorageClass(&'static str),
    /// A WAL volume of this storage class.
    WalVolume(&'static str),
    /// One that needs a restart.
    Parameter,
    Image(&'static str),
    /// An extension image and a variable.
    Additions,
    Suspend,
    /// A variable from a Secret that does not exist, which makes the spec invalid.
    MissingSecret,
}

impl Change {
    pub(crate) fn patch(self) -> Value {
        match self {
            Self::Hibernate => json!({"instances": 0}),
            Self::StorageClass(class) => json!({"storage": {"storageClassName": class}}),
            Self::WalVolume(class) => json!({"walStorage": {"size": "2Gi", "storageClassName": class}}),
            Self::Parameter => json!({"postgresql": {"parameters": {SHARED_BUFFERS: "256MB"}}}),
            Self::Image(image) => json!({"image": image}),
            Self::Additions => json!({
                "postgresql": {"extensionImages": [{"name": "vector", "image": "other/pgvector:17"}]},
                "env": [{"name": "TZ", "value": "UTC"}],
            }),
            Self::Suspend => json!({"suspend": true}),
            Self::MissingSecret => {
                json!({"env": [{"name": "TOKEN", "secretKeyRef": {"name": MISSING_SECRET, "key": "token"}}]})
            }
        }
    }

    /// What takes it back in a cluster of so many instances.
    pub(crate) fn undo(self, instances: u32) -> Value {
        match self {
            Self::Hibernate => json!({"instances": instances}),
            Self::StorageClass(_) => Self::StorageClass(DEFAULT_CLASS).patch(),
            // The definition lets only its class be corrected.
            Self::WalVolume(_) => Self::WalVolume(DEFAULT_CLASS).patch(),
            Self::Parameter => json!({"postgresql": null}),
            Self::Image(_) => json!({"image": null}),
            Self::Additions => json!({"postgresql": {"extensionImages": null}, "env": null}),
            Self::Suspend => json!({"suspend": null}),
            Self::MissingSecret => json!({"env": null}),
        }
    }
}

/// Draws one. What can't work is mostly taken back: the operator gives it ten minutes.
pub(crate) fn draw_change(random: &Random) -> Planned {
    let (change, undone_percent) = match random.between(0, 16) {
        0..4 => (Change::Hibernate, 100),
        4..8 => (Change::StorageClass("fast"), 30),
        8 => (*random.pick(&[Change::StorageClass(MISSING_CLASS), Change::WalVolume(MISSING_CLASS)]), 80),
        9..11 => (Change::WalVolume(DEFAULT_CLASS), 0),
        11 => (Change::Parameter, 30),
        12 => (Change::Additions, 30),
        13 => (Change::Image("other/postgres:17"), 30),
        14 => (Change::Image(MISSING_IMAGE), 80),
        _ => (Change::Image(CRASHING_IMAGE), 80),
    };
    let fault = if random.percent(undone_percent) { Fault::ChangeAndUndo(change) } else { Fault::Change(change) };
    // Some come in one edit.
    let at = if random.percent(30) { 5_000 } else { random.between(0, 20_000) };
    Planned { fault, at: Duration::from_millis(at), lasts: Duration::from_millis(random.between(500, 40_000)) }
}

/// Draws a fault that only shows when a pod is made.
pub(crate) fn draw_shortage(random: &Random) -> Planned {
    let fault = if random.percent(60) { Fault::NoNode } else { Fault::Quota };
    let (at, lasts) = (random.between(0, 25_000), random.between(5_000, 90_000));
    Planned { fault, at: Duration::from_millis(at), lasts: Duration::from_millis(lasts) }
}

/// Draws something that puts the data on a volume at risk, and then changes that end pods. No fault ends a pod or hides the risk from the
/// operator: Kubernetes would delete the volume, whatever pgherd does.
pub(crate) fn draw_volumes_at_risk(random: &Random) -> Vec<Planned> {
    let planned = |fault, from, to, lasts| Planned {
        fault,
        at: Duration::from_millis(random.between(from, to)),
        lasts: Duration::from_millis(random.between(lasts / 4, lasts)),
    };
    let risk = match random.between(0, 6) {
        0 | 1 => Fault::DeleteClaim(Whom::Primary),
        2 => Fault::DeleteClaim(Whom::Replica),
        3 => Fault::DeleteAllClaims,
        _ => Fault::StoreRefuses,
    };
    let ends_pods = [
        Fault::ChangeAndUndo(Change::Hibernate),
        Fault::Change(Change::StorageClass("fast")),
        Fault::Change(Change::WalVolume(DEFAULT_CLASS)),
        Fault::Change(Change::Parameter),
        Fault::Drain(Whom::Primary),
        Fault::Switchover(None),
        Fault::Rebuild,
    ];
    let mut faults = vec![planned(risk, 0, 1_000, 160_000)];
    faults.extend((0..2).map(|_| planned(random.pick(&ends_pods).clone(), 5_000, 25_000, 40_000)));
    let trouble = random.pick(&[Fault::OperatorKilled, Fault::ApiErrors, Fault::KillContainer(Whom::Primary)]).clone();
    faults.push(planned(trouble, 5_000, 40_000, 20_000));
    faults
}
