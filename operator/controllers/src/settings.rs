//! The operator's settings, parsed once from flags, the pod's name and namespace, and the map of images. Nothing else in
//! the operator reads the command line, the environment or a settings file.

use std::{
    collections::BTreeMap,
    env,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use clap::Args;

/// PostgreSQL major version to image.
pub type ImageMap = BTreeMap<u32, String>;

/// The same as `poolerImage` of the chart.
const POOLER_IMAGE: &str = "ghcr.io/cloudnative-pg/pgbouncer:1.26.2";

/// A reconcile mostly waits for the API server, so these are more than there are processors.
pub const ROUNDS_AT_ONCE: u16 = 64;

/// Flags of `pgherd operator`.
#[derive(Clone, Debug, Args)]
pub struct OperatorArgs {
    /// Namespaces to watch, separated by commas. Without it: all.
    #[arg(long, value_delimiter = ',')]
    pub namespaces: Vec<String>,
    /// This program's own image, used for init containers and Jobs.
    #[arg(long)]
    pub image: String,
    /// YAML or JSON file that maps PostgreSQL major versions to images.
    #[arg(long)]
    pub postgres_images: PathBuf,
    /// Image with PgBouncer, for clusters with a pooler.
    #[arg(long, default_value = POOLER_IMAGE)]
    pub pooler_image: String,
    /// Address of /livez, /readyz and /metrics. Without it: port 8080 of every address, IPv4 and IPv6.
    #[arg(long)]
    pub listen: Option<SocketAddr>,
    /// Name of the Lease by which the operator's pods elect their leader.
    #[arg(long, default_value = "pgherd-operator")]
    pub leader_lease: String,
    /// Leave user and groups of pods to the cluster, as OpenShift wants it.
    #[arg(long)]
    pub assigned_ids: bool,
    /// How many reconciles run at the same time in each lane. A benchmark lowers it, to let a small fleet stand for a large one.
    #[arg(long, hide = true, default_value_t = ROUNDS_AT_ONCE, value_parser = clap::value_parser!(u16).range(1..))]
    pub rounds_at_once: u16,
}

/// Everything that can be set.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Namespaces to watch; empty for all.
    pub namespaces: Vec<String>,
    /// The image with the `pgherd` binary, for init containers and Jobs.
    pub image: String,
    /// PostgreSQL images by major version.
    pub postgres_images: ImageMap,
    /// Image with PgBouncer, for clusters with a pooler.
    pub pooler_image: String,
    /// Address of the operator's HTTP server; none for every one.
    pub listen: Option<SocketAddr>,
    /// Name of the leader Lease.
    pub leader_lease: String,
    /// Users and groups of pods are left to the cluster.
    pub assigned_ids: bool,
    /// How many reconciles run at the same time in each lane.
    pub rounds_at_once: u16,
    /// The domain of the cluster's names, such as `cluster.local`.
    pub cluster_domain: String,
    /// The operator's own pod; `pgherd` outside of one.
    pub pod_name: String,
    /// The operator's own namespace; `default` outside of a pod.
    pub pod_namespace: String,
}

/// Settings that can't be used.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file can't be read.
    #[error("failed to read {path}")]
    ReadImages {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is no YAML or JSON.
    #[error("failed to parse {path}")]
    ParseImages {
        path: PathBuf,
        #[source]
        source: yaml_serde::Error,
    },
    /// A key is no PostgreSQL major version.
    #[error("{path}: {key:?} is not a PostgreSQL major version such as 17")]
    Version { path: PathBuf, key: String },
}

impl Settings {
    /// Reads what the flags name.
    pub fn load(args: OperatorArgs) -> Result<Self, SettingsError> {
        let path = &args.postgres_images;
        let text =
            std::fs::read_to_string(path).map_err(|source| SettingsError::ReadImages { path: path.clone(), source })?;
        Ok(Self {
            postgres_images: parse_images(&text, path)?,
            namespaces: args.namespaces,
            image: args.image,
            pooler_image: args.pooler_image,
            listen: args.listen,
            leader_lease: args.leader_lease,
            assigned_ids: args.assigned_ids,
            rounds_at_once: args.rounds_at_once,
            cluster_domain: find_cluster_domain(&std::fs::read_to_string(RESOLV_CONF).unwrap_or_default()),
            pod_name: env::var("POD_NAME").unwrap_or_else(|_| "pgherd".to_owned()),
            pod_namespace: env::var("POD_NAMESPACE").unwrap_or_else(|_| "default".to_owned()),
        })
    }
}

/// What the kubelet writes for a pod.
const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The domain of the cluster's names: a pod searches `svc.<domain>`. Without such a line the usual one.
fn find_cluster_domain(resolv_conf: &str) -> String {
    let searched =
        resolv_conf.lines().filter_map(|line| line.trim().strip_prefix("search")).flat_map(str::split_whitespace);
    let domain = searched.filter_map(|name| name.strip_prefix("svc.")).next();
    domain.unwrap_or("cluster.local").trim_end_matches('.').to_owned()
}

/// A version as people write it: `17:` or `"17":`.
#[derive(serde::Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(untagged)]
enum Version {
    Number(u32),
    Text(String),
}

fn parse_images(text: &str, path: &Path) -> Result<ImageMap, SettingsError> {
    let map: BTreeMap<Version, String> =
        yaml_serde::from_str(text).map_err(|source| SettingsError::ParseImages { path: path.to_owned(), source })?;
    map.into_iter()
        .map(|(version, image)| match version {
            Version::Number(number) => Ok((number, image)),
            Version::Text(key) => match key.parse() {
                Ok(number) => Ok((number, image)),
                Err(_) => Err(SettingsError::Version { path: path.to_owned(), key }),
            },
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<ImageMap, SettingsError> {
        parse_images(text, Path::new("images.yaml"))
    }

    #[test]
    fn versions_may_be_quoted_or_not() {
        let images = parse("17: localhost/pg:17\n\"18\": localhost/pg:18\n").unwrap();
        assert_eq!(images, [(17, "localhost/pg:17".into()), (18, "localhost/pg:18".into())].into());
        assert_eq!(parse("{\"17\": \"a\"}").unwrap().len(), 1);
    }

    #[test]
    fn the_clusters_domain_is_what_a_pod_searches() {
        let text =
            "nameserver 10.96.0.10\nsearch web.svc.corp.example svc.corp.example corp.example\noptions ndots:5\n";
        assert_eq!(find_cluster_domain(text), "corp.example");
        assert_eq!(find_cluster_domain("search example.org\n"), "cluster.local");
        assert_eq!(find_cluster_domain(""), "cluster.local");
    }

    #[test]
    fn a_key_that_is_no_version_is_named() {
        let error = parse("latest: a\n").unwrap_err().to_string();
        assert!(error.contains("latest"), "{error}");
    }

    #[test]
    fn the_charts_images_name_a_release_and_a_system() {
        let values: serde_json::Value =
            yaml_serde::from_str(include_str!("../../../charts/pgherd/values.yaml")).unwrap();
        assert_eq!(values["poolerImage"], POOLER_IMAGE);
        let (_, version) = POOLER_IMAGE.rsplit_once(':').unwrap();
        assert!(
            !pgherd_core::agent_api::lets_clients_change_roles(version),
            "the default refuses the mode Transaction"
        );
        for (major, image) in parse(&values["postgresImages"].to_string()).unwrap() {
            let minor = image.split_once(&format!(":{major}.")).and_then(|(_, rest)| rest.strip_suffix("-trixie"));
            assert!(minor.is_some_and(|minor| minor.parse::<u32>().is_ok()), "{image}");
        }
    }
}
