//! Whether clients can use what the cluster has: a primary serves, and yet a database can't be opened by anybody.

use pgherd_crds::{Reason, v1alpha1::conditions::ACCESSIBLE};

use super::{Draft, StatusInput, name_some};
use crate::condition::Status;

/// None where nothing is known to be closed: it is worth no line then.
pub(super) fn accessible(input: &StatusInput<'_>) -> Option<Draft> {
    if let Some(refusal) = find_refusal(input) {
        return Some(refusal);
    }
    let primary = input.holder_status().filter(|status| status.is_primary);
    if let Some(health) = primary.map(|primary| &primary.health)
        && let Some(name) = &health.dropped_database
    {
        let message =
            health.dropped_database_advice.clone().unwrap_or_else(|| format!("the database {name:?} was dropped"));
        return Some(Draft::new(ACCESSIBLE, Status::False, Reason::DatabaseDropped, message));
    }
    if let Some(error) = primary.and_then(|primary| primary.health.housekeeping_error.as_ref()) {
        let message = format!("the primary serves, but its roles or databases are incomplete: {error}");
        return Some(Draft::new(ACCESSIBLE, Status::False, Reason::HousekeepingFailed, message));
    }
    let found = primary.and_then(|primary| Some((primary.closed_databases.as_ref()?, primary.closed_roles.as_ref()?)));
    let Some((databases, roles)) = found else {
        // A new primary has yet to look.
        let of_look = [Reason::Md5Passwords, Reason::LocaleMissing, Reason::DatabaseDropped];
        return input
            .published(ACCESSIBLE)
            .filter(|known| of_look.iter().any(|it| known.reason == *it))
            .map(Draft::kept);
    };
    let mut texts = Vec::new();
    if !databases.is_empty() {
        let names = name_some(databases);
        texts.push(format!(
            "{names} can't be opened, because the image lacks the locale: set spec.image to one that has it"
        ));
    }
    if !roles.is_empty() {
        let names = name_some(roles);
        texts.push(format!(
            "{names} can't log in, because the password is stored as MD5: set a new one, or allow the method md5 in spec.postgresql.pgHba"
        ));
    }
    let reason = if databases.is_empty() { Reason::Md5Passwords } else { Reason::LocaleMissing };
    (!texts.is_empty()).then(|| Draft::new(ACCESSIBLE, Status::False, reason, texts.join("; ")))
}

/// An instance refuses its agent, or all new clients.
fn find_refusal(input: &StatusInput<'_>) -> Option<Draft> {
    let all = || input.observed.pods.iter().filter_map(|pod| pod.status());
    if let Some((pod, said)) = all().find_map(|status| Some((&status.pod, status.health.refused_session.as_ref()?))) {
        let message =
            format!("{pod} refuses pgherd, which needs the superuser postgres and the database postgres: {said}");
        return Some(Draft::new(ACCESSIBLE, Status::False, Reason::SessionRefused, message));
    }
    let full: Vec<String> = all().filter(|it| it.health.are_connections_taken).map(|it| it.pod.clone()).collect();
    let message =
        format!("all connections of {} are taken (max_connections), so new clients are refused", name_some(&full));
    (!full.is_empty()).then(|| Draft::new(ACCESSIBLE, Status::False, Reason::ConnectionsTaken, message))
}
