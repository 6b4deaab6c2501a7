//! Reads and writes the cluster's Secrets, each by its name: the operator has no right to list them. What exists and is
//! valid is never written again; a password is generated once.

mod certificates;
mod pooler;
mod presence;
mod replacement;

use jiff::Timestamp;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::api::PostParams;
use pgherd_core::{message::render_command, text_file::decode_password};
use pgherd_crds::{
    Reason,
    names::{self, MANAGER, keys},
};

pub use self::certificates::CertificatesReport;
use super::{
    build::secrets::{AppRole, build_app_secret},
    deletion::is_of_cluster,
    problem::ApplyProblem,
    tls::{SecretData, TlsError},
    validate::ValidatedCluster,
    yielding::{Work, yield_to_failover},
};
use crate::{
    clock::Now,
    connection_secret::{SecretShape, find_app_settings, tell_new_host, update_keys},
    context::Context,
    kubernetes::agent_client::OperatorIdentity,
};

/// Between two looks at the Secrets, in milliseconds: no watch tells that one was deleted.
const RECHECK_MS: u64 = 30_000;
/// The same while nothing happens to the cluster. Its agents tell when a Secret that they mount has changed.
const RECHECK_AT_REST_MS: u64 = 600_000;
/// The same while the replacement of the CA waits for something that passes by itself.
const RECHECK_REPLACING_MS: u64 = 2_000;
/// Characters of a password, each of 62.
const PASSWORD_LENGTH: usize = 32;

/// A Secret could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    /// A read failed.
    #[error("failed to read the Secret {name}")]
    Read {
        name: String,
        /// What the API server said.
        #[source]
        source: Box<kube::Error>,
    },
    /// A write failed.
    #[error("failed to write the Secret {name}")]
    Write {
        name: String,
        /// What the API server said.
        #[source]
        source: Box<kube::Error>,
    },
    /// The system gave no random bytes.
    #[error("failed to get random bytes for a password")]
    Random,
    #[error("failed to make the certificates of the cluster")]
    Certificates(#[source] TlsError),
    /// Somebody has to change something first.
    #[error("{}", .0.message)]
    Blocked(ApplyProblem),
}

/// What is remembered of the Secrets.
#[derive(Debug, Default)]
pub struct SecretsMemory {
    known: Option<Secured>,
    checked_at_ms: u64,
    /// Of the spec that they were checked for.
    generation: i64,
    /// The poolers of a standby begin with its promotion, which changes no generation.
    poolers: usize,
    /// An annotation changes no generation either.
    replace_ca: Option<String>,
    /// They were checked, and nothing has happened since.
    is_quiet: bool,
    pub presence: presence::Presence,
    pub report: SecretsReport,
}

impl SecretsMemory {
    /// When they are looked at again, in milliseconds of the monotonic clock.
    pub(super) fn due_at_ms(&self) -> u64 {
        self.checked_at_ms
            + match self.report.certificates.replacement {
                Some((_, Some(Reason::CaReplacing))) => RECHECK_REPLACING_MS,
                _ if self.is_quiet => RECHECK_AT_REST_MS,
                _ => RECHECK_MS,
            }
    }

    /// Something has happened that may bear on them.
    pub(super) fn doubt(&mut self) {
        self.is_quiet = false;
    }
}

/// What the status says of the Secrets, beside a problem.
#[derive(Debug, Default)]
pub struct SecretsReport {
    /// There is no `<cluster>-app`, and none is made.
    pub lacks_app: bool,
    pub certificates: CertificatesReport,
}

/// What the cluster can be worked on with.
#[derive(Clone, Debug)]
pub struct Secured {
    /// The operator's identity towards the agents.
    pub identity: OperatorIdentity,
    /// What somebody has to change about a Secret. No reason to leave the instances alone.
    pub problem: Option<ApplyProblem>,
}

/// Makes sure that the cluster's Secrets are there. Looks at them now and then and when the spec changes, and goes on with what it knows when one has become
/// unusable: a running cluster must not lose its failover.
///
/// # Errors
/// [`SecretsError`]; without the identity no agent can be asked.
pub async fn apply_secrets(
    context: &Context,
    cluster: &ValidatedCluster,
    memory: &mut SecretsMemory,
    now: Now,
) -> Result<Secured, SecretsError> {
    let wanted = (cluster.generation, cluster.poolers.len());
    let is_recent = !memory.presence.take_loss()
        && (memory.generation, memory.poolers) == wanted
        && memory.replace_ca == cluster.requests.replace_ca
        && now.monotonic_ms < memory.due_at_ms();
    if let Some(known) = memory.known.as_ref().filter(|_| is_recent || cluster.suspended) {
        return Ok(known.clone());
    }
    let ensure = Box::pin(ensure_secrets(context, cluster, now.wall));
    let ensured = match &memory.known {
        Some(known) => match yield_to_failover(context, &cluster.reference, Work::Aside, ensure).await {
            Some(ensured) => ensured,
            None => return Ok(known.clone()),
        },
        None => ensure.await,
    };
    memory.is_quiet = ensured.is_ok() && !has_unmounted(cluster);
    let secured = match (ensured, memory.known.take()) {
        (Ok((secured, report)), _) => {
            memory.report = report;
            secured
        }
        (Err(error), None) => return Err(error),
        (Err(SecretsError::Blocked(problem)), Some(known)) => Secured { problem: Some(problem), ..known },
        (Err(error), Some(known)) => {
            tracing::warn!(
                error = crate::telemetry::error_chain(&error),
                "failed to check the Secrets; going on with the last known ones"
            );
            known
        }
    };
    memory.known = Some(secured.clone());
    memory.checked_at_ms = now.monotonic_ms;
    (memory.generation, memory.poolers) = wanted;
    memory.replace_ca.clone_from(&cluster.requests.replace_ca);
    Ok(secured)
}

/// Its certificates depend on Secrets that no agent sees.
fn has_unmounted(cluster: &ValidatedCluster) -> bool {
    let of_pooler = cluster.poolers.iter().any(|pooler| pooler.tls_secret.is_some());
    of_pooler || cluster.tls_secret.is_some() || cluster.client_ca_secret.is_some() || cluster.migrates_from.is_some()
}

async fn ensure_secrets(
    context: &Context,
    cluster: &ValidatedCluster,
    now: Timestamp,
) -> Result<(Secured, SecretsReport), SecretsError> {
    let secrets = Secrets { context, cluster };
    let app = secrets.read_app().await?;
    let (mut secured, certificates) = secrets.apply_certificates(now).await?;
    let mut report = SecretsReport { lacks_app: false, certificates };
    let ca = &secured.identity.ca_pem;
    match app {
        App::Users(problem) => secured.problem = problem.or(secured.problem),
        App::Missing if wants_app(cluster) => secrets.apply_app(None, cluster, ca).await?,
        App::Missing => report.lacks_app = true,
        App::Ours(secret) => {
            // A policy may keep it from being written; applications still get in by its keys username and password.
            if let Err(error) = secrets.apply_app(Some(*secret), cluster, ca).await {
                tracing::warn!(
                    error = crate::telemetry::error_chain(&error),
                    "failed to update the application's Secret"
                );
            }
        }
    }
    Ok((secured, report))
}

/// The Secret brings a role and a database. So it is made for a new cluster, and again for one that had it.
fn wants_app(cluster: &ValidatedCluster) -> bool {
    let had_it = cluster.status.app_secret == Some(names::app_secret(&cluster.name));
    !cluster.has_own_roles && (cluster.status.system_id.is_none() || had_it)
}

/// The Secret `<cluster>-app`, from which the application's role is made.
enum App {
    /// There is none.
    Missing,
    /// pgherd made it, and keeps it current.
    Ours(Box<Secret>),
    /// A user made it: it is only read, and may lack something.
    Users(Option<ApplyProblem>),
}

struct Secrets<'a> {
    context: &'a Context,
    cluster: &'a ValidatedCluster,
}

impl Secrets<'_> {
    /// The Secret if there is one and it is ours.
    async fn read(&self, name: &str) -> Result<Option<Secret>, SecretsError> {
        let read = |source| SecretsError::Read { name: name.to_owned(), source: Box::new(source) };
        let secret = self.context.client.get::<Secret>(&self.cluster.namespace, name).await.map_err(read)?;
        match secret {
            Some(secret) if !self.is_ours(&secret) => {
                let ApplyProblem { reason, message } = ApplyProblem::foreign("Secret", name);
                let cluster = &self.cluster.name;
                let label =
                    format!("kubectl label secret {name} {}={MANAGER} {}={cluster}", keys::MANAGED_BY, keys::CLUSTER);
                let message = format!(
                    "{message}. If it is from an earlier PostgresCluster {cluster}, label it to use it again{}",
                    render_command(label)
                );
                Err(SecretsError::Blocked(ApplyProblem { reason, message }))
            }
            other => Ok(other),
        }
    }

    /// pgherd made it, for this cluster or for an earlier one of the name.
    fn is_ours(&self, secret: &Secret) -> bool {
        is_of_cluster(&secret.metadata, &self.cluster.name, &self.cluster.uid)
    }

    /// Of another cluster, or of the user.
    async fn read_other(&self, name: &str) -> Result<Option<SecretData>, SecretsError> {
        let read = |source| SecretsError::Read { name: name.to_owned(), source: Box::new(source) };
        Ok(self.context.client.get::<Secret>(&self.cluster.namespace, name).await.map_err(read)?.as_ref().map(data_of))
    }

    /// A new cluster's application has a new password, unless it is that of another cluster and comes here with its databases.
    async fn choose_app_role(&self) -> Result<AppRole, SecretsError> {
        let known = match &self.cluster.migrates_from {
            Some(source) => self.read_other(&names::app_secret(source)).await?,
            None => None,
        };
        match known.as_ref().and_then(AppRole::of) {
            Some(role) => Ok(role),
            None => Ok(AppRole::new(random_password()?)),
        }
    }

    async fn read_app(&self) -> Result<App, SecretsError> {
        let cluster = self.cluster;
        let name = names::app_secret(&cluster.name);
        let read = |source| SecretsError::Read { name: name.clone(), source: Box::new(source) };
        let Some(secret) = self.context.client.get::<Secret>(&self.cluster.namespace, &name).await.map_err(read)?
        else {
            return Ok(App::Missing);
        };
        if self.is_ours(&secret) {
            return Ok(App::Ours(Box::new(secret)));
        }
        let data = data_of(&secret);
        let lacking = ["username", "password"].into_iter().find(|key| data.get(*key).is_none_or(Vec::is_empty));
        let problem = lacking.map(|key| {
            let message = format!(
                "the Secret {name}, which pgherd did not make, lacks the key {key}: the application's role is made from its keys username, password \
                 and dbname; add it, or delete the Secret and pgherd makes one"
            );
            ApplyProblem::new(Reason::AppSecretIncomplete, message)
        });
        let problem = problem.or_else(|| {
            let fault = decode_password(data.get("password")?).err()?;
            Some(ApplyProblem::new(Reason::AppSecretIncomplete, format!("the password in the Secret {name} {fault}")))
        });
        match problem {
            // Of a new cluster it is what the application's role is made from.
            Some(problem) if cluster.status.system_id.is_none() => Err(SecretsError::Blocked(problem)),
            problem => Ok(App::Users(problem)),
        }
    }

    /// Makes the application's Secret, or has its other keys follow what a person or a tool changed: the role, its password or
    /// its database. Those three, and keys that somebody added, stay as they are.
    async fn apply_app(&self, live: Option<Secret>, cluster: &ValidatedCluster, ca: &str) -> Result<(), SecretsError> {
        // The controller of the roles goes by the newest spec, also if that is invalid.
        let Some(object) = self.context.stores.clusters.get(&cluster.namespace, &cluster.name) else { return Ok(()) };
        let settings = find_app_settings(self.context, &object);
        let shape = SecretShape::observe(self.context, &object, settings.as_ref(), live.as_ref()).await;
        let shape =
            shape.map_err(|source| SecretsError::Read { name: "of the pooler".into(), source: source.into() })?;
        let Some(live) = live else {
            return self.create(&build_app_secret(cluster, &self.choose_app_role().await?, ca, &shape)).await;
        };
        // Without these keys the agent says what is missing. An immutable Secret is its owner's decision.
        let role = AppRole::of(&data_of(&live)).filter(|_| live.immutable != Some(true));
        let Some(role) = role else { return Ok(()) };
        let wanted = build_app_secret(cluster, &role, ca, &shape);
        let next = update_keys(&live, &wanted, &AppRole::KEYS);
        self.put(Some(next.clone()), next == live, Secret { data: next.data.clone(), ..wanted }).await?;
        tell_new_host(self.context, &object, &live, &next);
        Ok(())
    }

    /// Creates it. If somebody was faster, the next reconcile finds theirs.
    async fn create(&self, secret: &Secret) -> Result<(), SecretsError> {
        self.context.client.create(secret, &params()).await.map(drop).map_err(|source| write_error(secret, source))
    }

    /// Creates it or replaces exactly what was read.
    async fn put(&self, live: Option<Secret>, unchanged: bool, desired: Secret) -> Result<(), SecretsError> {
        let Some(live) = live else { return self.create(&desired).await };
        if unchanged {
            return Ok(());
        }
        let secret = with_data_of(live, desired);
        self.context.client.replace(&secret, &params()).await.map(drop).map_err(|source| write_error(&secret, source))
    }
}

/// The Secret as it was read, with our data and labels: others' labels, annotations and finalizers are theirs.
fn with_data_of(mut live: Secret, desired: Secret) -> Secret {
    live.data = desired.data;
    live.metadata.labels.get_or_insert_default().extend(desired.metadata.labels.unwrap_or_default());
    live
}

fn params() -> PostParams {
    PostParams { field_manager: Some(names::CLUSTER_FIELD_MANAGER.to_owned()), ..PostParams::default() }
}

fn write_error(secret: &Secret, source: kube::Error) -> SecretsError {
    SecretsError::Write { name: secret.metadata.name.clone().unwrap_or_default(), source: Box::new(source) }
}

fn data_of(secret: &Secret) -> SecretData {
    secret.data.iter().flatten().map(|(key, ByteString(value))| (key.clone(), value.clone())).collect()
}

/// Letters and digits only: they need no escaping in a URI, a pgpass line or a shell.
pub fn random_password() -> Result<String, SecretsError> {
    const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    let random = rustls::crypto::ring::default_provider().secure_random;
    let mut password = String::with_capacity(PASSWORD_LENGTH);
    let mut bytes = [0_u8; 64];
    while password.len() < PASSWORD_LENGTH {
        random.fill(&mut bytes).map_err(|_| SecretsError::Random)?;
        // Bytes above the last multiple of 62 would make some characters likelier than others.
        let fair = bytes.iter().filter(|byte| **byte < 248);
        let characters = fair.filter_map(|byte| ALPHABET.get(usize::from(byte % 62)));
        password.extend(characters.take(PASSWORD_LENGTH - password.len()).map(|byte| char::from(*byte)));
    }
    Ok(password)
}

#[cfg(test)]
mod tests {
    use kube::api::ObjectMeta;
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::{
        build::secrets::build_tls_secret,
        test_support::{MINIMAL, validated},
    };

    #[test]
    fn what_others_wrote_on_a_secret_stays_when_its_certificates_are_renewed() {
        let live: Secret = serde_json::from_value(json!({"type": "Opaque", "data": {"tls.crt": "b2xk"}, "metadata": {
            "name": "shop-tls", "resourceVersion": "7", "finalizers": ["example.org/copy"],
            "labels": {"team": "web"}, "annotations": {"reflector.v1.k8s.emberstack.com/reflection-allowed": "true"}}}))
        .unwrap();
        let desired = build_tls_secret(&validated(MINIMAL), &[("tls.crt".to_owned(), b"new".to_vec())].into());
        let written = with_data_of(live.clone(), desired.clone());
        assert_eq!(written.data, desired.data);
        let labels = written.metadata.labels.clone().unwrap();
        assert!(
            labels.contains_key("team")
                && desired.metadata.labels.unwrap().iter().all(|(key, _)| labels.contains_key(key))
        );
        assert_eq!(ObjectMeta { labels: None, ..written.metadata }, ObjectMeta { labels: None, ..live.metadata });
    }

    #[test]
    fn a_cluster_that_never_had_the_database_app_does_not_get_it_later() {
        let mut cluster = validated(MINIMAL);
        assert!(wants_app(&cluster));
        cluster.status.system_id = Some("7".into());
        for (published, is_wanted) in [(Some("shop-app"), true), (Some("shop-wiki-app"), false), (None, false)] {
            cluster.status.app_secret = published.map(str::to_owned);
            assert_eq!(wants_app(&cluster), is_wanted, "{published:?}");
        }
    }

    #[test]
    fn passwords_are_long_plain_and_differ() {
        let (one, other) = (random_password().unwrap(), random_password().unwrap());
        assert_eq!(one.len(), 32);
        assert!(one.chars().all(|c| c.is_ascii_alphanumeric()));
        assert_ne!(one, other);
    }
}
