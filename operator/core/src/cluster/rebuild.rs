//! Building one instance anew because somebody asked for it: whether that may begin. The old data directory, or its volume,
//! is kept until [`super::removal`] lets it go, and commits must not have to wait for the copy.

use super::view::{ClusterView, sends_to};
use crate::agent_api::InstanceStatus;

/// Behind the pod's name in a request, it lets the instance's volumes go.
const DELETE_VOLUMES: &str = ":delete-volumes";
/// Behind that, it also gives up the WAL on them that is not archived.
const DISCARD_WAL: &str = ":discard-wal";

/// The value of the annotation: `POD`, `POD:delete-volumes` or `POD:delete-volumes:discard-wal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RebuildRequest<'a> {
    /// The instance.
    pub pod: &'a str,
    /// It gets new volumes, which needs no answer from it.
    pub deletes_volumes: bool,
    /// The volumes go although they hold WAL that is not archived.
    pub discards_wal: bool,
}

impl<'a> RebuildRequest<'a> {
    /// Any other text is taken for the name of a pod, which does not exist.
    #[must_use]
    pub fn parse(value: &'a str) -> Self {
        let without_wal = value.strip_suffix(DISCARD_WAL);
        match without_wal.unwrap_or(value).strip_suffix(DELETE_VOLUMES) {
            Some(pod) => Self { pod, deletes_volumes: true, discards_wal: without_wal.is_some() },
            None => Self { pod: value, deletes_volumes: false, discards_wal: false },
        }
    }

    /// The value that gives an instance new volumes, whatever WAL the old ones hold.
    #[must_use]
    pub fn render_discarding_wal(pod: &str) -> String {
        format!("{pod}{DELETE_VOLUMES}{DISCARD_WAL}")
    }
}

/// Why an instance is not built anew.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RebuildError {
    /// There is no such pod.
    #[error("this cluster has no instance {0}: expected POD, POD{DELETE_VOLUMES} or POD{DELETE_VOLUMES}{DISCARD_WAL}")]
    NoInstance(String),
    /// It holds the primary role.
    #[error("{0} is the primary: make a switchover first, with the annotation pgherd.dev/switchover")]
    Primary(String),
    /// The primary's role is moving, or nobody serves.
    #[error("there is no primary to copy from: {0}")]
    NoPrimary(String),
    /// It can't be told to.
    #[error("{0} does not answer: to rebuild it on new volumes, annotate pgherd.dev/rebuild={0}{DELETE_VOLUMES}")]
    Silent(String),
    /// Commits would have to wait for the copy.
    #[error(
        "commits need {acks} replica(s), and without {pod} only {left} would stream: wait for the others, raise spec.instances, \
         or set spec.synchronous.mode to Preferred"
    )]
    CommitsWouldWait {
        /// The pod.
        pod: String,
        /// W.
        acks: u32,
        /// Voters left.
        left: usize,
    },
}

/// Whether the instance that this [`RebuildRequest`] names may be built anew, as far as the primary and the request go.
///
/// # Errors
/// [`RebuildError`] says why not.
pub fn decide_rebuild(view: &ClusterView<'_>, request: &str) -> Result<(), RebuildError> {
    let RebuildRequest { pod, deletes_volumes, .. } = RebuildRequest::parse(request);
    let instance = view.pods.get(pod).ok_or_else(|| RebuildError::NoInstance(pod.to_owned()))?;
    let primary = find_primary(view)?;
    if primary.pod == pod {
        return Err(RebuildError::Primary(pod.to_owned()));
    }
    if instance.status.is_none() && !deletes_volumes {
        return Err(RebuildError::Silent(pod.to_owned()));
    }
    Ok(())
}

/// Whether commits go on while this pod is built anew.
///
/// # Errors
/// [`RebuildError::CommitsWouldWait`], or [`RebuildError::NoPrimary`].
pub fn check_commits_go_on(view: &ClusterView<'_>, pod: &str) -> Result<(), RebuildError> {
    let primary = find_primary(view)?;
    for set in view.register.sets() {
        let streaming = set.voters.iter().filter(|voter| sends_to(primary, Some(&voter.member)));
        let left = streaming.clone().filter(|voter| voter.pod != pod).count();
        // Where commits wait for a broken replica already, only its rebuild ends that.
        if left < set.acks as usize && left < streaming.count() {
            return Err(RebuildError::CommitsWouldWait { pod: pod.to_owned(), acks: set.acks, left });
        }
    }
    Ok(())
}

fn find_primary<'a>(view: &ClusterView<'a>) -> Result<&'a InstanceStatus, RebuildError> {
    let register = view.register;
    let holder =
        register.holder.as_ref().ok_or_else(|| RebuildError::NoPrimary("the cluster has none yet".to_owned()))?;
    if register.state().is_moving() {
        return Err(RebuildError::NoPrimary(format!("the primary role is moving away from {}", holder.pod)));
    }
    view.admitting_primary().ok_or_else(|| RebuildError::NoPrimary(format!("{} does not serve", holder.pod)))
}
