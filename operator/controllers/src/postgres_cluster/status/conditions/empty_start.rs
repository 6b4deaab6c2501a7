//! Why a new cluster does not start empty, and the ways on.

use pgherd_core::{agent_api::EmptyStartRefusal, message::render_command};
use pgherd_crds::{Reason, consent::Consent};

use super::{StatusInput, Why, why};
use crate::postgres_cluster::validate::{EmptyStart, ValidatedCluster, build_restore_patch};

/// What the first holder has found, from its first look at the object store on.
pub(super) fn find_refusal(input: &StatusInput<'_>) -> Option<Why> {
    let ValidatedCluster { name, namespace, uid, empty_start, .. } = input.cluster;
    let EmptyStart::Guarded(guarded) = empty_start else { return None };
    let refusal = find_reported(input)?;
    let annotate = render_command(Consent::StartEmpty.offer(uid).render_command(name, namespace));
    Some(match refusal {
        EmptyStartRefusal::StoreFails(_) => {
            let message = format!(
                "{refusal}. pgherd keeps asking. To start empty without an answer, annotate the cluster{annotate}"
            );
            why(Reason::WaitingForStore, message)
        }
        EmptyStartRefusal::BackupsFound(found) => {
            let patch = build_restore_patch(guarded, name, namespace, found);
            let patch = render_command(format!("kubectl patch pgc {name} -n {namespace} --type=merge -p '{patch}'"));
            let message = format!(
                "{found}, so the cluster does not start empty. To restore them, patch the cluster{patch}. To start empty this one time, \
                 annotate it{annotate}. For a throwaway cluster that always starts empty, set spec.backup.restoreOnCreate to Never"
            );
            why(Reason::BackupsFound, message)
        }
    })
}

/// A store that is only starting needs nobody, and a stall would fail the sync of a GitOps tool. So it must have failed for a minute.
pub(super) fn find_lasting_refusal(input: &StatusInput<'_>) -> Option<Why> {
    let repeats = input.holder_status()?.health.repeated_error.is_some();
    let is_final = matches!(find_reported(input)?, EmptyStartRefusal::BackupsFound(_));
    find_refusal(input).filter(|_| repeats || is_final)
}

fn find_reported<'a>(input: &'a StatusInput<'_>) -> Option<&'a EmptyStartRefusal> {
    input.holder_status().filter(|status| status.member.is_none())?.resume.as_ref()?.refusal.as_ref()
}
