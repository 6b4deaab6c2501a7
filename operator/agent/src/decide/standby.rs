//! The rules for an instance of a standby, and for followed data wherever it turns up. They come before all others in
//! [`decide_local`](crate::decide::decide_local). Pure.

use pgherd_core::agent_api::Defect;

use crate::decide::{DataView, LocalInput, LocalStep, PostgresView};

/// What the configuration asks of an instance of a standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StandbyRequest {
    /// It must not take writes, whatever the register says.
    Follow,
    /// `promote` is set, so the register may name a holder.
    Promote,
}

/// None where the ordinary rules apply.
pub(crate) fn decide_standby(input: &LocalInput<'_>) -> Option<LocalStep> {
    let (register, is_followed) = (input.register, matches!(input.data, DataView::Followed { .. }));
    let wait = |why: &str| Some(LocalStep::Wait(why.to_owned()));
    match (input.standby, &register.holder) {
        (Some(StandbyRequest::Follow), _) | (Some(_), None) if *input.postgres == PostgresView::Primary => {
            Some(LocalStep::StopNow("a standby takes no writes".to_owned()))
        }
        (Some(_), None) => match input.data {
            DataView::Followed { .. } => Some(LocalStep::Follow),
            DataView::Unusable { defect: Defect::WalNotMounted, .. } => None,
            // Data that the copy replaces stays on the volume for good.
            DataView::Absent | DataView::Partial | DataView::Unusable { .. } => Some(LocalStep::CopySource),
            DataView::Ready { system_id, .. } => Some(LocalStep::Adopt { system_id: system_id.clone() }),
            DataView::OtherVersion { .. } | DataView::Foreign(_) => None,
        },
        (Some(StandbyRequest::Follow), Some(_)) => wait("the Lease names a primary, but promote is not set"),
        (Some(StandbyRequest::Promote), Some(holder)) if register.system_id.is_none() => match input.data {
            DataView::Followed { .. } if holder.pod_uid == input.pod_uid && !register.state().is_term_over() => {
                Some(LocalStep::TakeOver)
            }
            DataView::Ready { .. } => None,
            _ => wait("waiting until the promotion is complete"),
        },
        _ if is_followed && register.system_id.is_none() => Some(LocalStep::Fail(
            "its volume holds the data of a standby, but the cluster has no spec.bootstrap.recovery.target.standby"
                .to_owned(),
        )),
        (_, holder) => match (input.data, holder) {
            (DataView::Followed { system_id }, _) if register.system_id.as_ref() != Some(system_id) => {
                Some(LocalStep::Fail(format!(
                    "its volume holds a standby of another database (system identifier {system_id})"
                )))
            }
            (DataView::Followed { .. }, Some(holder)) if holder.pod != input.pod && !register.is_sealing() => {
                Some(LocalStep::Join { upstream: holder.pod.clone() })
            }
            _ => None,
        },
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::{
        register::{MemberId, Register, Term},
        transitions::register_bootstrapped,
    };

    use super::*;
    use crate::{decide::decide_local, volume::local_state::LocalState};

    fn followed() -> DataView {
        DataView::Followed { system_id: "7".to_owned() }
    }

    fn held_by(pod: &str, system_id: Option<&str>) -> Register {
        let known = Register { system_id: system_id.map(str::to_owned), ..Register::default() };
        register_bootstrapped(&known, pod, &format!("uid-{pod}"), 0)
    }

    fn decide(
        standby: Option<StandbyRequest>,
        register: &Register,
        data: &DataView,
        postgres: &PostgresView,
    ) -> LocalStep {
        let (pod, pod_uid) = ("c-0", "uid-c-0");
        decide_local(&LocalInput { pod, pod_uid, register, data, postgres, instances: 2, diverged: false, standby })
    }

    #[test]
    fn without_promote_no_register_and_no_volume_leads_to_a_primary() {
        let led = LocalState {
            term: Term(1),
            promoted_term: Term(1),
            was_primary: true,
            ..LocalState::new(MemberId("m".into()))
        };
        let all_data =
            [DataView::Absent, DataView::Partial, followed(), DataView::Ready { local: led, system_id: "7".into() }];
        let registers =
            [Register::default(), held_by("c-0", None), held_by("c-0", Some("7")), held_by("c-1", Some("7"))];
        let standing_by = PostgresView::Standby { ready: true, upstream: None };
        for (data, register) in all_data.iter().flat_map(|data| registers.iter().map(move |register| (data, register)))
        {
            let decide = |postgres| decide(Some(StandbyRequest::Follow), register, data, postgres);
            assert!(matches!(decide(&PostgresView::Primary), LocalStep::StopNow(_)), "{data:?} {register:?}");
            for step in [&PostgresView::Stopped, &PostgresView::Died, &standing_by].map(decide) {
                assert!(!crate::decide::is_for_primaries(&step), "{step:?} for {data:?} {register:?}");
            }
        }
    }

    #[test]
    fn only_the_holder_is_promoted_and_the_others_join_it_afterwards() {
        let decide = |request, register: &Register| decide(request, register, &followed(), &PostgresView::Stopped);
        let promote = Some(StandbyRequest::Promote);
        assert_eq!(decide(promote, &Register::default()), LocalStep::Follow);
        assert_eq!(decide(promote, &held_by("c-0", None)), LocalStep::TakeOver);
        assert!(matches!(decide(promote, &Register { released: true, ..held_by("c-0", None) }), LocalStep::Wait(_)));
        assert!(matches!(decide(promote, &held_by("c-1", None)), LocalStep::Wait(_)));
        for request in [promote, None] {
            assert_eq!(decide(request, &held_by("c-1", Some("7"))), LocalStep::Join { upstream: "c-1".to_owned() });
            assert!(matches!(decide(request, &held_by("c-1", Some("8"))), LocalStep::Fail(_)));
        }
    }

    #[test]
    fn a_cluster_that_is_no_standby_does_not_begin_over_followed_data() {
        let step = decide(None, &held_by("c-0", None), &followed(), &PostgresView::Stopped);
        assert!(matches!(step, LocalStep::Fail(why) if why.contains("target.standby")));
    }
}
