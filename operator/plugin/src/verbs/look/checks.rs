//! Decides whether rows may go from a copy into a cluster. Pure.

use pgherd_crds::v1alpha1::{conditions::READY, postgres_cluster::MemberStatus};

use crate::{
    error::{Error, Result},
    objects::{Cluster, Text},
    screens::layout::size,
};

/// The primaries of the copy and of the running cluster.
pub(super) fn choose_pods<'a>(copy: &'a Cluster, cluster: &'a Cluster) -> Result<(&'a str, &'a str)> {
    let (copy_name, name) = (copy.name(), cluster.name());
    Err(Error::Refused(match (copy.primary(), cluster.primary()) {
        _ if copy_name == name || copy.recovery().is_none() => {
            format!("{copy_name} is no restored copy of {name}.")
        }
        _ if copy.spec.backup.is_some() => {
            format!(
                "{copy_name} has backups of its own, so it may be in use, and its rows may have changed. Use --before or --at instead."
            )
        }
        _ if copy.spec.scripts.as_ref().is_some_and(|scripts| !scripts.is_empty()) => {
            format!(
                "the scripts of {copy_name} may have masked its rows, which must not reach {name}. Use --before or --at instead."
            )
        }
        _ if copy.condition(READY, "True").is_none() => format!("{copy_name} is not ready."),
        _ if copy.status.system_id != cluster.status.system_id => {
            format!("{copy_name} is a copy of another database system than {name}.")
        }
        (Some(from), Some(into)) => return refuse_migration(cluster).map(|()| (from, into)),
        (None, _) => format!("{copy_name} has no primary."),
        (_, None) => format!("{name} has no primary."),
    }))
}

pub(super) fn refuse_migration(cluster: &Cluster) -> Result<()> {
    if cluster.status.migration.as_ref().is_some_and(|migration| migration.phase.is_begun()) {
        let name = cluster.name();
        return Err(Error::Refused(format!("{name} is being migrated, and a new table would stop the replication.")));
    }
    Ok(())
}

/// Like [`require_room`], but a whole database is too large to risk on a primary whose free space is unknown.
pub(super) fn require_known_room(cluster: &Cluster, bytes: i64) -> Result<()> {
    let primary = cluster.status.primary.text();
    if cluster.member(primary).and_then(find_free_bytes).is_none() {
        return Err(Error::Refused(format!("the status does not say how much room {primary} has. Try again later.")));
    }
    require_room(cluster, bytes)
}

/// `bytes` is the size of what comes back. It is written three times: into the stage, into the table, and into the WAL.
pub(super) fn require_room(cluster: &Cluster, bytes: i64) -> Result<()> {
    let needed = bytes.saturating_mul(3);
    let is_too_full = |member: &&MemberStatus| find_free_bytes(member).is_some_and(|free| free < needed);
    match cluster.status.members.iter().find(is_too_full) {
        Some(member) => Err(Error::Refused(format!(
            "the rows need {} on the volume of {}. Raise spec.storage.size first.",
            size(needed),
            member.pod
        ))),
        None => Ok(()),
    }
}

fn find_free_bytes(member: &MemberStatus) -> Option<i64> {
    member.volume.as_ref().map(|volume| volume.size_bytes / 100 * (100 - i64::from(volume.used_percent)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::tests::typed;

    /// The object with another value at a path with dots.
    fn with(mut object: Value, path: &str, value: Value) -> Value {
        *path.split('.').fold(&mut object, |object, key| &mut object[key]) = value;
        object
    }

    fn cluster() -> Value {
        let members = json!([{"pod": "shop-0", "volume": {"sizeBytes": 1000, "usedPercent": 80}}]);
        json!({"metadata": {"name": "shop"}, "status": {"primary": "shop-0", "systemId": "7", "members": members}})
    }

    #[test]
    fn only_an_unmasked_copy_of_the_same_system_without_backups_is_used() {
        let status = json!({"primary": "copy-0", "systemId": "7", "conditions": [{"type": "Ready", "status": "True"}]});
        let copy = json!({"metadata": {"name": "copy"}, "spec": {"bootstrap": {"recovery": {}}}, "status": status});
        assert_eq!(choose_pods(typed(&copy), typed(&cluster())).unwrap(), ("copy-0", "shop-0"));
        for (path, value, words) in [
            ("metadata.name", json!("shop"), "no restored copy"),
            ("spec.bootstrap", Value::Null, "no restored copy"),
            ("spec.backup", json!({}), "backups of its own"),
            ("spec.scripts", json!([{}]), "masked"),
            ("status.conditions", json!([]), "not ready"),
            ("status.systemId", json!("8"), "another database system"),
        ] {
            let refusal =
                choose_pods(typed(&with(copy.clone(), path, value)), typed(&cluster())).unwrap_err().to_string();
            assert!(refusal.contains(words), "{refusal}");
        }
        assert!(
            choose_pods(typed(&copy), typed(&with(cluster(), "status.migration.phase", json!("Following")))).is_err()
        );
    }

    #[test]
    fn each_instance_needs_room_for_three_times_the_rows() {
        require_room(typed(&cluster()), 66).unwrap();
        assert!(
            require_room(typed(&cluster()), 67).unwrap_err().to_string().contains("need 201 B on the volume of shop-0")
        );
    }

    #[test]
    fn a_whole_database_needs_room_that_is_known() {
        require_known_room(typed(&cluster()), 66).unwrap();
        assert!(require_known_room(typed(&cluster()), 67).is_err());
        let silent = with(cluster(), "status.members", json!([{"pod": "shop-0"}]));
        assert!(require_known_room(typed(&silent), 1).unwrap_err().to_string().contains("how much room shop-0 has"));
    }
}
