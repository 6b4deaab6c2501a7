//! Passwords of declared roles, and the Secrets by which their applications connect. A Secret that a user made is only read.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{ResourceExt, api::PostParams};
use pgherd_core::{
    postgres::roles::{Access, Lack},
    text_file::decode_password,
};
use pgherd_crds::{
    PostgresCluster, PostgresRole,
    names::{self, keys},
};

use super::owners::find_role_owner;
use crate::{
    connection_secret::{Login, SecretShape, tell_new_host, update_keys},
    context::Context,
    declared_roles::{APP, Declared},
    pod::{extras::PodExtras, tracking::inherit_untracked},
    postgres_cluster::{
        build::labels,
        deletion::{is_of_cluster, plan_owner},
        secrets::random_password,
    },
};

const PASSWORD: &str = "password";

/// A request of the API server failed.
#[derive(Debug, thiserror::Error)]
pub enum PasswordError {
    #[error("failed to {verb} the Secret {name}")]
    Secret {
        verb: &'static str,
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
    /// The system gave no random bytes.
    #[error("failed to get random bytes for a password")]
    Random,
}

/// A role's password, or why there is none.
pub(super) enum Password {
    Known(String),
    /// The role cannot log in.
    NotNeeded,
    /// For people: somebody has to change something first.
    Missing(String),
}

/// The cluster whose Secrets they are.
pub(super) struct Secrets<'a> {
    pub(super) context: &'a Context,
    /// The cluster, with the context that watches its namespace.
    pub(super) watched: (&'a Context, &'a PostgresCluster),
    pub(super) cluster: &'a str,
    pub(super) namespace: &'a str,
    pub(super) uid: &'a str,
    /// The certificate of its CA.
    pub(super) ca_pem: &'a str,
    /// What they carry.
    pub(super) extras: PodExtras,
    /// They lie beside this PostgresRole, which is in another namespace than the cluster.
    pub(super) of_tenant: Option<&'a PostgresRole>,
}

impl Secrets<'_> {
    fn own_namespace(&self) -> &str {
        self.of_tenant.and_then(PostgresRole::tenant).unwrap_or(self.namespace)
    }

    async fn read(&self, name: &str) -> Result<Option<Secret>, PasswordError> {
        read_secret(self.context, self.own_namespace(), name).await
    }

    /// The password that the role is to have: the user's, or the one in the role's own Secret, or a random one.
    pub(super) async fn find_password(&self, declared: &Declared) -> Result<Password, PasswordError> {
        if let Some(name) = &declared.password_secret {
            return Ok(judge(name, self.read(name).await?.as_ref()));
        }
        let Some(first) = declared.secrets.first() else { return Ok(Password::NotNeeded) };
        match self.read(&first.name).await? {
            Some(secret) if !self.is_own(&secret, declared) => Ok(Password::Missing(format!(
                "the Secret {} exists but does not belong to this role: delete it, or name a Secret of yours in passwordSecretRef",
                first.name
            ))),
            Some(secret) => read_password(&first.name, &secret).map_or_else(random, Ok),
            None => random(),
        }
    }

    /// Brings the role's connection Secrets up to date. Says which can't be had, for people.
    pub(super) async fn write(
        &self,
        declared: &Declared,
        password: &str,
        lacks: &[Lack],
    ) -> Result<Option<String>, PasswordError> {
        // A Secret of the user's is only read, also where it has the name that pgherd would give.
        for wanted in declared.secrets.iter().filter(|wanted| declared.password_secret.as_ref() != Some(&wanted.name)) {
            let live = self.read(&wanted.name).await?;
            if live.as_ref().is_some_and(|live| !self.is_own(live, declared)) {
                return Ok(Some(format!(
                    "the Secret {} exists but does not belong to this role, so pgherd can't write there how to connect: delete it",
                    wanted.name
                )));
            }
            let holds_password = declared.password_secret.is_none() && declared.secrets.first() == Some(wanted);
            // No new Secret leads to a database that can't be used. One that exists keeps its database and follows the password.
            let database = match &live {
                _ if !lacks.contains(&Lack::Database(wanted.database.clone())) => None,
                Some(live) => read_key(live, "dbname"),
                // PostgreSQL takes a first password only once, so it must not be lost.
                None if holds_password && declared.wanted.has_external_password => None,
                // The next reconcile draws another password.
                None if holds_password => break,
                None => continue,
            };
            let (of_cluster, cluster) = self.watched;
            let shape =
                SecretShape::observe(of_cluster, cluster, declared.secret_settings.as_ref(), live.as_ref()).await;
            let shape = shape.map_err(|source| PasswordError::Secret {
                verb: "read",
                name: "of the pooler".to_owned(),
                source: Box::new(source),
            })?;
            let (user, database) = (&declared.wanted.name, database.as_ref().unwrap_or(&wanted.database));
            let (cluster, namespace, ca) = (self.cluster, self.namespace, self.ca_pem);
            let mut desired = self.build_empty(&wanted.name);
            shape.fill_in(&mut desired, &Login { cluster, namespace, user, password, database, ca });
            self.put(live, desired).await?;
        }
        Ok(None)
    }

    /// Ours, be it from an earlier cluster of the name, and not that of another role whose name looks the same in Kubernetes.
    fn is_own(&self, secret: &Secret, declared: &Declared) -> bool {
        let username = read_key(secret, "username");
        let is_for_cluster = match self.of_tenant {
            Some(_) => secret.annotations().get(keys::ROLE_OF) == Some(&self.render_cluster()),
            None => is_of_cluster(&secret.metadata, self.cluster, self.uid),
        };
        is_for_cluster && username.is_none_or(|username| username == declared.wanted.name)
    }

    fn render_cluster(&self) -> String {
        format!("{}/{}", self.namespace, self.cluster)
    }

    /// A tenant's namespace may have a cluster of the same name, which must not take the Secret for its own. The cluster's annotations
    /// are left out, because one of them may have a tool copy the Secret to other namespaces.
    fn build_metadata(&self, name: &str) -> ObjectMeta {
        let mut metadata = ObjectMeta {
            name: Some(name.to_owned()),
            namespace: Some(self.own_namespace().to_owned()),
            labels: Some(labels(self.cluster)),
            ..ObjectMeta::default()
        };
        inherit_untracked(&mut metadata, &self.extras);
        if let Some(role) = self.of_tenant {
            metadata.labels.get_or_insert_default().remove(keys::CLUSTER);
            metadata.annotations = Some([(keys::ROLE_OF.to_owned(), self.render_cluster())].into());
            metadata.owner_references = find_role_owner(role).map(|owner| vec![owner]);
        }
        metadata
    }

    fn build_empty(&self, name: &str) -> Secret {
        let type_ = Some("kubernetes.io/basic-auth".to_owned());
        Secret { metadata: self.build_metadata(name), type_, ..Secret::default() }
    }

    /// Keys that somebody added stay, as do others' labels and annotations.
    async fn put(&self, live: Option<Secret>, desired: Secret) -> Result<(), PasswordError> {
        let name = desired.metadata.name.clone().unwrap_or_default();
        let failed = |source| PasswordError::Secret { verb: "write", name: name.clone(), source: Box::new(source) };
        let params =
            PostParams { field_manager: Some(names::CLUSTER_FIELD_MANAGER.to_owned()), ..PostParams::default() };
        let Some(mut live) = live else {
            return self.context.client.create(&desired, &params).await.map(drop).map_err(failed);
        };
        // The cluster's controller keeps the owners only in its own namespace.
        if let Some(patch) = self.of_tenant.and_then(|role| plan_owner(&live.metadata, find_role_owner(role).as_ref()))
        {
            let patched = self.context.client.merge(self.own_namespace(), &name, patch).await;
            live = patched.and_then(|answer| answer.read()).map_err(failed)?;
        }
        let next = update_keys(&live, &desired, &[]);
        if next == live || live.immutable == Some(true) {
            return Ok(());
        }
        self.context.client.replace(&next, &params).await.map_err(failed)?;
        tell_new_host(self.context, self.watched.1, &live, &next);
        Ok(())
    }
}

/// The connection Secrets that don't exist, of the databases that the role is to own.
pub(super) async fn find_missing_secrets(
    context: &Context,
    cluster: &PostgresCluster,
    declared: &Declared,
) -> Result<Vec<String>, PasswordError> {
    let (namespace, mut missing) = (cluster.namespace().unwrap_or_default(), Vec::new());
    let owns = |name: &str| declared.wanted.databases.iter().any(|it| it.name == name && it.access == Access::Owner);
    for secret in &declared.secrets {
        if owns(&secret.database) && read_secret(context, &namespace, &secret.name).await?.is_none() {
            missing.push(secret.name.clone());
        }
    }
    Ok(missing)
}

/// The password that a role of the cluster's own namespace gets once there is a primary. None if it keeps the one that it has.
pub(crate) async fn find_coming_password(
    context: &Context,
    cluster: &PostgresCluster,
    declared: &Declared,
) -> Result<Option<String>, PasswordError> {
    let secrets = Secrets {
        context,
        watched: (context, cluster),
        cluster: &cluster.name_any(),
        namespace: &cluster.namespace().unwrap_or_default(),
        uid: &cluster.uid().unwrap_or_default(),
        // Nothing is written.
        ca_pem: "",
        extras: PodExtras::of(&cluster.spec),
        of_tenant: None,
    };
    Ok(if let Password::Known(password) = secrets.find_password(declared).await? { Some(password) } else { None })
}

pub(crate) async fn read_secret(
    context: &Context,
    namespace: &str,
    name: &str,
) -> Result<Option<Secret>, PasswordError> {
    let failed = |source| PasswordError::Secret { verb: "read", name: name.to_owned(), source: Box::new(source) };
    context.client.get(namespace, name).await.map_err(failed)
}

/// The version of the Secret that has the role's password. One small request shows that the password has not changed.
pub(super) async fn read_password_version(
    context: &Context,
    role: &PostgresRole,
    declared: &Declared,
) -> Result<Option<String>, PasswordError> {
    let Some(name) = declared.password_secret.as_ref().or(declared.secrets.first().map(|first| &first.name)) else {
        return Ok(None);
    };
    let found = context.client.get_metadata::<Secret>(&role.namespace().unwrap_or_default(), name).await;
    let failed = |source| PasswordError::Secret { verb: "read", name: name.clone(), source: Box::new(source) };
    Ok(found.map_err(failed)?.and_then(|metadata| metadata.resource_version))
}

/// Whether agents make this role from the Secret `<cluster>-app`.
pub(super) async fn is_app_role(
    context: &Context,
    cluster: &PostgresCluster,
    role: &str,
) -> Result<bool, PasswordError> {
    let name = names::app_secret(&cluster.name_any());
    let secret = read_secret(context, &cluster.namespace().unwrap_or_default(), &name).await?;
    Ok(secret.and_then(|secret| read_key(&secret, "username")).as_deref().unwrap_or(APP) == role)
}

/// The password in a user's Secret.
fn judge(name: &str, secret: Option<&Secret>) -> Password {
    let remedy = match (secret, secret.and_then(|secret| read_password(name, secret))) {
        (_, Some(Password::Known(password))) if password.contains(['\n', '\r']) => {
            return Password::Missing(format!(
                "the password in the Secret {name} has a line break, which no client can send: remove it"
            ));
        }
        (_, Some(password)) => return password,
        (None, _) => "does not exist: create it with the key password",
        (Some(_), _) => "has no password: add the key password",
    };
    // Only PostgreSQL knows whether the role is new.
    Password::Missing(format!(
        "the Secret {name}, which passwordSecretRef names, {remedy}. Until then a new role has no password and cannot log in; \
         one that has a password keeps it"
    ))
}

/// None if the key is missing or empty.
fn read_password(name: &str, secret: &Secret) -> Option<Password> {
    match decode_password(&secret.data.as_ref()?.get(PASSWORD)?.0) {
        Ok("") => None,
        Ok(password) => Some(Password::Known(password.to_owned())),
        Err(fault) => Some(Password::Missing(format!("the password in the Secret {name} {fault}"))),
    }
}

fn random() -> Result<Password, PasswordError> {
    random_password().map(Password::Known).map_err(|_| PasswordError::Random)
}

/// A value as text; a line break at its end comes from the tool that wrote it.
fn read_key(secret: &Secret, key: &str) -> Option<String> {
    let data: &BTreeMap<String, ByteString> = secret.data.as_ref()?;
    let text = std::str::from_utf8(&data.get(key)?.0).ok()?;
    Some(text.trim_end_matches(['\n', '\r']).to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn missing(data: Option<serde_json::Value>) -> String {
        let secret = data.map(|data| serde_json::from_value::<Secret>(json!({ "data": data })).unwrap());
        match judge("wiki-db", secret.as_ref()) {
            Password::Missing(message) => message,
            Password::Known(_) | Password::NotNeeded => panic!("a password is not missed"),
        }
    }

    #[test]
    fn a_secret_that_is_missing_is_named_with_what_to_create_and_what_holds_until_then() {
        let absent = missing(None);
        assert!(absent.contains("wiki-db") && absent.contains("create it with the key password"), "{absent}");
        assert!(absent.contains("a new role has no password and cannot log in"), "{absent}");
        for data in [json!({}), json!({"password": ""}), json!({"passwort": "eA=="})] {
            let lacking = missing(Some(data));
            assert!(lacking.contains("add the key password") && !lacking.contains("create"), "{lacking}");
        }
        assert!(missing(Some(json!({"password": "eAp5"}))).contains("line break"));
        let secret = serde_json::from_value(json!({"data": {"password": "eAo="}})).unwrap();
        assert!(matches!(judge("wiki-db", Some(&secret)), Password::Known(password) if password == "x"));
    }
}
