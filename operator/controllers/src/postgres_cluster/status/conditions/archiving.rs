//! Whether WAL reaches the object store.

use pgherd_core::{agent_api::ArchiveStatus, backup::fault::StoreFault, message::render_command};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{ARCHIVING, STORE_USABLE},
        postgres_cluster::RolloutPhase,
    },
};

use super::{Draft, StatusInput};
use crate::{condition::Status, postgres_cluster::validate::Closure};

/// The fields of the spec that a pod takes up only with a restart begin with this if they name a Secret of the object store.
const STORE_SECRETS: &str = "/backup/";

/// The phase of the rollout that brings the pods the Secrets of the object store, if there is one.
fn find_secrets_rollout<'a>(input: &'a StatusInput<'_>) -> Option<&'a RolloutPhase> {
    let rollout = input.rollout()?;
    let mut secrets = input.cluster.rolled.iter().filter(|(field, _)| field.starts_with(STORE_SECRETS));
    secrets.any(|(field, name)| rollout.worked.get(field) != Some(name)).then_some(&rollout.phase)
}

/// The instances are restarting to get the Secrets of the object store. Until then an upload can't succeed, and nothing needs repair.
pub(in super::super) fn is_archiving_pending(input: &StatusInput<'_>) -> bool {
    find_secrets_rollout(input) == Some(&RolloutPhase::Running)
}

pub(super) fn archiving(input: &StatusInput<'_>) -> Draft {
    if input.cluster.store.is_none() {
        return Draft::new(
            ARCHIVING,
            Status::Unknown,
            Reason::NotConfigured,
            "no object store is configured: WAL is not archived",
        );
    }
    if let Some(closure) = input.cluster.closure {
        let message = match closure {
            Closure::OtherData => "archiving begins when the cluster admits clients: see the condition Ready",
            Closure::Unmasked => {
                "archiving begins when the data is proven to be masked: see the condition ScriptsCurrent"
            }
        };
        return Draft::new(ARCHIVING, Status::Unknown, Reason::ArchivingPending, message);
    }
    let Some(archive) = input.holder_status().filter(|status| status.is_primary).map(|status| &status.archive) else {
        let unknown = || Draft::new(ARCHIVING, Status::Unknown, Reason::NoPrimary, "there is no primary that archives");
        return input.published(ARCHIVING).map_or_else(unknown, Draft::kept);
    };
    if let Some(message) = find_replaced_archiver(input) {
        return Draft::new(ARCHIVING, Status::False, Reason::WalDiscarded, message);
    }
    let keepers =
        input.observed.pods.iter().filter(|pod| pod.status().is_some_and(|status| status.archive.left_over > 0));
    let keepers = keepers.map(|pod| pod.name.as_str()).collect::<Vec<_>>().join(", ");
    // An agent that has just started does not know what it archived before.
    let worked = archive.last_archived.is_some() || input.was_true(ARCHIVING);
    // The first segment may take minutes, and would fail as the look did.
    let foreseen = archive.first_look_error.as_ref().or(archive.window_error.as_ref()).filter(|_| !worked);
    let error = archive.last_error.as_ref().or(foreseen);
    if is_archiving_pending(input) && !archive.refused && (error.is_some() || !worked) {
        let message = "archiving begins when the instances have restarted";
        return Draft::new(ARCHIVING, Status::Unknown, Reason::ArchivingPending, message);
    }
    if let Some(error) = error {
        let mut message = format!("WAL is not archived: {error}");
        // An agent knows only the CA's file.
        if matches!(find_fault(archive), Some(StoreFault::Settings | StoreFault::Tls))
            && let Some(secret) = input.cluster.store.as_ref().and_then(|store| store.ca_secret.as_ref())
        {
            message.push_str(&format!("; spec.backup.objectStore.caSecretRef names the Secret {secret}"));
        }
        if !keepers.is_empty() {
            message.push_str(&format!("; keep the volumes of {keepers}: they hold WAL that is not archived yet"));
        }
        let reason = match find_secrets_rollout(input) {
            _ if archive.refused => Reason::ArchiveRefused,
            Some(RolloutPhase::Pending) => Reason::ArchivingNeedsRestart,
            _ => Reason::ArchiveFailing,
        };
        return Draft::new(ARCHIVING, Status::False, reason, message);
    }
    if archive.is_stalled {
        let pod = input.holder_status().map_or("the primary", |primary| &primary.pod);
        let message = format!("{pod} has archived nothing for five minutes, although finished WAL is waiting");
        return Draft::new(ARCHIVING, Status::False, Reason::ArchiverStalled, message);
    }
    if !worked {
        return Draft::new(ARCHIVING, Status::Unknown, Reason::NothingArchivedYet, "no WAL segment was complete yet");
    }
    describe_held_encryption(input).unwrap_or_else(|| describe_working(archive, &keepers))
}

/// Nobody has to act while the instances are restarting anyway.
fn describe_held_encryption(input: &StatusInput<'_>) -> Option<Draft> {
    let how = if input.cluster.held_recipients.as_ref()?.is_empty() { "unencrypted" } else { "with the earlier keys" };
    let message = format!(
        "WAL reaches the object store {how}, until a restart gives the instances the Secret of spec.backup.encryption"
    );
    (!is_archiving_pending(input)).then(|| Draft::new(ARCHIVING, Status::True, Reason::EncryptionNeedsRestart, message))
}

/// `keepers` are the instances that still have WAL from their time as the primary.
fn describe_working(archive: &ArchiveStatus, keepers: &str) -> Draft {
    let mut message = "WAL reaches the object store".to_owned();
    if !keepers.is_empty() {
        message.push_str(&format!("; WAL from an earlier primary is still being archived by {keepers}"));
    }
    if let Some(error) = &archive.window_error {
        message.push_str(&format!("; what can be restored is not known: {error}"));
    }
    if let Some(risk) = &archive.risk {
        message.push_str(&format!("; {risk}"));
    }
    let reason = if archive.window_error.is_some() { Reason::WindowUnknown } else { Reason::Archiving };
    Draft::new(ARCHIVING, Status::True, reason, message)
}

/// With another archiver no upload fails, because pgherd is not asked for any.
fn find_replaced_archiver(input: &StatusInput<'_>) -> Option<String> {
    let primary = input.holder_status()?;
    let name = primary
        .altered_parameters
        .iter()
        .find(|name| matches!(name.as_str(), "archive_command" | "archive_library"))?;
    Some(format!(
        "ALTER SYSTEM has set {name} on {}, so PostgreSQL discards WAL that pgherd has not archived. Reset it there{}",
        primary.pod,
        render_command(format!("ALTER SYSTEM RESET {name};")) + &render_command("SELECT pg_reload_conf();")
    ))
}

/// The cause behind `ArchiveFailing`, `NotArchiving` and `WindowUnknown`, by which the plugin chooses its advice.
pub(super) fn store_usable(input: &StatusInput<'_>) -> Option<Draft> {
    if input.cluster.store.is_none() || is_archiving_pending(input) {
        return None;
    }
    let Some(primary) = input.holder_status().filter(|status| status.is_primary) else {
        return input.published(STORE_USABLE).map(Draft::kept);
    };
    let reason = name_fault(find_fault(&primary.archive)?);
    Some(Draft::new(
        STORE_USABLE,
        Status::False,
        reason,
        "requests to the object store fail; the condition Archiving has the error",
    ))
}

/// The cause of the error that the conditions show.
fn find_fault(archive: &ArchiveStatus) -> Option<StoreFault> {
    match (&archive.last_error, archive.first_look_error.as_ref().or(archive.window_error.as_ref())) {
        (Some(_), _) => archive.last_fault,
        (None, Some(_)) => archive.look_fault,
        (None, None) => None,
    }
}

fn name_fault(fault: StoreFault) -> Reason {
    match fault {
        StoreFault::NoSecret => Reason::SecretNotFound,
        StoreFault::Credentials => Reason::WrongCredentials,
        StoreFault::NoIdentity => Reason::NoCredentials,
        StoreFault::NoBucket => Reason::NoSuchBucket,
        StoreFault::Settings => Reason::StoreConfig,
        StoreFault::Tls => Reason::StoreTls,
        StoreFault::Unreachable => Reason::StoreUnreachable,
        StoreFault::Other => Reason::StoreFailed,
    }
}
