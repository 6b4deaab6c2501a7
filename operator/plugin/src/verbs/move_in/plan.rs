//! Finds what a move still has to prepare. It changes nothing.

use std::time::{Duration, Instant};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use kube::api::ListParams;
use serde_json::{Value, json};

use super::{
    Move,
    source::{self, MARK},
    stage::{MoveStage, Names},
};
use crate::{
    api::Kind,
    error::{Error, Result},
    exec::{EXEC, Server},
    json::Fields,
    objects::Cluster,
    verbs::convert::{Conversion, PasswordCopy, Start, convert},
    wait,
};

pub(super) const SECRETS: Kind = Kind("v1", "secrets");
/// The comment on the login begins like this. It ends with the UID of the Secret whose password the login has.
const COMMENT: &str = "Made by kubectl pgherd move-in, with the password of the Secret ";
/// An interrupted call may have lifted the fence a moment ago.
const START_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Plan {
    pub old: Value,
    /// None while the move has yet to create it.
    pub new: Option<Cluster>,
    /// The answer of `preflight.sql`.
    pub preflight: Value,
    /// The new cluster as the conversion makes it.
    converted: Cluster,
    pub conversion: Conversion,
    pub password: String,
    /// The Secrets that are missing or outdated, each with what it is for.
    pub secrets: Vec<(Value, String)>,
    pub needs_login: bool,
}

impl Plan {
    pub(super) async fn observe(moving: &Move<'_>, old: Value, new: Option<Cluster>) -> Result<Self> {
        let (api, names) = (&moving.session.api, &moving.names);
        api.require("create", EXEC, source::find_primary(&old)?).await?;
        let preflight = wait::limit(moving.session, await_preflight(moving, &old)).await?;
        let mut conversion = convert(list_documents(moving, &old).await?, None, &moving.call.suffix, Start::MoveIn)?;
        // pgherd makes a backup after the promotion anyway.
        conversion.objects.retain(|object| object["kind"] != "Backup");
        let login = api.find(SECRETS, &names.login_secret).await?;
        let password = match &login {
            Some(secret) => read_key(secret, "password")?,
            None => uuid::Uuid::new_v4().simple().to_string(),
        };
        let needs_login = login.as_ref().is_none_or(|secret| preflight["loginComment"] != render_comment(secret));
        let converted = Cluster::read(conversion.objects.first().cloned().unwrap_or_default())?;
        let mut plan = Self { old, new, preflight, converted, conversion, password, secrets: Vec::new(), needs_login };
        if login.is_none() {
            let secret =
                build_secret(names, &names.login_secret, &[("username", &names.role), ("password", &plan.password)]);
            plan.secrets.push((secret, "the login's password".to_owned()));
        }
        for (secret, purpose) in plan.build_secrets(moving).await? {
            // A Secret of the user's own stays as it is.
            let is_outdated =
                |found: &Value| found.at("metadata.annotations")[MARK].is_string() && found["data"] != secret["data"];
            if api.find(SECRETS, secret.name()).await?.as_ref().is_none_or(is_outdated) {
                plan.secrets.push((secret, purpose));
            }
        }
        Ok(plan)
    }

    /// The new cluster as it is, or as it will be created.
    pub(super) fn cluster(&self) -> &Cluster {
        self.new.as_ref().unwrap_or(&self.converted)
    }

    /// The Secrets that the new cluster names.
    async fn build_secrets(&self, moving: &Move<'_>) -> Result<Vec<(Value, String)>> {
        let (api, names, cluster) = (&moving.session.api, &moving.names, self.cluster());
        let ca = read_key(&api.get(SECRETS, &source::name_ca_secret(&self.old)).await?, "ca.crt")?;
        let uri = source::render_uri(&self.old, &names.role, &self.password);
        let name = cluster.spec.source_server_secret().unwrap_or_default();
        let mut secrets = vec![(
            build_secret(names, name, &[("uri", &uri), ("ca.crt", &ca)]),
            format!("the address of {}", names.old),
        )];
        for PasswordCopy { role, from, to } in &self.conversion.copies {
            let mut declared =
                cluster.spec.roles.iter().flatten().flat_map(|role| &role.definition.password_secret_ref);
            if declared.any(|secret| secret.name == *to) {
                let password = read_key(&api.get(SECRETS, from).await?, "password")?;
                secrets.push((build_secret(names, to, &[("password", &password)]), format!("the password of {role}")));
            }
        }
        Ok(secrets)
    }

    /// A role with the login's name that this verb has not made.
    pub(super) fn has_foreign_login(&self) -> bool {
        self.preflight["loginComment"].as_str().is_some_and(|comment| !comment.starts_with(COMMENT))
    }

    /// The patch by which an existing new cluster admits the source as its replica.
    pub(super) fn build_failback(&self, names: &Names) -> Option<Value> {
        self.new.as_ref().filter(|new| new.spec.outside_replica.is_none())?;
        Some(json!({"spec": {"outsideReplica": {"role": names.role}}}))
    }

    pub(super) fn describe_preparations(&self, names: &Names) -> Vec<String> {
        let Names { old, new, role, .. } = names;
        let secrets: Vec<String> =
            self.secrets.iter().map(|(secret, purpose)| format!("{} with {purpose}", secret.name())).collect();
        let objects: Vec<String> =
            self.conversion.objects.iter().map(|it| format!("the {} {}", it.text("kind"), it.name())).collect();
        let steps = [
            (!secrets.is_empty()).then(|| format!("Write these Secrets: {}.", secrets.join(", "))),
            self.needs_login.then(|| format!("Create the replication login {role} in {old}.")),
            source::build_admission(&self.old, role)
                .map(|_| format!("Admit {role} in spec.postgresql.pg_hba of {old}.")),
            self.new.is_none().then(|| format!("Create {}.", objects.join(", "))),
            self.build_failback(names).map(|_| format!("Admit {role} in spec.outsideReplica of {new}.")),
        ];
        steps.into_iter().flatten().collect()
    }

    pub(super) fn describe(&self, names: &Names) -> Vec<String> {
        let wait = format!("Wait until {} has the data and is ready to take over.", names.new);
        [self.describe_preparations(names), vec![wait], MoveStage::Serving.describe_rest(names)].concat()
    }
}

pub(super) async fn preflight(moving: &Move<'_>, old: &Value) -> Result<Value> {
    let primary = moving.reach(source::find_primary(old)?);
    primary.query("postgres", include_str!("preflight.sql"), &[("role", &moving.names.role)]).await
}

async fn await_preflight(moving: &Move<'_>, old: &Value) -> Result<Value> {
    let begun = Instant::now();
    loop {
        match preflight(moving, old).await {
            Err(Error::Failed(_)) if begun.elapsed() < START_TIMEOUT => tokio::time::sleep(wait::PAUSE).await,
            outcome => return outcome,
        }
    }
}

/// The Cluster as it will be after the preparation, and the objects that belong to it.
async fn list_documents(moving: &Move<'_>, old: &Value) -> Result<Vec<Value>> {
    let (api, mut prepared) = (&moving.session.api, old.clone());
    if let Some(patch) = source::build_admission(old, &moving.names.role) {
        prepared["spec"]["postgresql"]["pg_hba"] = patch.at("spec.postgresql.pg_hba").clone();
    }
    let mut documents = vec![prepared];
    for kind in source::DEPENDANTS {
        match api.list(kind, &ListParams::default()).await {
            // Earlier versions of CloudNativePG lack some kinds.
            Err(Error::NotFound(_)) => {}
            found => {
                documents.extend(found?.into_iter().filter(|object| object.text("spec.cluster.name") == old.name()))
            }
        }
    }
    for name in old.items("spec.plugins").iter().filter_map(|plugin| plugin.given("parameters.barmanObjectName")) {
        documents.extend(api.find(source::OBJECT_STORES, name).await?);
    }
    // Labels and annotations are not converted, and those of live objects are mostly the marks of tools.
    for document in &mut documents {
        document["metadata"] = json!({"name": document.name(), "namespace": api.namespace});
    }
    Ok(documents)
}

pub(super) fn render_comment(login_secret: &Value) -> String {
    format!("{COMMENT}{}", login_secret.text("metadata.uid"))
}

/// It has no owner, so that it outlives both clusters.
fn build_secret(names: &Names, name: &str, keys: &[(&str, &str)]) -> Value {
    let data: Value = keys.iter().map(|(key, value)| (*key, BASE64.encode(value))).collect();
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "annotations": {MARK: names.new}}, "data": data})
}

fn read_key(secret: &Value, key: &str) -> Result<String> {
    let text = secret["data"][key].as_str().and_then(|text| String::from_utf8(BASE64.decode(text).ok()?).ok());
    text.ok_or_else(|| Error::Refused(format!("the Secret {} has no text under the key {key}.", secret.name())))
}
