//! Follows the EndpointSlices of the Services that a relay stands in for. So the relay leads wherever those Services lead, also during
//! a migration.

use std::{collections::BTreeSet, net::IpAddr, pin::pin, sync::Arc, time::Duration};

use futures::{StreamExt, future::join_all};
use k8s_openapi::api::discovery::v1::{EndpointConditions, EndpointSlice};
use kube::{
    Api, ResourceExt,
    runtime::{reflector, watcher, watcher::Event},
};
use pgherd_core::{
    agent_api::Reach,
    relay::{EndpointState, Endpoints},
};
use tokio::time::sleep;

use super::forward::Target;
use crate::{base::causes::describe_chain, network::reach::reach_postgres};

const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// A watch counts as dead five seconds after this time. The API server may have been on the lost node, and the relay has to notice that
/// by the end of the failover.
const WATCH_SECONDS: u32 = 5;
/// The pause after a failed watch, and between two attempts to reach a pod that is not ready.
const PAUSE: Duration = Duration::from_secs(1);

/// Never ends. While the API server does not answer, the endpoints are unknown.
pub(super) async fn watch_endpoints(api: Api<EndpointSlice>, targets: &[Target]) {
    let mut is_first_failure = true;
    loop {
        let error = follow(api.clone(), targets).await;
        let mut were_known = false;
        for target in targets {
            were_known |= target.endpoints.send_if_modified(|endpoints| endpoints.take().is_some());
        }
        if std::mem::take(&mut is_first_failure) || were_known {
            let error = error.map(|error| describe_chain(&error));
            tracing::warn!(error, "failed to watch the endpoints, so new connections go through the Services");
        }
        sleep(PAUSE).await;
    }
}

/// Returns at the first error. A watch that went on would not tell when it works again.
async fn follow(api: Api<EndpointSlice>, targets: &[Target]) -> Option<watcher::Error> {
    let services = Vec::from_iter(targets.iter().map(|target| target.service.as_str())).join(",");
    let config = watcher::Config::default().timeout(WATCH_SECONDS).labels(&format!("{SERVICE_LABEL} in ({services})"));
    let (slices, writer) = reflector::store();
    let mut events = pin!(reflector(writer, watcher(api, config)));
    let (mut silent, mut suspected) = (BTreeSet::new(), Vec::new());
    loop {
        tokio::select! {
            event = events.next() => match event? {
                Ok(Event::Init | Event::InitApply(_)) => continue,
                Ok(Event::InitDone | Event::Apply(_) | Event::Delete(_)) => {}
                Err(error) => return Some(error),
            },
            found = await_silent(&suspected), if !suspected.is_empty() => silent.extend(found),
        }
        let all = Vec::from_iter(targets.iter().map(|it| read_endpoints(&slices.state(), &it.service, &silent)));
        silent.retain(|address| all.iter().any(|endpoints| endpoints.0.get(address) == Some(&EndpointState::Silent)));
        suspected = all.iter().flat_map(Endpoints::list_suspected).collect();
        for (target, endpoints) in targets.iter().zip(all) {
            if target.endpoints.borrow().as_ref() != Some(&endpoints) {
                tracing::info!(service = target.service, endpoints = ?endpoints.0, "the endpoints have changed");
                target.endpoints.send_replace(Some(endpoints));
            }
        }
    }
}

/// Returns as soon as some of these addresses don't answer.
async fn await_silent(addresses: &[IpAddr]) -> Vec<IpAddr> {
    loop {
        let answers = join_all(addresses.iter().map(|address| reach_postgres(*address))).await;
        let silent = addresses.iter().zip(answers).filter(|(_, answer)| *answer == Reach::Silent);
        let silent = Vec::from_iter(silent.map(|(address, _)| *address));
        if !silent.is_empty() {
            return silent;
        }
        sleep(PAUSE).await;
    }
}

fn read_endpoints(slices: &[Arc<EndpointSlice>], service: &str, silent: &BTreeSet<IpAddr>) -> Endpoints {
    let own = slices.iter().filter(|slice| slice.labels().get(SERVICE_LABEL).is_some_and(|name| name == service));
    let states = own.flat_map(|slice| &slice.endpoints).filter_map(|endpoint| {
        let address = endpoint.addresses.first()?.parse().ok()?;
        // Kubernetes defines a missing value of these two as true.
        let EndpointConditions { ready, serving, .. } = endpoint.conditions.clone().unwrap_or_default();
        let state = match (ready.unwrap_or(true), serving.unwrap_or(true)) {
            (true, _) => EndpointState::Ready,
            (false, true) => EndpointState::Terminating,
            (false, false) if silent.contains(&address) => EndpointState::Silent,
            (false, false) => EndpointState::NotReady,
        };
        Some((address, state))
    });
    Endpoints(states.collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_conditions_of_each_endpoint_of_the_service_give_its_state() {
        let slice = |service: &str, endpoints: &[(u8, bool, bool)]| {
            let endpoints = endpoints.iter().map(|(number, ready, serving)| {
                json!({"addresses": [format!("10.0.0.{number}")], "conditions": {"ready": ready, "serving": serving}})
            });
            let (metadata, endpoints) = (json!({"labels": {SERVICE_LABEL: service}}), Vec::from_iter(endpoints));
            let slice = json!({"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints});
            Arc::new(serde_json::from_value(slice).unwrap())
        };
        let slices = [
            slice("shop-pooler", &[(1, true, true), (2, false, true)]),
            slice("shop-rw", &[(9, true, true)]),
            slice("shop-pooler", &[(3, false, false), (4, false, false)]),
        ];
        let silent = [1, 4].map(|number| IpAddr::from([10, 0, 0, number])).into();
        let states = Vec::from_iter(read_endpoints(&slices, "shop-pooler", &silent).0.into_values());
        let expected =
            [EndpointState::Ready, EndpointState::Terminating, EndpointState::NotReady, EndpointState::Silent];
        assert_eq!(states, expected);
    }
}
