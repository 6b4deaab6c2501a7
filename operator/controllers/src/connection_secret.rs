//! What a role's field `secret` and a relay change in its connection Secrets: where the keys lead, and which further keys there are. Both the
//! cluster's controller and that of the roles write `<cluster>-app`, so they have to come to the same result.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{Resource, ResourceExt, runtime::events::EventType};
use pgherd_core::{
    agent_api::POSTGRES_PORT,
    postgres::{
        connection::{Connection, render_connection},
        extra_keys::{DIRECT_URI, check_extra_key, render_extra_key},
    },
};
use pgherd_crds::{
    PostgresCluster,
    names::{self, keys},
    v1alpha1::{
        conditions::{POOLER_AVAILABLE, READY},
        postgres_cluster::Pooler,
        role::{RoleSecret, SecretRoute},
    },
};

use crate::{condition::Status, context::Context, declared_roles::APP, kubernetes::relay::RelayCoverage};

/// A role, and the cluster that it logs in to.
#[derive(Clone, Copy)]
pub struct Login<'a> {
    pub cluster: &'a str,
    pub namespace: &'a str,
    pub user: &'a str,
    pub password: &'a str,
    pub database: &'a str,
    /// The certificate of the cluster's CA.
    pub ca: &'a str,
}

/// The default is the shape of a Secret whose role has no field `secret`.
#[derive(Clone, Debug, Default)]
pub struct SecretShape {
    settings: Option<RoleSecret>,
    has_relay: bool,
    writers: Route,
    readers: Route,
    /// The CAs of the poolers' own certificates.
    authorities: Vec<String>,
}

/// What stands between the clients and the instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Route {
    is_pooled: bool,
    is_relayed: bool,
}

/// The two keys with a host.
#[derive(Clone, Copy)]
enum Clients {
    Writers,
    Readers,
}

impl Clients {
    fn key(self) -> &'static str {
        match self {
            Self::Writers => "host",
            Self::Readers => "host-ro",
        }
    }

    /// The relay does not serve readers.
    fn render_host(self, route: Route, cluster: &str, namespace: &str) -> String {
        let service = match (self, route.is_pooled, route.is_relayed) {
            (Self::Writers, false, false) => names::rw_service(cluster),
            (Self::Writers, false, true) => names::relay(cluster),
            (Self::Writers, true, false) => names::pooler(cluster),
            (Self::Writers, true, true) => names::pooler_relay(cluster),
            (Self::Readers, false, _) => names::ro_service(cluster),
            (Self::Readers, true, _) => names::replica_pooler(cluster),
        };
        format!("{service}.{namespace}.svc")
    }

    /// None if the key is missing, or has a host of somebody else.
    fn read_route(self, secret: &Secret, cluster: &str, namespace: &str) -> Option<Route> {
        let host = read_key(secret, self.key())?;
        let routes = [false, true].map(|is_pooled| [false, true].map(|is_relayed| Route { is_pooled, is_relayed }));
        routes.into_iter().flatten().find(|route| self.render_host(*route, cluster, namespace) == host)
    }
}

impl SecretShape {
    /// The shape that the Secret `live` is to have now. `context` watches the cluster's namespace.
    ///
    /// # Errors
    /// If the Secret of a pooler's `tlsSecretRef` can't be read.
    pub async fn observe(
        context: &Context,
        cluster: &PostgresCluster,
        settings: Option<&RoleSecret>,
        live: Option<&Secret>,
    ) -> kube::Result<Self> {
        let (name, namespace, spec) = (cluster.name_any(), cluster.namespace().unwrap_or_default(), &cluster.spec);
        let mut shape = Self { settings: settings.cloned(), has_relay: spec.relay.is_some(), ..Self::default() };
        // An application reads its Secret only when it starts, so a relay or a pooler that fails for a while keeps its clients.
        let present = |clients: Clients| Some(clients.read_route(live?, &name, &namespace).unwrap_or_default());
        shape.writers.is_relayed = spec.relay.as_ref().is_some_and(|relay| relay.use_in_secrets != Some(false))
            && settings.is_none_or(|settings| settings.via != Some(SecretRoute::Primary))
            && (present(Clients::Writers).is_none_or(|route| route.is_relayed)
                || RelayCoverage::observe(&context.stores, &namespace, &name).is_complete());
        if !asks_for_pooler(settings) || cluster.is_standby() {
            return Ok(shape);
        }
        for (wanted, service, clients, route) in [
            (&spec.pooler, names::pooler(&name), Clients::Writers, &mut shape.writers),
            (&spec.replica_pooler, names::replica_pooler(&name), Clients::Readers, &mut shape.readers),
        ] {
            let Some(Pooler { tls_secret_ref, .. }) = wanted else { continue };
            let deployment = context.stores.deployments.get(&namespace, &service);
            let is_ready = deployment.is_some_and(|it| it.status.as_ref().and_then(|it| it.ready_replicas) > Some(0));
            if is_ready || present(clients).map_or_else(|| is_starting(cluster), |route| route.is_pooled) {
                route.is_pooled = true;
                if let Some(reference) = tls_secret_ref {
                    let own = context.client.get::<Secret>(&namespace, &reference.name).await?;
                    shape.authorities.extend(own.and_then(|own| read_key(&own, "ca.crt")));
                }
            }
        }
        shape.authorities.dedup();
        Ok(shape)
    }

    /// Gives `secret` its keys. It notes those that not every Secret has, so that [`update_keys`] can remove them later.
    pub fn fill_in(&self, secret: &mut Secret, login: &Login<'_>) {
        let Login { cluster, namespace, user, password, database, ca } = *login;
        let ca = self.authorities.iter().fold(ca.to_owned(), |all, next| format!("{}\n{next}", all.trim_end()));
        let render = |writers: Route| {
            let host = &Clients::Writers.render_host(writers, cluster, namespace);
            let replica_host = &Clients::Readers.render_host(self.readers, cluster, namespace);
            render_connection(&Connection {
                user,
                password,
                database,
                host,
                replica_host,
                port: POSTGRES_PORT,
                ca: &ca,
            })
        };
        let mut own = render(self.writers);
        let mut extra = BTreeMap::new();
        if self.settings.is_some() || self.has_relay {
            own.extend(render(Route::default()).remove("uri").map(|uri| (DIRECT_URI.to_owned(), uri)));
            // Validation has refused an entry that can't be rendered.
            let entries = self.settings.iter().flat_map(|settings| settings.extra_keys.iter().flatten());
            extra
                .extend(entries.filter_map(|(key, text)| Some((key.clone(), render_extra_key(key, text, &own).ok()?))));
            let added = extra.keys().fold(DIRECT_URI.to_owned(), |all, key| format!("{all},{key}"));
            secret.annotations_mut().insert(keys::EXTRA_KEYS.to_owned(), added);
        }
        secret.data = Some(own.into_iter().chain(extra).map(|(key, value)| (key, ByteString(value.into()))).collect());
    }
}

/// Whether these settings ask for keys that lead to the poolers.
#[must_use]
pub fn asks_for_pooler(settings: Option<&RoleSecret>) -> bool {
    settings.is_some_and(|settings| settings.via == Some(SecretRoute::Pooler))
}

/// A new cluster is not ready before its pooler, and its applications start as soon as their Secret exists. They would keep the direct host.
fn is_starting(cluster: &PostgresCluster) -> bool {
    cluster.status.as_ref().is_none_or(|status| {
        !status.is_true(READY) && status.condition(POOLER_AVAILABLE).is_none_or(|pooler| pooler.status != Status::False)
    })
}

fn read_key(secret: &Secret, key: &str) -> Option<String> {
    String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok()
}

/// The field `secret` of the role whose Secret is `<cluster>-app`.
#[must_use]
pub fn find_app_settings(context: &Context, cluster: &PostgresCluster) -> Option<RoleSecret> {
    if let Some(role) = cluster.spec.roles.iter().flatten().find(|role| role.name == APP) {
        return role.definition.secret.clone();
    }
    let mut roles = context.stores.postgres_roles.of_cluster(&cluster.namespace()?, &cluster.name_any());
    roles.retain(|role| role.spec.name.clone().unwrap_or_else(|| role.name_any()) == APP);
    // Of two objects that declare one role, the older one has it.
    let oldest = roles.iter().min_by_key(|role| (role.creation_timestamp().map(|time| time.0), role.name_any()))?;
    oldest.spec.definition.secret.clone()
}

/// The field and the message of each entry of `extraKeys` that can't be used.
#[must_use]
pub fn list_bad_keys(settings: Option<&RoleSecret>) -> Vec<(String, String)> {
    let entries = settings.into_iter().flat_map(|settings| settings.extra_keys.iter().flatten());
    let bad = entries.filter_map(|(key, text)| Some((key, check_extra_key(key, text).err()?)));
    bad.map(|(key, error)| (format!("secret.extraKeys.{key}"), error.to_string())).collect()
}

/// The Secret `live` with the keys of `desired`. The keys in `kept` stay as they are, and so do those that somebody else has added.
#[must_use]
pub fn update_keys(live: &Secret, desired: &Secret, kept: &[&str]) -> Secret {
    let (mut next, mut data) = (live.clone(), live.data.clone().unwrap_or_default());
    if let Some(added) = next.metadata.annotations.as_mut().and_then(|all| all.remove(keys::EXTRA_KEYS)) {
        data.retain(|key, _| !added.split(',').any(|added| added == key) || kept.contains(&key.as_str()));
    }
    if let Some(added) = desired.annotations().get(keys::EXTRA_KEYS) {
        next.annotations_mut().insert(keys::EXTRA_KEYS.to_owned(), added.clone());
    }
    data.extend(desired.data.clone().into_iter().flatten().filter(|(key, _)| !kept.contains(&key.as_str())));
    Secret { data: Some(data), ..next }
}

/// Publishes an Event if a Secret now leads to a pooler or the relay, or no longer does. Running applications still have the former host.
pub fn tell_new_host(context: &Context, cluster: &PostgresCluster, before: &Secret, after: &Secret) {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    for clients in [Clients::Writers, Clients::Readers] {
        let [Some(old), Some(new)] = [before, after].map(|it| clients.read_route(it, &name, &namespace)) else {
            continue;
        };
        if old == new {
            continue;
        }
        let may_vanish = (old.is_pooled && !new.is_pooled) || (old.is_relayed && !new.is_relayed);
        let type_ = if may_vanish { EventType::Warning } else { EventType::Normal };
        let [old, new] = [old, new].map(|route| clients.render_host(route, &name, &namespace));
        let secret = after.name_any();
        let note =
            format!("the Secret {secret} now leads to {new} instead of {old}: restart the applications that use it");
        context.recorder.publish(&cluster.object_ref(&()), type_, "SecretHostChanged", "KeepRoles", &note);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIRECT: Route = Route { is_pooled: false, is_relayed: false };
    const POOLED: Route = Route { is_pooled: true, ..DIRECT };

    fn build(settings: &str, writers: Route) -> Secret {
        let settings = yaml_serde::from_str(settings).unwrap();
        let shape = SecretShape { settings, writers, has_relay: writers.is_relayed, ..SecretShape::default() };
        let login = Login { cluster: "shop", namespace: "web", user: "app", password: "x", database: "app", ca: "PEM" };
        let mut secret = Secret::default();
        shape.fill_in(&mut secret, &login);
        secret
    }

    #[test]
    fn only_the_direct_uri_and_the_keys_for_readers_avoid_the_pooler() {
        let secret = build("{via: Pooler, extraKeys: {URL: '{uri}&a=b'}}", POOLED);
        let with = |host| {
            let keys = secret.data.iter().flatten().map(|(key, _)| key.as_str());
            Vec::from_iter(keys.filter(|key| read_key(&secret, key).unwrap().contains(host)))
        };
        assert_eq!(
            (with("shop-rw."), with("shop-ro.")),
            (vec!["direct-uri"], vec!["host-ro", "jdbc-uri-ro", "uri-ro"])
        );
        assert_eq!(
            read_key(&secret, "URL").unwrap(),
            "postgresql://app:x@shop-pooler.web.svc:5432/app?sslmode=require&a=b"
        );
    }

    #[test]
    fn a_relay_changes_the_host_of_writers_and_adds_the_direct_uri() {
        for (settings, route, host) in [("null", DIRECT, "shop-relay"), ("{via: Pooler}", POOLED, "shop-pooler-relay")]
        {
            let route = Route { is_relayed: true, ..route };
            let secret = build(settings, route);
            let hosts = ["host", "host-ro"].map(|key| read_key(&secret, key).unwrap());
            assert_eq!(hosts, [format!("{host}.web.svc").as_str(), "shop-ro.web.svc"]);
            assert!(read_key(&secret, DIRECT_URI).unwrap().contains("@shop-rw.web.svc"));
            assert_eq!(Clients::Writers.read_route(&secret, "shop", "web"), Some(route));
        }
    }

    #[test]
    fn removing_the_field_removes_its_keys_and_no_others() {
        let mut plain = build("null", DIRECT);
        let desired = plain.clone();
        plain.data.get_or_insert_default().insert("theirs".to_owned(), ByteString(Vec::new()));
        let shaped = update_keys(&plain, &build("{extraKeys: {A: a, B: b}}", POOLED), &[]);
        assert_eq!(update_keys(&shaped, &shaped, &[]), shaped);
        let fewer = update_keys(&shaped, &build("{extraKeys: {B: b}}", DIRECT), &[]);
        assert_eq!(["A", "B"].map(|key| read_key(&fewer, key).is_some()), [false, true]);
        let back = update_keys(&shaped, &desired, &[]);
        assert_eq!((&back.data, back.annotations().len()), (&plain.data, 0));
    }
}
