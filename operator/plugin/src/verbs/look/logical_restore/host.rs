//! What a logical restore needs of a pod besides running programs there: the way into a temporary copy, and the primary's loader.

use pgherd_core::agent_api::paths;
use pgherd_crds::names::keys;
use pgherd_loader::protocol::{READERS_PREFIX, Report, Request};
use serde_json::json;

use super::describe_bad_answer;
use crate::{
    api::{CLUSTERS, PODS},
    error::{Error, Result},
    exec::{Instance, PROGRAM, Server, describe_failure},
    json::Fields,
    objects::Cluster,
};

/// The exit code of a program that does not know a command.
const UNKNOWN_COMMAND: i32 = 2;
/// An instance of 0.11.0 gets the program of its temporary copy under the name that this script prefers.
const RUN_LOADER: &str = r#"[ -x "$0-loader" ] && exec "$0-loader" load-database; exec "$0" load-database"#;

/// Where a temporary copy admits the instances of its source.
pub(crate) struct CopyEndpoint {
    pub host: String,
    pub port: u16,
    pub is_encrypted: bool,
    /// The role whose members may log in.
    pub group: String,
    /// What the NetworkPolicies have to allow, as a sentence.
    pub rule: String,
}

pub(crate) trait Host: Server {
    /// A folder beside the server for short-lived files.
    fn name_run_folder(&self) -> String;

    /// None for a copy that admits no readers, such as one that `restore` has made.
    async fn find_endpoint(&self) -> Result<Option<CopyEndpoint>>;

    /// None if the pod's program has no loader.
    async fn ask_loader(&self, request: &Request) -> Result<Option<Vec<Report>>>;
}

impl Host for Instance<'_> {
    fn name_run_folder(&self) -> String {
        paths::RUN.to_owned()
    }

    async fn find_endpoint(&self) -> Result<Option<CopyEndpoint>> {
        let pod = self.session.api.get(PODS, self.pod).await?;
        let copy = self
            .session
            .api
            .get(CLUSTERS, pod["metadata"]["labels"][keys::CLUSTER].as_str().unwrap_or_default())
            .await?;
        let (host, rule) = (pod.text("status.podIP").to_owned(), describe_rule(&copy));
        Ok(find_readers(&copy).map(|group| CopyEndpoint {
            host,
            port: 5432,
            is_encrypted: true,
            group: group.to_owned(),
            rule,
        }))
    }

    async fn ask_loader(&self, request: &Request) -> Result<Option<Vec<Report>>> {
        let output = self.feed(&["sh", "-c", RUN_LOADER, PROGRAM], &json!(request).to_string()).await?;
        match output.status.code() {
            Some(0) => serde_json::from_slice(&output.stdout).map_err(|error| describe_bad_answer(self.pod, &error)),
            Some(UNKNOWN_COMMAND) => Ok(None),
            _ => {
                Err(Error::Failed(format!("The loader in {} does not answer: {}", self.pod, describe_failure(&output))))
            }
        }
    }
}

/// The role whose members a temporary copy admits.
pub(crate) fn find_readers(copy: &Cluster) -> Option<&str> {
    let group = copy.json.items("spec.postgresql.pgHba").first()?.text("user").strip_prefix('+')?;
    (group.starts_with(READERS_PREFIX) && copy.spec.keep_for().is_some()).then_some(group)
}

fn describe_rule(copy: &Cluster) -> String {
    let [from, to] =
        [copy.source(), copy.name()].map(|name| format!("the pods with the label {}={name}", keys::CLUSTER));
    if copy.json.at("spec.networkPolicy.enabled") == false {
        format!("Your NetworkPolicies must allow both egress and ingress on TCP port 5432, from {from} to {to}.")
    } else {
        format!("Your NetworkPolicies must allow egress on TCP port 5432, from {from} to {to}.")
    }
}
