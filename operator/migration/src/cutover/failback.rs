//! How the source reaches this cluster, to follow it after the cutover.

use std::time::Duration;

use pgherd_core::postgres::{
    quote::{quote_identifier, quote_literal},
    roles::FAILBACK_ROLE,
    session_settings::Login,
};
use pgherd_sessions::{
    remote::{AccessError, BINDING, list_hosts, render_hosts},
    sql::{Session, SqlError},
};
use sha2::{Digest, Sha256};
use tokio_postgres::{Config, config::SslMode};

use crate::{
    MigrationError, TIMEOUT,
    follow::suspension::render_quiet,
    memory::{AttemptVerdict, Remembered},
    servers::{access::FOR_COPIES, plan::Plan, side::Side, statements::NAME, subscription::execute_with_password},
};

/// An attempt that works leaves dead rows in the source's catalogs, so it is seldom repeated.
const TRUSTED_FOR: Duration = Duration::from_secs(6 * 60 * 60);
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// The source's login to this cluster. Its superusers can read the password.
pub(crate) struct FailbackLogin {
    hosts: Vec<(String, u16)>,
    user: String,
    password: String,
    login: Login,
    is_plain: bool,
}

impl FailbackLogin {
    /// A hosted source gets an ordinary login. Its password is derived from the superuser's, so nothing more has to be stored.
    pub(crate) fn new(plan: &Plan<'_>) -> Result<Self, AccessError> {
        let own: Config = plan.request.own.uri.parse().map_err(AccessError::Uri)?;
        let password = own.get_password().ok_or(AccessError::Lacks("password"))?;
        let hosts = plan.options().failback.clone().map_or_else(|| list_hosts(&own), |address| vec![address]);
        let is_plain = own.get_ssl_mode() == SslMode::Disable;
        Ok(if !plan.source.kind().follows_as_superuser() {
            let password = hex::encode(Sha256::digest([FAILBACK_ROLE.as_bytes(), password].concat()));
            Self { hosts, user: FAILBACK_ROLE.to_owned(), password, login: Login::Ordinary, is_plain }
        } else {
            let (user, password) = (own.get_user().unwrap_or_default().to_owned(), String::from_utf8_lossy(password));
            Self { hosts, user, password: password.into_owned(), login: Login::Superuser { major: None }, is_plain }
        })
    }

    /// Makes the ordinary login. The operator makes the superuser.
    pub(crate) async fn admit(&self, ours: &Side) -> Result<(), SqlError> {
        if self.login != Login::Ordinary {
            return Ok(());
        }
        let verb = if has_role(&ours.admin).await? { "ALTER" } else { "CREATE" };
        let (password, databases) =
            (quote_literal(&self.password), Vec::from_iter(ours.names().into_iter().map(quote_identifier)));
        ours.admin
            .execute_hidden(&format!(
                "{verb} ROLE {FAILBACK_ROLE} LOGIN REPLICATION NOSUPERUSER PASSWORD {password}; \
                 GRANT CONNECT ON DATABASE {} TO {FAILBACK_ROLE}",
                databases.join(", ")
            ))
            .await
    }

    /// For a subscription of the source. That server has no CA to verify by.
    pub(crate) fn render_conninfo(&self, database: &str) -> String {
        let options = self.login.render_options(&FOR_COPIES);
        let mut pairs = vec![
            ("user", self.user.as_str()),
            ("dbname", database),
            ("connect_timeout", "10"),
            ("options", &options),
            ("target_session_attrs", "read-write"),
            ("password", &self.password),
        ];
        pairs.extend(if self.is_plain { [("sslmode", "disable")].as_slice() } else { &BINDING });
        render_hosts(&self.hosts, &pairs)
    }

    /// Lets the source subscribe in a transaction that is rolled back. That needs no slot.
    async fn try_out(&self, plan: &Plan<'_>, ours: &Side) -> Result<AttemptVerdict, SqlError> {
        self.admit(ours).await?;
        for database in &plan.databases {
            let source = plan.source.connect(&database.there, TIMEOUT).await?;
            let probe = format!(
                "CREATE SUBSCRIPTION pgherd_probe CONNECTION {} PUBLICATION {NAME} \
                 WITH (slot_name = NONE, create_slot = false, enabled = false, copy_data = false)",
                quote_literal(&self.render_conninfo(&database.here))
            );
            let probe = render_quiet(&source, &probe).await?;
            // A subscription ignores `connect_timeout`.
            let attempt = format!("BEGIN; SET LOCAL statement_timeout = '5s'; {probe}; ROLLBACK");
            if let Err(error) = execute_with_password(&source, &attempt).await {
                return error.answer().map(|why| AttemptVerdict::Fails(why.to_owned())).ok_or(error);
            }
        }
        Ok(AttemptVerdict::Works)
    }
}

/// Whether the source is to follow this cluster after the cutover.
pub(crate) fn is_wanted(plan: &Plan<'_>) -> bool {
    plan.source.kind().follows_as_superuser() || plan.options().failback.is_some()
}

/// A sentence if there would be no failback. It is for the time in which this cluster follows.
pub(crate) async fn find_blocker(
    plan: &Plan<'_>,
    ours: &Side,
    memory: &mut Option<Remembered<AttemptVerdict>>,
) -> Result<Option<String>, MigrationError> {
    if !is_wanted(plan) {
        let sentence = "the move will be final, because the source follows this cluster afterwards only with spec.migration.wayBack";
        return Ok(Some(sentence.to_owned()));
    }
    let question = plan.name_question();
    let verdict = match memory.as_ref().and_then(|known| known.recall(&question)) {
        Some(verdict) => verdict.clone(),
        None => {
            let verdict = FailbackLogin::new(plan)?.try_out(plan, ours).await?;
            let lasts = if verdict == AttemptVerdict::Works { TRUSTED_FOR } else { RETRY_AFTER };
            memory.insert(Remembered::new(question, verdict, lasts)).answer.clone()
        }
    };
    let AttemptVerdict::Fails(why) = verdict else { return Ok(None) };
    Ok(Some(format!(
        "there would be no failback, because the source can't subscribe to this cluster (give it an address in spec.migration.wayBack \
         that it reaches): {why}"
    )))
}

async fn has_role(admin: &Session) -> Result<bool, SqlError> {
    Ok(!admin.query("SELECT FROM pg_roles WHERE rolname = $1", &[&FAILBACK_ROLE]).await?.is_empty())
}

/// Drops the ordinary login, if there is one.
pub(crate) async fn drop_login(admin: &Session) -> Result<(), SqlError> {
    if !has_role(admin).await? {
        return Ok(());
    }
    let revoke = format!(
        "SELECT format('REVOKE ALL ON DATABASE %I FROM {FAILBACK_ROLE};', datname) FROM pg_database WHERE datacl::text ~ '{FAILBACK_ROLE}='"
    );
    admin.execute(&format!("{} DROP ROLE {FAILBACK_ROLE}", admin.list(&revoke).await?.concat())).await
}
