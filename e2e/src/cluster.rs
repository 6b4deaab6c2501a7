//! The Kubernetes that tests run on, the operator in it, and PostgresClusters as tests look at them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use pgherd_crds::{
    Backup, PostgresCluster, PostgresClusterStatus,
    names::keys,
    v1alpha1::{backup::BackupPhase, postgres_cluster::LastFailover},
};
use serde_json::json;

use crate::{
    Result, engine,
    kubectl::{kubectl, root, run, script},
    wait::{Polled, until},
};

/// Namespace of the operator.
pub const OPERATOR_NAMESPACE: &str = "pgherd-system";
/// How long anything of a test may take on a slow machine before it counts as failed.
pub const TIMEOUT: Duration = Duration::from_secs(300);

/// A client for the cluster that `KUBECONFIG` names.
///
/// # Errors
/// There is no usable kubeconfig, or not the one that `make cluster-up` chose.
pub async fn connect() -> Result<Client> {
    engine::require_chosen()?;
    // Only the first call in a process can install the provider; later ones find it there.
    let _installed_before = rustls::crypto::ring::default_provider().install_default();
    Ok(Client::try_default().await?)
}

/// Installs or upgrades the operator by its chart and waits until it is available: that of this checkout, or the earlier one in
/// the folder that `PGHERD_E2E_EARLIER` names.
///
/// # Errors
/// helm or kubectl failed.
pub async fn install_operator() -> Result<()> {
    install_operator_of(std::env::var_os("PGHERD_E2E_EARLIER").as_deref().map(Path::new)).await
}

/// The same, of a folder that `e2e/images/pgherd/earlier.sh` made, or else of this checkout.
///
/// # Errors
/// helm or kubectl failed.
pub async fn install_operator_of(earlier: Option<&Path>) -> Result<()> {
    let (chart, values, tag) = match earlier {
        Some(folder) => {
            let (path, name) = (folder.display(), folder.file_name().unwrap_or_default().display());
            script("load-image.sh", &[&format!("{path}/pgherd-earlier.tar")]).await?;
            (format!("{path}/charts/pgherd"), format!("{path}/values.yaml"), format!("image.tag={name}"))
        }
        None => ("charts/pgherd".into(), "e2e/cluster/values.yaml".into(), "image.tag=dev".into()),
    };
    let release = ["upgrade", "--install", "pgherd", &chart, "--namespace", OPERATOR_NAMESPACE, "--create-namespace"];
    let values = engine::with_registry(&std::fs::read_to_string(root().join(values))?);
    let pull = if engine::is_external() { "image.pullPolicy=Always" } else { "image.pullPolicy=IfNotPresent" };
    // The definitions may be there from `kubectl apply -f crds/`, and a test may have patched them.
    let options = ["--take-ownership", "--force-conflicts", "--values", "-", "--set-string", &tag, "--set", pull];
    // The tag stays the same: a pod of another build must not pass for this one.
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from);
    let images = target.join("images").join(std::env::var("PGHERD_E2E_PROFILE").unwrap_or_default());
    let build = std::fs::read_to_string(images.join("pgherd.tar.inputs")).unwrap_or_default();
    let build = format!("podAnnotations.build={}", build.split_whitespace().next().unwrap_or("unknown"));
    run("helm", &[&release[..], &options, &["--set-string", &build]].concat(), Some(&values)).await?;
    kubectl(OPERATOR_NAMESPACE, &["rollout", "status", "deployment/pgherd", "--timeout=180s"]).await?;
    Ok(())
}

/// A PostgresCluster under test.
#[derive(Clone)]
pub struct Cluster {
    /// The API client.
    pub client: Client,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Cluster {
    /// Names a cluster; it need not exist yet.
    #[must_use]
    pub fn new(client: &Client, namespace: &str, name: &str) -> Self {
        Self { client: client.clone(), namespace: namespace.into(), name: name.into() }
    }

    fn api(&self) -> Api<PostgresCluster> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The whole object.
    ///
    /// # Errors
    /// As [`Self::status`].
    pub async fn object(&self) -> Result<PostgresCluster> {
        Ok(self.api().get(&self.name).await?)
    }

    /// The object's status.
    ///
    /// # Errors
    /// The API server did not answer or the cluster does not exist.
    pub async fn status(&self) -> Result<PostgresClusterStatus> {
        Ok(self.object().await?.status.unwrap_or_default())
    }

    /// Waits until the condition `Ready` is true for the present generation with `instances` instances.
    ///
    /// # Errors
    /// It was not so in time; the text has the conditions and what each member says.
    pub async fn wait_ready(&self, instances: u32) -> Result<PostgresClusterStatus> {
        until(&format!("{} to be Ready with {instances} instances", self.name), TIMEOUT, async || {
            let cluster = self.object().await?;
            let status = cluster.status.clone().unwrap_or_default();
            let ready = status.conditions.iter().any(|c| {
                c.type_ == "Ready" && c.status == "True" && c.observed_generation == cluster.metadata.generation
            });
            let counted = status.ready_instances.as_deref() == Some(&format!("{instances}/{instances}"));
            Ok(if ready && counted { Polled::Done(status) } else { Polled::NotYet(describe(&status)) })
        })
        .await
    }

    /// Waits until a condition has a status, and returns its reason and message.
    ///
    /// # Errors
    /// It was not so in time.
    pub async fn wait_condition(&self, type_: &str, wanted: &str) -> Result<(String, String)> {
        until(&format!("condition {type_}={wanted} of {}", self.name), TIMEOUT, async || {
            let status = self.status().await?;
            let found = status.conditions.iter().find(|c| c.type_ == type_ && c.status == wanted);
            Ok(match found {
                Some(condition) => Polled::Done((condition.reason.clone(), condition.message.clone())),
                None => Polled::NotYet(describe(&status)),
            })
        })
        .await
    }

    /// Waits until a condition has a reason.
    ///
    /// # Errors
    /// It was not so in time.
    pub async fn wait_reason(&self, type_: &str, reason: &str) -> Result<()> {
        until(reason, TIMEOUT, async || {
            let found = self.status().await?.condition(type_).cloned();
            let is_there = found.as_ref().is_some_and(|found| found.reason == reason);
            Ok(if is_there { Polled::Done(()) } else { Polled::NotYet(format!("{found:?}")) })
        })
        .await
    }

    /// Waits for a term after this one, with a primary, and returns how it came about.
    ///
    /// # Errors
    /// It was not so in time.
    pub async fn wait_term_after(&self, term: Option<u64>, limit: Duration) -> Result<LastFailover> {
        self.wait_primary(term, None, limit).await
    }

    /// The same, with another primary than before.
    ///
    /// # Errors
    /// It was not so in time.
    pub async fn wait_successor(&self, before: &PostgresClusterStatus) -> Result<LastFailover> {
        self.wait_primary(before.term, before.primary.as_ref(), TIMEOUT).await
    }

    async fn wait_primary(&self, after: Option<u64>, former: Option<&String>, limit: Duration) -> Result<LastFailover> {
        until(&format!("a primary after term {}", after.unwrap_or_default()), limit, async || {
            let status = self.status().await?;
            let is_there = status.term > after && status.primary.is_some() && status.primary.as_ref() != former;
            let recorded = status.last_failover.clone().filter(|failover| is_there && Some(failover.term) > after);
            Ok(recorded.map_or_else(|| Polled::NotYet(describe(&status)), Polled::Done))
        })
        .await
    }

    /// Waits until no instance runs, as was asked for.
    ///
    /// # Errors
    /// It was not so in time.
    pub async fn wait_hibernated(&self) -> Result<()> {
        until(&format!("{} to hibernate", self.name), TIMEOUT, async || {
            let status = self.status().await?;
            let is_there =
                status.conditions.iter().any(|c| c.type_ == "Ready" && c.status == "True" && c.reason == "Hibernated");
            Ok(if is_there { Polled::Done(()) } else { Polled::NotYet(describe(&status)) })
        })
        .await
    }

    /// Merges a patch into the object.
    ///
    /// # Errors
    /// The API server refused it.
    pub async fn patch(&self, patch: serde_json::Value) -> Result<()> {
        self.api().patch(&self.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
        Ok(())
    }

    /// Sets the number of instances.
    ///
    /// # Errors
    /// As [`Self::patch`].
    pub async fn scale(&self, instances: u32) -> Result<()> {
        self.patch(json!({"spec": {"instances": instances}})).await
    }

    /// The pods that the Service `<cluster>-<service>` leads to.
    ///
    /// # Errors
    /// kubectl failed.
    pub async fn endpoints(&self, service: &str) -> Result<BTreeSet<String>> {
        let selector = format!("kubernetes.io/service-name={}-{service}", self.name);
        let path = "jsonpath={range .items[*].endpoints[*]}{.conditions.ready} {.targetRef.name}{\"\\n\"}{end}";
        let lines = kubectl(&self.namespace, &["get", "endpointslices", "-l", &selector, "-o", path]).await?;
        Ok(lines.lines().filter_map(|line| line.trim().strip_prefix("true ")).map(str::to_string).collect())
    }

    /// The pods of the instances.
    ///
    /// # Errors
    /// The API server did not answer.
    pub async fn pods(&self) -> Result<Vec<Pod>> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let selector = format!("{}={},app.kubernetes.io/name=postgresql", keys::CLUSTER, self.name);
        Ok(pods.list(&ListParams::default().labels(&selector)).await?.items)
    }

    /// The node of a pod.
    ///
    /// # Errors
    /// The pod does not exist or has no node.
    pub async fn node_of(&self, pod: &str) -> Result<String> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let found = pods.get(pod).await?.spec.and_then(|spec| spec.node_name);
        found.ok_or_else(|| format!("pod {pod} has no node").into())
    }

    /// The primary's pod as status names it.
    ///
    /// # Errors
    /// There is none.
    pub async fn primary(&self) -> Result<String> {
        self.status().await?.primary.ok_or_else(|| format!("{} has no primary", self.name).into())
    }
}

/// Waits until a Backup is completed or failed; `each` sees every state on the way.
///
/// # Errors
/// It failed, or was not completed in time.
pub async fn wait_backup(
    client: &Client,
    namespace: &str,
    name: &str,
    mut each: impl FnMut(&Backup),
) -> Result<Backup> {
    let api: Api<Backup> = Api::namespaced(client.clone(), namespace);
    let each = &mut each;
    let begun = std::time::Instant::now();
    loop {
        let backup = api.get(name).await?;
        each(&backup);
        let status = backup.status.clone().unwrap_or_default();
        match status.phase {
            Some(BackupPhase::Completed) => return Ok(backup),
            Some(BackupPhase::Failed) => {
                return Err(format!("backup {name} failed: {}", status.error.unwrap_or_default()).into());
            }
            _ if begun.elapsed() > TIMEOUT => return Err(format!("backup {name} is still {:?}", status.phase).into()),
            _ => tokio::time::sleep(Duration::from_millis(250)).await,
        }
    }
}

/// Conditions and members in one line each, for errors.
#[must_use]
pub fn describe(status: &PostgresClusterStatus) -> String {
    let conditions =
        status.conditions.iter().map(|c| format!("{}={} ({}: {})", c.type_, c.status, c.reason, c.message));
    let members = status
        .members
        .iter()
        .map(|m| format!("{} {} {} {}", m.pod, m.role, m.phase, m.message.clone().unwrap_or_default()));
    format!("{} | {}", conditions.collect::<Vec<_>>().join("; "), members.collect::<Vec<_>>().join("; "))
}
