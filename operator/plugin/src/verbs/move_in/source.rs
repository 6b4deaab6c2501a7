//! All that the move reads from a Cluster of CloudNativePG, and writes into it. The patches are merge patches. Pure.

use serde_json::{Value, json};

use super::stage::Names;
use crate::{
    api::Kind,
    error::{Error, Result},
    json::Fields,
};

const VERSION: &str = "postgresql.cnpg.io/v1";
pub(super) const CLUSTERS: Kind = Kind(VERSION, "clusters");
pub(super) const POOLERS: Kind = Kind(VERSION, "poolers");
/// These name their Cluster in `spec.cluster`.
pub(super) const DEPENDANTS: [Kind; 3] = [Kind(VERSION, "scheduledbackups"), POOLERS, Kind(VERSION, "databases")];
pub(super) const OBJECT_STORES: Kind = Kind("barmancloud.cnpg.io/v1", "objectstores");

/// CloudNativePG keeps PostgreSQL stopped in the instances that this annotation lists.
pub(super) const FENCE: &str = "cnpg.io/fencedInstances";
/// `NEW/CALL` says that the fence is for the move to the cluster NEW, and which call of the verb may promote or lift the fence.
pub(super) const MARK: &str = "pgherd.dev/move-in";
/// PostgreSQL starts as a replica while this file exists.
pub(super) const STANDBY_SIGNAL: &str = "/var/lib/postgresql/data/pgdata/standby.signal";

fn list_fenced(old: &Value) -> Option<Vec<String>> {
    serde_json::from_str(old.at("metadata.annotations")[FENCE].as_str().filter(|text| !text.is_empty()).unwrap_or("[]"))
        .ok()
}

pub(super) fn is_fenced(old: &Value) -> bool {
    list_fenced(old).is_some_and(|names| names == ["*"])
}

pub(super) fn has_any_fence(old: &Value) -> bool {
    list_fenced(old).is_none_or(|names| !names.is_empty())
}

/// The new cluster and the call.
pub(super) fn read_mark(old: &Value) -> Option<(&str, &str)> {
    old.at("metadata.annotations")[MARK].as_str()?.split_once('/')
}

pub(super) fn is_replica_of(old: &Value, new: &str) -> bool {
    old.at("spec.replica.enabled") == true && old.text("spec.replica.source") == new
}

pub(super) fn is_being_demoted(old: &Value) -> bool {
    old.at("status.switchReplicaClusterStatus.inProgress") == true
}

/// The primary's pod. A fence during a switchover could leave the last commits on another instance.
pub(super) fn find_primary(old: &Value) -> Result<&str> {
    let name = old.name();
    match old.given("status.currentPrimary") {
        _ if old.at("metadata.annotations")["cnpg.io/hibernation"] == "on" => {
            Err(Error::Refused(format!("{name} hibernates. Wake it first.")))
        }
        Some(pod) if pod == old.text("status.targetPrimary") => Ok(pod),
        _ => Err(Error::Refused(format!("{name} is choosing its primary. Wait until it is healthy."))),
    }
}

pub(super) fn name_ca_secret(old: &Value) -> String {
    old.given("status.certificates.serverCASecret").map_or_else(|| format!("{}-ca", old.name()), str::to_owned)
}

pub(super) fn render_uri(old: &Value, role: &str, password: &str) -> String {
    // The user's own certificate need not name the Service.
    let mode = if old.given("spec.certificates.serverTLSSecret").is_some() { "?sslmode=verify-ca" } else { "" };
    let password = percent_encoding::utf8_percent_encode(password, percent_encoding::NON_ALPHANUMERIC);
    format!("postgresql://{role}:{password}@{}-rw.{}.svc:5432{mode}", old.name(), old.text("metadata.namespace"))
}

/// None if the login is admitted already. Its rule comes first, because the user's rules may reject everybody else.
pub(super) fn build_admission(old: &Value, role: &str) -> Option<Value> {
    let (rule, rules) =
        (json!(format!("hostssl replication {role} all scram-sha-256")), old.items("spec.postgresql.pg_hba"));
    (!rules.contains(&rule)).then(|| json!({"spec": {"postgresql": {"pg_hba": ([&[rule], rules].concat())}}}))
}

pub(super) fn build_fence(new: &str, call: &str) -> Value {
    json!({"metadata": {"annotations": {FENCE: r#"["*"]"#, MARK: format!("{new}/{call}")}}})
}

pub(super) fn build_release() -> Value {
    json!({"metadata": {"annotations": {FENCE: null, MARK: null}}})
}

/// `raised` has the settings without which the replica would replay nothing. They take effect when CloudNativePG lifts the fence.
pub(super) fn build_demotion(old: &Value, names: &Names, raised: &[(&str, u64)]) -> Value {
    // With channel binding, the new cluster proves that it knows the password. So CloudNativePG needs no Secret of its CA.
    let connection = json!({
        "host": format!("{}-rw.{}.svc", names.new, old.text("metadata.namespace")),
        "user": names.role, "sslmode": "require", "channel_binding": "require",
    });
    let entry = json!({"name": names.new, "connectionParameters": connection, "password": {"name": names.login_secret, "key": "password"}});
    let others = old.items("spec.externalClusters").iter().filter(|other| other["name"] != entry["name"]);
    let entries: Vec<&Value> = others.chain([&entry]).collect();
    let mut spec = json!({"externalClusters": entries, "replica": {"enabled": true, "source": names.new}});
    for (name, value) in raised {
        spec["postgresql"]["parameters"][name] = json!(value.to_string());
    }
    json!({"spec": spec})
}

/// The fields that the move has changed, as they are now.
pub(super) fn select_changes(old: &Value) -> Value {
    let mut postgresql = json!({"pg_hba": old.at("spec.postgresql.pg_hba")});
    for name in pgherd_core::postgres::standby_minimums::NAMES {
        if let Some(value) = old.at("spec.postgresql.parameters").get(name) {
            postgresql["parameters"][name] = value.clone();
        }
    }
    json!({"spec": {"externalClusters": old.at("spec.externalClusters"), "postgresql": postgresql, "replica": old.at("spec.replica")}})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_patches_keep_the_users_rules_and_external_clusters() {
        let (names, rule) = (Names::new("shop", "pg"), "host all all all reject");
        let old = json!({"spec": {"postgresql": {"pg_hba": [rule]}, "externalClusters": [{"name": "a"}, {"name": "shop-pg"}]}});
        let admitted = build_admission(&old, &names.role).unwrap();
        assert_eq!(
            admitted.items("spec.postgresql.pg_hba"),
            ["hostssl replication mover_shop_pg all scram-sha-256", rule]
        );
        assert_eq!(build_admission(&admitted, &names.role), None);

        let demoted = build_demotion(&old, &names, &[("max_wal_senders", 20)]);
        assert_eq!(
            Vec::from_iter(demoted.items("spec.externalClusters").iter().map(|it| it.text("name"))),
            ["a", "shop-pg"]
        );
        assert_eq!(*demoted.at("spec.postgresql"), json!({"parameters": {"max_wal_senders": "20"}}));
        assert!(is_replica_of(&demoted, "shop-pg"));
    }
}
