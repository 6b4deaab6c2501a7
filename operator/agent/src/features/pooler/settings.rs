//! PgBouncer's settings: what pgherd sets, and what a user asks for besides.

use std::{io, path::Path};

use pgherd_core::agent_api::{POOLER_ROLE, POSTGRES_PORT, PoolerConfig, PoolerPeers, PoolerTarget, RESET_ALWAYS};

use super::{
    certificates::{CLIENT_SIDE, SERVER_SIDE},
    peers::render_peers,
};
use crate::{
    network::tls::write_private,
    postgres::{pooler_reset::render_reset, roles::FIND_VERIFIER},
};

/// The configuration's name in the pooler's folder.
pub(super) const FILE: &str = "pgbouncer.ini";
const USERS: &str = "users.txt";
/// A user's value is ignored: it would give all pods the same ID.
pub(super) const PEER_ID: &str = "peer_id";

/// The setting that [`Tuning::pool_size`] changes.
pub(super) const POOL_SIZE: &str = "default_pool_size";

/// Where a PgBouncer listens.
#[derive(Clone, Copy)]
pub(super) struct ListenAddress<'a> {
    /// It has the settings, the certificates and the unix socket.
    pub(super) folder: &'a Path,
    pub(super) address: &'a str,
    pub(super) port: u16,
}

/// Where a PgBouncer passes queries and cancel requests on to.
#[derive(Clone, Copy)]
pub(super) struct Route<'a> {
    /// An instance's pod, or the Service of the replicas.
    pub(super) server: &'a str,
    pub(super) own_pod: &'a str,
    pub(super) peers: &'a PoolerPeers,
}

/// What the pooler adapts to its clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tuning {
    /// None for PgBouncer's own size.
    pub(super) pool_size: Option<u32>,
    /// The name that most transactions have.
    pub(super) application_name: String,
}

/// Whether a client keeps its server connection until it disconnects.
pub(super) fn pools_sessions(config: &PoolerConfig) -> bool {
    config.pool_mode == "session"
}

pub(super) fn name_replica_service(config: &PoolerConfig) -> String {
    format!("{}-ro", config.cluster)
}

pub(super) fn render_pod_host(config: &PoolerConfig, pod: &str) -> String {
    format!("{pod}.{}-pods.{}.svc", config.cluster, config.namespace)
}

/// Renders `pgbouncer.ini`. The operator has checked that the user's parameters change nothing of pgherd's own.
pub(super) fn render_settings(
    config: &PoolerConfig,
    place: ListenAddress<'_>,
    route: Route<'_>,
    tuning: &Tuning,
) -> String {
    let (ListenAddress { folder, address, port }, Route { server, own_pod, peers }) = (place, route);
    let is_service = server == name_replica_service(config);
    let host = if is_service { format!("{server}.{}.svc", config.namespace) } else { render_pod_host(config, server) };
    let file = |name: &str| folder.join(name).display().to_string();
    let own = [
        ("listen_addr", address.to_owned()),
        ("listen_port", port.to_string()),
        ("unix_socket_dir", folder.display().to_string()),
        ("pool_mode", config.pool_mode.clone()),
        (PEER_ID, peers.id_of(own_pod).to_string()),
        // Takes SCRAM where the role's password is stored so.
        ("auth_type", "md5".to_owned()),
        ("auth_file", file(USERS)),
        ("auth_user", POOLER_ROLE.to_owned()),
        ("auth_dbname", "postgres".to_owned()),
        ("auth_query", format!("SELECT name, verifier FROM {FIND_VERIFIER}($1)")),
        ("client_tls_sslmode", if config.plain_clients { "allow" } else { "require" }.to_owned()),
        ("client_tls_cert_file", file(CLIENT_SIDE[0])),
        ("client_tls_key_file", file(CLIENT_SIDE[1])),
        ("server_tls_sslmode", "verify-full".to_owned()),
        ("server_tls_ca_file", file(SERVER_SIDE[0])),
        ("server_tls_cert_file", file(SERVER_SIDE[1])),
        ("server_tls_key_file", file(SERVER_SIDE[2])),
    ];
    let peers = render_peers(peers, folder);
    let mut text = format!("[databases]\n* = host={host} port={POSTGRES_PORT}\n\n{peers}\n[pgbouncer]\n");
    let usual = list_usual(config, tuning).into_iter().filter(|(name, _)| !config.parameters.contains_key(*name));
    for (name, value) in own.into_iter().chain(usual) {
        text.push_str(&format!("{name} = {value}\n"));
    }
    for (name, value) in config.parameters.iter().filter(|(name, _)| *name != PEER_ID) {
        text.push_str(&format!("{name} = {value}\n"));
    }
    text
}

/// What holds unless the user says otherwise.
fn list_usual(config: &PoolerConfig, tuning: &Tuning) -> Vec<(&'static str, String)> {
    // A user who sets that parameter expects PgBouncer's own default, DISCARD ALL.
    let discards_all = pools_sessions(config) || config.parameters.contains_key(RESET_ALWAYS);
    let reset = render_reset(discards_all, config.major_version, &tuning.application_name);
    let mut usual = vec![
        // A primary is reached by its name, and its pod may have another address within seconds.
        ("dns_max_ttl", "1"),
        ("dns_nxdomain_ttl", "1"),
        ("server_login_retry", "1"),
        // Not `options`: a client must be refused rather than lose its schema. The comma keeps PgBouncer before 1.26.1 from
        // looping on an option without a name (CVE-2026-107349).
        ("ignore_startup_parameters", "extra_float_digits,"),
        ("server_reset_query", reset.as_str()),
        (RESET_ALWAYS, if config.skips_reset { "0" } else { "1" }),
        ("max_client_conn", "1000"),
        ("log_connections", "0"),
        ("log_disconnections", "0"),
    ];
    // The Service chooses a replica only for a new connection. So a new replica gets work, and one that lags loses it.
    usual.extend((config.target == PoolerTarget::Replicas).then_some(("server_lifetime", "60")));
    // There is no `tcp_user_timeout`, because it also cuts off a client that reads slowly. The module `lost` does its job.
    let numbers = config.keepalives.to_settings().into_iter().chain(tuning.pool_size.map(|size| (POOL_SIZE, size)));
    let texts = usual.into_iter().map(|(name, value)| (name, value.to_owned()));
    texts.chain(numbers.map(|(name, value)| (name, value.to_string()))).collect()
}

/// Writes the list of users, which has only the pooler's own role, and returns its password. That role logs in to PostgreSQL by a
/// certificate. A random password keeps clients from using its name.
pub(super) fn write_users(folder: &Path) -> io::Result<String> {
    let password = uuid::Uuid::new_v4().to_string();
    write_private(&folder.join(USERS), format!("\"{POOLER_ROLE}\" \"{password}\"\n").as_bytes())?;
    Ok(password)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The configuration has only the required fields.
    fn render(target: &str, parameters: &Value, server: &str) -> String {
        let config = json!({"cluster": "shop", "namespace": "web", "target": target, "poolMode": "session", "parameters": parameters});
        let place = ListenAddress { folder: Path::new("/run/x"), address: "*", port: POSTGRES_PORT };
        let route = Route { server, own_pod: "a", peers: &PoolerPeers::default() };
        let tuning = Tuning { pool_size: Some(40), ..Tuning::default() };
        render_settings(&serde_json::from_value(config).unwrap(), place, route, &tuning)
    }

    #[test]
    fn a_users_setting_takes_the_place_of_a_usual_one() {
        let parameters = json!({"default_pool_size": "25", "max_client_conn": "5000", "peer_id": "1"});
        let text = render("Primary", &parameters, "shop-1");
        assert!(text.starts_with("[databases]\n* = host=shop-1.shop-pods.web.svc port=5432\n"), "{text}");
        let values =
            |name: &str| Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(" = ")));
        let names = ["max_client_conn", "default_pool_size", "peer_id", "client_tls_sslmode", "tcp_keepidle"];
        assert_eq!(names.map(values), [["5000"], ["25"], ["98"], ["require"], ["10"]]);
        let text = render("Replicas", &json!({}), "shop-ro");
        for line in ["* = host=shop-ro.web.svc port=5432", "server_lifetime = 60", "default_pool_size = 40"] {
            assert!(text.lines().any(|known| known == line), "{text}");
        }
    }

    #[test]
    fn the_poolers_own_role_has_a_password_that_cannot_be_guessed() {
        let folder = tempfile::tempdir().unwrap();
        let [first, second] = [(); 2].map(|()| write_users(folder.path()).unwrap());
        assert!(first.len() >= 32 && first != second);
        assert!(std::fs::read_to_string(folder.path().join(USERS)).unwrap().contains(&second));
    }
}
