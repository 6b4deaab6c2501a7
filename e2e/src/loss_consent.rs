//! The consent that lets a major upgrade or its rollback discard data, as a user takes it from the status.

use pgherd_crds::{PostgresClusterStatus, names::keys, v1alpha1::conditions::CHANGES_PROCEED};

use crate::{
    Result,
    cluster::{Cluster, TIMEOUT, describe},
    kubectl::kubectl,
    wait::{Polled, until},
};

/// The command that the status prints, if it asks for consent.
#[must_use]
pub fn find_command(status: &PostgresClusterStatus) -> Option<&str> {
    status.condition(CHANGES_PROCEED)?.message.lines().find(|line| line.contains(keys::ACCEPT_LOSS))
}

/// Waits until the status prints that command.
///
/// # Errors
/// If it does not in time.
pub async fn wait_command(cluster: &Cluster) -> Result<String> {
    until("the status to ask for consent", TIMEOUT, async || {
        let status = cluster.status().await?;
        Ok(find_command(&status).map_or_else(|| Polled::NotYet(describe(&status)), |it| Polled::Done(it.to_owned())))
    })
    .await
}

/// Runs a command of [`find_command`].
///
/// # Errors
/// If kubectl fails.
pub async fn run_command(cluster: &Cluster, command: &str) -> Result<()> {
    let arguments: Vec<&str> = command.split(' ').skip(1).collect();
    kubectl(&cluster.namespace, &arguments).await.map(drop)
}
