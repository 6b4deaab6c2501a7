//! The steps that a restore in place and a major upgrade share: ask an instance, stop the primary, give the next term to a pod, and wait
//! until it has replaced its data. [`super::restore`] and [`super::upgrade`] have the rules for which step is next.

use super::register::Register;

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InPlaceStep {
    /// Nothing is asked for, or all was done.
    Nothing,
    /// Ask an instance whether it can be done; the cluster serves meanwhile.
    Check {
        /// Its pod.
        pod: String,
    },
    /// It can't be done.
    Refused {
        /// Why.
        why: String,
    },
    /// Something has to come first.
    Wait {
        /// What.
        why: String,
    },
    /// Write the register.
    Write {
        /// The next one.
        register: Box<Register>,
        /// What begins with it.
        phase: InPlacePhase,
    },
    /// The holder is at work.
    Await {
        /// On what.
        phase: InPlacePhase,
        /// Another request has come meanwhile: the pod that can say whether it can be done.
        ask: Option<String>,
    },
}

/// How far it has come since the primary was asked to stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InPlacePhase {
    /// The primary stops.
    Stopping,
    /// The holder of the next term replaces its data.
    Running,
    /// The data is replaced, and its pod needs another image.
    Starting,
    /// The cluster goes on with the data as it is, for this reason.
    GivenUp(String),
}

impl InPlaceStep {
    /// Wait until the primary has stopped.
    pub const STOPPING: Self = Self::Await { phase: InPlacePhase::Stopping, ask: None };
    /// Wait until the data is replaced.
    pub const RUNNING: Self = Self::Await { phase: InPlacePhase::Running, ask: None };

    pub(super) fn write(register: Register, phase: InPlacePhase) -> Self {
        Self::Write { register: Box::new(register), phase }
    }

    /// No instance serves, and no failover may begin: nothing else is decided meanwhile.
    #[must_use]
    pub fn takes_over(&self) -> bool {
        self.phase().is_some()
    }

    /// None while the cluster serves.
    #[must_use]
    pub fn phase(&self) -> Option<&InPlacePhase> {
        match self {
            Self::Write { phase, .. } | Self::Await { phase, .. } => Some(phase),
            _ => None,
        }
    }

    /// The register after this step; None while the cluster serves.
    #[must_use]
    pub fn register_after<'a>(&'a self, present: &'a Register) -> Option<&'a Register> {
        match self {
            Self::Write { register, .. } => Some(register),
            _ => self.takes_over().then_some(present),
        }
    }
}
