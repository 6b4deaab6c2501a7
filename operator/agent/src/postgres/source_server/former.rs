//! Asks the hosts of a server from which this cluster has taken over. It changes nothing there.

use futures::future::join_all;
use pgherd_backup::replication::ConnectOptions;
use pgherd_core::agent_api::{FormerHost, HostAnswer};
use tokio::time::timeout;

use super::{CONNECT_TIMEOUT, SourceError, SourceServer, ask, name_host};
use crate::postgres::sql::{Session, SqlError};

/// A pooler may append the client's address to the name.
const IS_HERE: &str = "SELECT FROM pg_stat_activity WHERE starts_with(application_name, $1)";

impl SourceServer {
    /// What each host answers. `own` is a session with this instance.
    pub(crate) async fn observe_as_former(&self, system_id: &str, own: &Session) -> Result<Vec<FormerHost>, SqlError> {
        let observe = async |(index, host): (usize, &ConnectOptions)| {
            let host =
                ConnectOptions { application_name: format!("{}_{index}_", host.application_name), ..host.clone() };
            Ok(FormerHost { answer: observe_host(&host, system_id, own).await?, host: name_host(&host) })
        };
        let looks: Vec<_> = self.hosts.iter().enumerate().map(observe).collect();
        join_all(looks).await.into_iter().collect()
    }
}

async fn observe_host(host: &ConnectOptions, system_id: &str, own: &Session) -> Result<HostAnswer, SqlError> {
    let answer = match timeout(CONNECT_TIMEOUT, ask(host)).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) => {
            return Ok(match SourceError::of_host(host, &error) {
                SourceError::Refused { error, .. } => HostAnswer::Refused(error),
                _ => HostAnswer::Silent,
            });
        }
        Err(_) => return Ok(HostAnswer::Silent),
    };
    // A copy of this instance has its identifier, its history and its settings. Only the instance itself has this very session.
    let here = own.query(IS_HERE, &[&host.application_name]).await;
    answer.client.close().await;
    Ok(match (here?.is_empty(), answer.system.system_id == system_id, answer.is_primary) {
        (false, ..) => HostAnswer::Own,
        (_, false, _) => HostAnswer::OtherDatabase,
        (.., true) => HostAnswer::Primary,
        (.., false) => HostAnswer::Replica,
    })
}
