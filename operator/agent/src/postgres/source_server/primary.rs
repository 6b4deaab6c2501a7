//! What the source's primary says of itself, and whether it may be followed.

use std::collections::BTreeMap;

use pgherd_backup::replication::{ConnectOptions, ReplicationClient, ReplicationError, SILENCE_SETTINGS};
use pgherd_core::{
    cluster::standby::server::{counts_as_synchronous, find_wal_limit},
    postgres::{content::Content, parameters::check_parameter},
};

use super::SourceError;

pub(crate) struct Primary {
    pub(crate) system_id: String,
    pub(crate) content: Content,
    /// The most bytes of WAL that a slot may hold there.
    pub(crate) wal_limit: u64,
}

/// Fails unless an instance of the major version `own` may stream from this host.
pub(crate) async fn check_primary(
    client: &mut ReplicationClient,
    host: &ConnectOptions,
    own: u32,
) -> Result<Primary, SourceError> {
    let failed = |error| SourceError::of_host(host, &error);
    let theirs = client.server_version().await.map_err(failed)? / 10_000;
    if theirs != own {
        return Err(SourceError::Version { theirs, own });
    }
    let names = client.show("synchronous_standby_names").await.map_err(failed)?;
    if counts_as_synchronous(&names, &host.application_name) {
        return Err(SourceError::Synchronous(names));
    }
    observe(client).await.map_err(failed)
}

async fn observe(client: &mut ReplicationClient) -> Result<Primary, ReplicationError> {
    let limit = find_wal_limit(&client.show("max_slot_wal_keep_size").await?, &client.show("max_wal_size").await?);
    let wal_limit = limit.ok_or_else(|| ReplicationError::Protocol("max_wal_size is no size".to_owned()))?;
    let system = client.identify_system().await?;
    let history = client.timeline_history(system.timeline).await?;
    Ok(Primary { system_id: system.system_id, content: Content { history, lsn: system.lsn }, wal_limit })
}

/// The settings that a user could put into the spec. The others are left out, because `primary_conninfo` and the like can hold passwords.
pub(crate) async fn observe_settings(
    client: &mut ReplicationClient,
) -> Result<BTreeMap<String, String>, ReplicationError> {
    let mut settings = client.show_all().await?;
    settings.retain(|name, value| check_parameter(name, value).is_ok() && !SILENCE_SETTINGS.contains(&name.as_str()));
    Ok(settings)
}
