//! Binds claims and pods, starts an agent for each pod, and notes role labels. A pod stays ready, and is never ended or replaced.

use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, Ipv4Addr},
    pin::pin,
    sync::Arc,
};

use futures::StreamExt;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams, PostParams},
    runtime::{WatchStreamExt, watcher},
};
use pgherd_agent::{base::identity::Identity, network::tls::build_server_config};
use pgherd_core::agent_api::{AGENT_PORT, InstanceConfig};
use pgherd_crds::names::{self, keys};
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::Notify, time::Instant};
use tokio_rustls::TlsAcceptor;

use super::{Agent, api, database::Instance, lease};
use crate::{
    error::{Doing, Error, Result},
    fleet::Fleet,
};

/// `run.sh` makes all of this /16 local.
const POD_NETWORK: Ipv4Addr = Ipv4Addr::new(10, 64, 0, 0);

pub(super) async fn bind_claims(fleet: Arc<Fleet>) {
    let claims = watcher(Api::all(fleet.client.clone()), watcher::Config::default()).default_backoff();
    let mut claims = pin!(claims.applied_objects());
    while let Some(claim) = claims.next().await {
        if let Err(error) = async { bind_claim(&fleet, claim.doing("watch")?).await }.await {
            fleet.complain("claims", &error);
        }
    }
}

/// There is no PersistentVolume: the operator reads the claim's status alone.
async fn bind_claim(fleet: &Fleet, claim: PersistentVolumeClaim) -> Result<()> {
    if claim.status.as_ref().is_some_and(|status| status.capacity.is_some()) {
        return Ok(());
    }
    let api = Api::<PersistentVolumeClaim>::namespaced(fleet.client.clone(), &claim.namespace().unwrap_or_default());
    let asked = claim.spec.as_ref().and_then(|spec| spec.resources.as_ref()?.requests.as_ref());
    let patch = Patch::Merge(json!({"status": {"phase": "Bound", "capacity": asked}}));
    api.patch_status(&claim.name_any(), &PatchParams::default(), &patch).await.map(drop).doing("bind a claim")
}

pub(super) async fn run_pods(fleet: Arc<Fleet>) {
    let pods = watcher(Api::<Pod>::all(fleet.client.clone()), watcher::Config::default()).default_backoff();
    let (mut pods, mut started) = (pin!(pods.applied_objects()), BTreeSet::new());
    while let Some(pod) = pods.next().await {
        if let Err(error) = pod.doing("watch").and_then(|pod| note_pod(&fleet, pod, &mut started)) {
            fleet.complain("pods", &error);
        }
    }
}

fn note_pod(fleet: &Arc<Fleet>, pod: Pod, started: &mut BTreeSet<String>) -> Result<()> {
    let name = pod.name_any();
    let cluster = pod.labels().get(keys::CLUSTER).and_then(|cluster| fleet.find(cluster));
    let found = cluster.and_then(|cluster| Some((Arc::clone(cluster), names::ordinal(&cluster.name, &name)? as usize)));
    let (cluster, ordinal) = found.ok_or_else(|| Error::Missing(format!("the cluster of {name}")))?;
    if pod.labels().get(keys::ROLE).is_some_and(|role| role == names::ROLE_PRIMARY) {
        cluster.seen().labelled.entry(name.clone()).or_insert_with(Instant::now);
    } else {
        cluster.seen().labelled.remove(&name);
    }
    if started.insert(name.clone()) {
        let address = Ipv4Addr::from_bits(POD_NETWORK.to_bits() + started.len() as u32).into();
        let agent = Arc::new(Agent { fleet: Arc::clone(fleet), cluster, ordinal, address, wake: Notify::new() });
        tokio::spawn(async move {
            if let Err(error) = start_pod(&agent, &pod).await {
                agent.fleet.complain(&name, &error);
            }
        });
    }
    Ok(())
}

async fn start_pod(agent: &Arc<Agent>, pod: &Pod) -> Result<()> {
    let (name, namespace) = (pod.name_any(), agent.cluster.namespace.clone());
    let pods = Api::<Pod>::namespaced(agent.fleet.client.clone(), &namespace);
    let target = json!({"name": format!("node-{}", agent.ordinal)});
    let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": target});
    pods.create_subresource::<_, Value>("binding", &name, &PostParams::default(), &binding).await.doing("bind it")?;
    let (config, tls) = (mount_config(agent).await?, mount_certificates(agent, &name).await?);
    let identity = Identity {
        pod: name.clone(),
        pod_uid: pod.uid().unwrap_or_default(),
        namespace,
        boot_nonce: uuid::Uuid::new_v4().to_string(),
        address: Some(agent.address),
    };
    agent.cluster.change(|database| {
        database.instances.insert(agent.ordinal, Instance::new(&identity, config.revision));
    });
    let listener = TcpListener::bind((agent.address, AGENT_PORT)).await.doing("open the agent's port")?;
    tokio::spawn(api::serve(Arc::clone(agent), listener, tls));
    tokio::spawn(lease::keep(Arc::clone(agent), config.timings));
    let patch = Patch::Merge(json!({"status": build_status(pod, agent.address)}));
    pods.patch_status(&name, &PatchParams::default(), &patch).await.map(drop).doing("write its status")
}

async fn mount_config(agent: &Agent) -> Result<InstanceConfig> {
    let maps = Api::<ConfigMap>::namespaced(agent.fleet.client.clone(), &agent.cluster.namespace);
    let map = maps.get(&names::config_map(&agent.cluster.name)).await.doing("read its ConfigMap")?;
    let text = map.data.and_then(|mut data| data.remove("instance.json"));
    serde_json::from_str(&text.unwrap_or_default()).doing("parse instance.json")
}

async fn mount_certificates(agent: &Agent, pod: &str) -> Result<TlsAcceptor> {
    let secrets = Api::<Secret>::namespaced(agent.fleet.client.clone(), &agent.cluster.namespace);
    let secret = secrets.get(&names::tls_secret(&agent.cluster.name)).await.doing("read its Secret")?;
    let folder = agent.fleet.args.state.join("pods").join(pod);
    fs::create_dir_all(&folder).doing("make its folder")?;
    for (key, content) in secret.data.unwrap_or_default() {
        fs::write(folder.join(key), content.0).doing("write its certificates")?;
    }
    build_server_config(&folder).map(TlsAcceptor::from).doing("load its certificates")
}

fn build_status(pod: &Pod, address: IpAddr) -> Value {
    let since = &pod.metadata.creation_timestamp;
    let conditions = ["PodScheduled", "PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"]
        .map(|name| json!({"type": name, "status": "True", "lastTransitionTime": since}));
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers).map(|container| {
        json!({
            "name": container.name, "image": container.image, "imageID": container.image, "resources": container.resources,
            "ready": true, "started": true, "restartCount": 0, "state": {"running": {"startedAt": since}},
        })
    });
    json!({
        "phase": "Running", "startTime": since, "podIP": address, "podIPs": [{"ip": address}],
        "conditions": conditions, "containerStatuses": containers.collect::<Vec<_>>(),
    })
}
