//! The condition `SoleWriter` after a move: the server that this cluster replaces, or the one that should only follow, takes writes too.
//! pgherd only reports that.

use pgherd_crds::{
    Reason,
    v1alpha1::{conditions::SOLE_WRITER, postgres_cluster::FormerServerState},
};

use super::{Draft, StatusInput};
use crate::{condition::Status, postgres_cluster::status::standby::find_former_server};

/// Only there while the spec names the other server.
pub(super) fn former_server_writes(input: &StatusInput<'_>) -> Option<Draft> {
    let migration = input.migration.filter(|_| input.cluster.migration.is_some());
    let message =
        migration.and_then(|it| it.former_server_writes.clone()).or_else(|| describe_streamed_source(input))?;
    Some(Draft::new(SOLE_WRITER, Status::False, Reason::FormerServerWrites, message))
}

fn describe_streamed_source(input: &StatusInput<'_>) -> Option<String> {
    let former = find_former_server(input).filter(|former| former.state == FormerServerState::TakesWrites)?;
    Some(format!(
        "the server from which this cluster has taken over takes writes again: {}. Clients with the old address write there, and this \
         cluster never gets those rows. Stop that server, and keep its data until you have compared it",
        former.message.unwrap_or_default()
    ))
}
