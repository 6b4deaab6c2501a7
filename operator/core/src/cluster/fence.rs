//! When a former primary has surely stopped. The seal keeps it from acknowledging commits, but only its fence keeps it from answering
//! reads with old data (I25). Pure.

use super::{mode::Mode, observation::Observation, view::ClusterView};
use crate::agent_api::{SealReport, Timings};

/// The fence sends SIGQUIT at its deadline, and SIGKILL so many milliseconds later.
const KILL_MS: u64 = 1_000;

/// For how many milliseconds after this observation the winner of an election must not be promoted yet.
///
/// The fence counts from before the last renewal, and no renewal succeeds after the seal. A voter's failsafe acknowledgement can move the
/// fence too, but that voter seals only after the later deadline has passed.
#[must_use]
pub fn find_fence_wait_ms(
    mode: Mode,
    view: &ClusterView<'_>,
    reports: &[SealReport],
    observation: &Observation,
    timings: &Timings,
) -> u64 {
    let register = view.register;
    let has_sealed = reports.iter().any(|it| register.is_holder(&it.member) && it.sealed_term == register.seal_term)
        || view.holder_pod().and_then(|pod| pod.status).is_some_and(|it| it.sealed_term >= register.seal_term);
    if !mode.awaits_fence(timings) || register.released || !register.is_taken_up() || has_sealed {
        return 0;
    }
    timings.fence_ms.saturating_add(KILL_MS).saturating_sub(observation.lease_unchanged_ms())
}
