//! PgBouncer's settings: what pgherd sets, and what a user asks for besides.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use pgherd_core::agent_api::{
    POOLER_ROLE, POSTGRES_PORT, PoolerConfig, PoolerPeers, PoolerTarget, RESET_ALWAYS, paths,
};

use super::peers::render_peers;
use crate::{
    network::tls::write_private,
    postgres::{pooler_reset::render_reset, roles::FIND_VERIFIER},
};

/// The configuration's name in the pooler's folder.
pub const FILE: &str = "pgbouncer.ini";
const USERS: &str = "users.txt";
/// A user's value is ignored: it would give all pods the same ID.
pub(super) const PEER_ID: &str = "peer_id";

/// # Errors
/// If the file can't be read, or is no configuration.
pub fn read_config(path: &Path) -> io::Result<PoolerConfig> {
    Ok(serde_json::from_str(&fs::read_to_string(path)?)?)
}

pub(super) fn name_replica_service(config: &PoolerConfig) -> String {
    format!("{}-ro", config.cluster)
}

pub(super) fn render_pod_host(config: &PoolerConfig, pod: &str) -> String {
    format!("{pod}.{}-pods.{}.svc", config.cluster, config.namespace)
}

/// Renders `pgbouncer.ini` for the pooler `own_pod`. `server` is an instance's pod, or the Service of the replicas. The operator has checked the user's settings.
#[must_use]
pub fn render_settings(
    config: &PoolerConfig,
    server: &str,
    own_pod: &str,
    peers: &PoolerPeers,
    folder: &Path,
) -> String {
    let is_service = server == name_replica_service(config);
    let host = if is_service { format!("{server}.{}.svc", config.namespace) } else { render_pod_host(config, server) };
    let file = |name: &str| folder.join(name).display().to_string();
    let own = [
        ("listen_addr", "*".to_owned()),
        ("listen_port", POSTGRES_PORT.to_string()),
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
    // A user who sets that parameter expects PgBouncer's own default, DISCARD ALL.
    let discards_all = config.pool_mode == "session" || config.parameters.contains_key(RESET_ALWAYS);
    let reset = render_reset(discards_all, config.major_version);
    // A primary is reached by its name, and its pod may have another address within seconds. Whoever is gone must not hold clients for long.
    let usual = [
        ("dns_max_ttl", "1"),
        ("dns_nxdomain_ttl", "1"),
        ("server_login_retry", "1"),
        ("tcp_user_timeout", "5000"),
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
    let of_replicas = (config.target == PoolerTarget::Replicas).then_some(("server_lifetime", "60"));
    let peers = render_peers(peers, folder);
    let mut text = format!("[databases]\n* = host={host} port={POSTGRES_PORT}\n\n{peers}\n[pgbouncer]\n");
    for (name, value) in own {
        text.push_str(&format!("{name} = {value}\n"));
    }
    for (name, value) in usual.iter().chain(&of_replicas).filter(|(name, _)| !config.parameters.contains_key(*name)) {
        text.push_str(&format!("{name} = {value}\n"));
    }
    for (name, value) in config.parameters.iter().filter(|(name, _)| *name != PEER_ID) {
        text.push_str(&format!("{name} = {value}\n"));
    }
    text
}

/// Files in the pooler's folder: what clients are shown.
const CLIENT_SIDE: [&str; 2] = ["client.crt", "client.key"];
/// And what servers are verified by and shown.
const SERVER_SIDE: [&str; 3] = ["server-ca.crt", "pooler.crt", "pooler.key"];

/// Certificates and keys as they are mounted.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificates(Vec<(&'static str, Vec<u8>)>);

impl Certificates {
    /// # Errors
    /// If one of them can't be read.
    pub fn read(config: &PoolerConfig) -> io::Result<Self> {
        let shown = Path::new(if config.has_own_certificate { paths::POOLER_TLS } else { paths::TLS });
        let files = [(CLIENT_SIDE[0], shown.join("tls.crt")), (CLIENT_SIDE[1], shown.join("tls.key"))];
        let files = files.into_iter().chain(SERVER_SIDE.map(|name| (name, Path::new(paths::TLS).join(name))));
        let read = |(name, path): (&'static str, PathBuf)| match fs::read(&path) {
            Ok(content) => Ok((name, content)),
            Err(error) => Err(io::Error::new(error.kind(), format!("failed to read {}: {error}", path.display()))),
        };
        files.map(read).collect::<io::Result<_>>().map(Self)
    }

    /// Writes them, and the list of users: the pooler's own. That logs in by certificate; a random password keeps clients from using its name.
    ///
    /// # Errors
    /// If that fails.
    pub fn write(&self, folder: &Path) -> io::Result<()> {
        for (name, content) in &self.0 {
            write_private(&folder.join(name), content)?;
        }
        let password = uuid::Uuid::new_v4();
        write_private(&folder.join(USERS), format!("\"{POOLER_ROLE}\" \"{password}\"\n").as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_users_setting_takes_the_place_of_a_usual_one() {
        let config = PoolerConfig {
            cluster: "shop".into(),
            namespace: "web".into(),
            target: PoolerTarget::Primary,
            pool_mode: "transaction".into(),
            parameters: [("default_pool_size", "25"), ("max_client_conn", "5000"), ("peer_id", "1")]
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
            skips_reset: false,
            major_version: None,
            plain_clients: false,
            has_own_certificate: false,
            serves_metrics: false,
        };
        let text = render_settings(&config, "shop-1", "a", &PoolerPeers::default(), Path::new("/run/x"));
        assert!(text.starts_with("[databases]\n* = host=shop-1.shop-pods.web.svc port=5432\n"), "{text}");
        let values = |name: &str| text.lines().filter(|line| line.starts_with(&format!("{name} ="))).count();
        assert_eq!((values("max_client_conn"), values("default_pool_size"), values("dns_max_ttl")), (1, 1, 1));
        assert!(values("peer_id") == 1 && text.contains("peer_id = 98\n"), "{text}");
        assert!(text.contains("max_client_conn = 5000\n") && text.contains("client_tls_sslmode = require\n"));
        let config = PoolerConfig { target: PoolerTarget::Replicas, ..config };
        let text = render_settings(&config, "shop-ro", "a", &PoolerPeers::default(), Path::new("/run/x"));
        assert!(
            text.contains("* = host=shop-ro.web.svc port=5432\n") && text.contains("server_lifetime = 60\n"),
            "{text}"
        );
    }

    #[test]
    fn the_poolers_own_role_has_a_password_that_cannot_be_guessed() {
        let folder = tempfile::tempdir().unwrap();
        let [first, second] = [(); 2].map(|()| {
            Certificates(Vec::new()).write(folder.path()).unwrap();
            fs::read_to_string(folder.path().join(USERS)).unwrap().split('"').nth(3).unwrap().to_owned()
        });
        assert!(first.len() >= 32 && first != second);
    }
}
