//! The lines of `status` about a move by streaming.

use pgherd_crds::v1alpha1::postgres_cluster::{FormerServerState, OutsideReplicaState};

use super::layout::size;
use crate::objects::Cluster;

/// A lockout that is certain is shown as a trouble instead.
pub(super) fn describe_clients(cluster: &Cluster) -> Option<String> {
    cluster.standby().lockouts.iter().find(|lockout| !lockout.is_certain()).map(|lockout| lockout.message.clone())
}

pub(super) fn describe_failback(cluster: &Cluster) -> Option<String> {
    let way = cluster.standby().way_back.as_ref()?;
    Some(if way.ready { "ready".to_owned() } else { format!("not ready: {}", way.obstacles.join(". Also, ")) })
}

pub(super) fn describe_former_server(cluster: &Cluster) -> Option<String> {
    let former = cluster.standby().former_server.clone()?;
    let message = former.message.unwrap_or_default();
    Some(match former.state {
        FormerServerState::TakesWrites => format!("TAKES WRITES: {message}"),
        FormerServerState::Replica | FormerServerState::Replaced => message,
        FormerServerState::Gone => "no host answers".to_owned(),
        FormerServerState::Unknown => format!("unknown: {message}"),
    })
}

pub(super) fn describe_outside_replica(cluster: &Cluster) -> Option<String> {
    let replica = cluster.status.outside_replica.clone()?;
    let state = match replica.state {
        OutsideReplicaState::NeverConnected => "has not connected yet",
        OutsideReplicaState::Streaming => "streams",
        OutsideReplicaState::Stalled => "REPLAYS NOTHING",
        OutsideReplicaState::Disconnected => "is not connected",
        OutsideReplicaState::Other => &cluster.words.outside_replica.state,
    };
    let at = replica.replay_lsn.map(|lsn| format!(", at {lsn}")).unwrap_or_default();
    let lag = replica.lag_bytes.map(|bytes| format!(", {} behind", size(bytes))).unwrap_or_default();
    Some(format!("the outside replica {state}{at}{lag}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn each_finding_of_a_move_has_a_line_and_other_clusters_have_none() {
        let describe = |status: &Value| {
            let all = [describe_clients, describe_failback, describe_former_server, describe_outside_replica];
            Vec::from_iter(all.iter().filter_map(|describe| describe(typed(&json!({"status": status})))))
        };
        assert_eq!(describe(&json!({"standby": {"phase": "Following"}})), [""; 0]);
        let lockouts = json!([{"cause": "Password", "message": "certain"}, {"cause": "MaybeTls", "message": "maybe"}]);
        let before = json!({"standby": {"lockouts": lockouts, "wayBack": {"ready": false, "obstacles": ["a", "b"]}}});
        assert_eq!(describe(&before), ["maybe", "not ready: a. Also, b"]);
        let after = json!({
            "standby": {"formerServer": {"state": "Gone"}},
            "outsideReplica": {"state": "Stalled", "replayLsn": "0/A", "lagBytes": 7},
        });
        assert_eq!(describe(&after), ["no host answers", "the outside replica REPLAYS NOTHING, at 0/A, 7 B behind"]);
    }
}
