//! What is so in the simulated cluster, whatever its status says.

use std::sync::{Arc, atomic::Ordering};

use serde_json::Value;

use crate::{
    control::{CRASHING_IMAGE, MISSING_IMAGE},
    postgres::Postgres,
    server::SHARED_BUFFERS,
    stateful_set::{CLAIMS, MISSING_CLASS, claims_of},
    store::{is_deleted, name_of},
    world::World,
};

/// The server that `shop-rw` leads to.
fn find_primary(world: &World) -> Option<Arc<Postgres>> {
    world.server_of(world.routed().first()?)
}

/// A client can commit.
pub(crate) fn takes_commits(world: &World) -> bool {
    find_primary(world).is_some_and(|primary| primary.takes_commits())
}

/// As many replicas stream and admit sessions as the spec asks for.
pub(crate) fn all_stream(world: &World, spec: &Value) -> bool {
    let servers = world.running().into_iter().filter_map(|instance| instance.server());
    // A former primary streams for up to a minute before it admits clients.
    let admitting = servers.filter(|server| server.admits.load(Ordering::SeqCst) && !server.is_locked_out());
    let streaming = admitting.filter(|server| server.runs() && server.receiver().is_some()).count();
    streaming as u64 + 1 >= spec["instances"].as_u64().unwrap()
}

/// A replica has WAL that it does not replay.
pub(crate) fn has_stale_replica(world: &World) -> bool {
    let mut servers = world.running().into_iter().filter_map(|instance| instance.server());
    servers.any(|server| server.answers() && !server.is_primary() && server.with(|data| data.replayed < data.flushed))
}

/// All instances serve, and no other one is left.
pub(crate) fn serves(world: &World, spec: &Value) -> bool {
    let pods = world.api.pick("pods", |_| Some(())).len();
    spec["instances"] == pods && (pods == 0 || (takes_commits(world) && all_stream(world, spec)))
}

/// A pod that is not as the spec says, and in what.
pub(crate) fn find_outdated(world: &World, spec: &Value) -> Option<String> {
    let class = &spec["storage"]["storageClassName"];
    let buffers = spec["postgresql"]["parameters"][SHARED_BUFFERS].as_str();
    world.api.list("pods").iter().filter(|pod| !is_deleted(pod)).find_map(|pod| {
        let name = name_of(pod);
        let claim = world.api.get(CLAIMS, "web", &format!("data-{name}"))?;
        let running = world.instance_of(name).filter(|_| world.server_of(name).is_some());
        let has = |list: &Value, name: &str| list.as_array().into_iter().flatten().any(|entry| entry["name"] == name);
        let lacks_extension = !has(&pod["spec"]["initContainers"], "extension-vector");
        let differences = [
            ("extension images", lacks_extension && has(&spec["postgresql"]["extensionImages"], "vector")),
            ("variables", has(&pod["spec"]["containers"][0]["env"], "TZ") != has(&spec["env"], "TZ")),
            ("image", pod["spec"]["containers"][0]["image"] != spec["image"].as_str().unwrap_or("postgres:17")),
            ("storage class", !class.is_null() && claim["spec"]["storageClassName"] != *class),
            ("claim, which is being deleted", is_deleted(&claim)),
            ("volume for WAL", claims_of(pod).len() != 1 + usize::from(!spec["walStorage"].is_null())),
            (SHARED_BUFFERS, running.is_some_and(|instance| instance.shared_buffers().as_deref() != buffers)),
        ];
        differences.iter().find(|(_, differs)| *differs).map(|(what, _)| format!("{name} differs in its {what}"))
    })
}

/// No instance can run with this spec.
pub(crate) fn is_impossible(spec: &Value) -> bool {
    let image = spec["image"].as_str().unwrap_or_default();
    [MISSING_IMAGE, CRASHING_IMAGE].contains(&image)
        || ["storage", "walStorage"].iter().any(|volume| spec[volume]["storageClassName"] == MISSING_CLASS)
}

/// The definition would have refused this spec.
pub(crate) fn is_invalid(spec: &Value) -> bool {
    spec["instances"] != 0 && spec["synchronous"]["replicas"].as_u64() >= spec["instances"].as_u64()
}
