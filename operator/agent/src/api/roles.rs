//! Brings about the roles and databases that the operator wants, on the primary. Waits for no replica: a new cluster has none yet, and each new
//! primary is asked anew. One role that can't be had doesn't keep the others from being made.

mod access;
mod database;
mod locale;
mod own;
mod record;
mod revocation;
mod tenants;

use std::time::Duration;

use pgherd_core::{
    message::name_some,
    postgres::{
        quote::quote_identifier,
        roles::{
            Access, Lack, MIGRATION_ROLE, RoleProblem, RolesReport, RolesRequest, WantedRole, is_superuser,
            render_drop_owned, render_is_powerful, tenants::Belonging, why_not_ordinary, why_reserved,
        },
    },
};

use self::record::Stored;
use crate::{
    postgres::{
        declared_databases::change_record,
        requirement::Requirement,
        roles::{has_role, put_role},
        sort_order::list_databases,
        sql::{Session, SqlError},
        verifier::is_hash,
    },
    state::agent::Agent,
};

/// A database is copied, an extension runs its script.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Databases of others in which the role owns something.
const OWNED_ELSEWHERE: &str = "SELECT DISTINCT b.datname::text FROM pg_shdepend d JOIN pg_database b ON b.oid = d.dbid \
    JOIN pg_roles r ON r.oid = d.refobjid WHERE d.refclassid = 'pg_authid'::regclass AND d.deptype = 'o' AND r.rolname = $1 \
    AND b.datdba <> r.oid ORDER BY 1";

/// Why nothing was done.
#[derive(Debug, thiserror::Error)]
pub enum RolesUnavailable {
    /// Only a primary that lets clients in has roles made.
    #[error("this instance is not a primary that lets clients in")]
    NotPrimary,
    /// PostgreSQL does not answer.
    #[error(transparent)]
    Sql(#[from] SqlError),
}

/// Why a role is not as it should be.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0}")]
    Rule(String),
    #[error("{0}")]
    ForeignRole(String),
    #[error("{0}")]
    DatabaseGone(String),
    #[error("the extension \"{0}\" waits until every instance has the files of spec.postgresql.extensionImages")]
    ExtensionHeld(String),
    #[error(transparent)]
    Sql(#[from] SqlError),
}

/// Does what can be done of a request.
///
/// # Errors
/// [`RolesUnavailable`], when nothing was tried.
pub async fn apply_roles(agent: &Agent, request: &RolesRequest) -> Result<RolesReport, RolesUnavailable> {
    if agent.lease.led_term().is_none() || !agent.server.admission.is_open(agent.server.postgres.generation()) {
        return Err(RolesUnavailable::NotPrimary);
    }
    let config = agent.config();
    let sessions = Sessions { agent, request, home: &config.namespace };
    let session = sessions.open("postgres").await?;
    if request.ends_migration {
        let refusal = own::drop_migration_role(&session, &sessions).await.err();
        let problems = refusal.map(|error| describe(MIGRATION_ROLE, Lack::Login, &error.into())).into_iter().collect();
        return Ok(RolesReport { problems, ..RolesReport::default() });
    }
    let mut report = RolesReport { revoked: own::revoke_members(&session, request).await?, ..RolesReport::default() };
    let mut replaced = Vec::new();
    if request.is_whole_spec {
        replaced.extend(own::check_app_password(agent, &session, &request.roles).await?);
    }
    // Without that note, no role's first record knows what was granted by hand. That must not keep applications from their roles.
    if request.author.is_some()
        && let Err(error) = record::note_older_roles(&session).await
    {
        tracing::warn!(%error, "failed to note which roles have rights already");
    }
    if let Some(author) = &request.author {
        let owned = request.roles.iter().flat_map(|role| &role.databases).filter(|it| it.access == Access::Owner);
        let names = Vec::from_iter(owned.map(|database| database.name.as_str()));
        change_record(&session, |record| record.keep_declared(&author.into(), &names)).await?;
    }
    tenants::close_databases(&session, &sessions).await?;
    replaced.extend(grant_declared(&session, &sessions, &mut report).await);
    // Revocations come last, so that a role that now gets a right in another way is never without it.
    for role in &request.roles {
        revocation::revoke_removed(&session, &sessions, role, &mut report).await?;
    }
    let problems = &mut report.problems;
    if let Some(spec) = request.author.as_ref().filter(|_| request.is_whole_spec) {
        problems.extend(revocation::find_remains(&session, spec, &request.roles).await?);
    }
    if request.is_whole_spec {
        problems.extend(own::find_app_problems(&session, &sessions, &request.roles).await?);
    }
    tenants::close_databases(&session, &sessions).await?;
    for role in &request.dropped {
        if tenants::observe_belonging(&session, &sessions, role).await? == Belonging::Foreign {
            problems.push(RoleProblem::new(
                role,
                Lack::Nothing,
                "it is not dropped, because it belongs to another namespace",
            ));
        } else if let Err(refusal) = drop_role(&session, &sessions, role).await {
            problems.push(describe(role, Lack::Login, &refusal));
        }
    }
    Ok(RolesReport { replaced: Some(replaced), ..report })
}

/// Gives the roles what they are declared with. Returns those whose passwords were replaced.
async fn grant_declared(session: &Session, sessions: &Sessions<'_>, report: &mut RolesReport) -> Vec<String> {
    // Roles first: one may be a member of another, or read its database.
    let (mut made, mut replaced) = (Vec::new(), Vec::new());
    for role in &sessions.request.roles {
        match make_role(session, sessions, role).await {
            Ok((stored, is_replaced)) => {
                replaced.extend(is_replaced.then(|| role.name.clone()));
                report.problems.extend(warn_of_password(role));
                made.push((role, stored));
            }
            Err(refusal) => report.problems.push(describe(&role.name, Lack::Login, &refusal)),
        }
    }
    for (role, _) in &made {
        for group in &role.in_roles {
            let refusal = join(session, sessions, role, group).await.err();
            report.problems.extend(refusal.map(|refusal| describe(&role.name, Lack::Part, &refusal)));
        }
    }
    for access in [true, false] {
        for (role, stored) in &mut made {
            for database in role.list_databases().filter(|database| (database.access == Access::Owner) == access) {
                let problems = database::apply_database(session, sessions, (role, stored), database, report).await;
                report.problems.extend(problems);
            }
        }
    }
    replaced
}

fn describe(role: &str, lacks: Lack, refusal: &Refusal) -> RoleProblem {
    tracing::warn!(role, error = %refusal, "failed to make a role as declared");
    RoleProblem {
        is_foreign: matches!(refusal, Refusal::ForeignRole(_)),
        ..RoleProblem::new(role, lacks, refusal.to_string())
    }
}

/// A hash or a byte order mark counts as part of the password, because applications that read the connection Secret depend on that.
fn warn_of_password(role: &WantedRole) -> Option<RoleProblem> {
    let password = role.password.as_deref().or(role.first_password.as_deref())?;
    if password.starts_with('\u{feff}') {
        let message = "the password in its Secret begins with an invisible byte order mark, which is part of the password: save it as \
            UTF-8 without that mark";
        return Some(RoleProblem::new(&role.name, Lack::Nothing, message));
    }
    let message = "the key password of its Secret holds a hash, and pgherd takes that text as the password: put the password itself there. \
        If you have only the hash, put any password there, declare passwordPolicy: External, and set the hash in PostgreSQL yourself";
    is_hash(password).then(|| RoleProblem::new(&role.name, Lack::Nothing, message))
}

struct Sessions<'a> {
    agent: &'a Agent,
    request: &'a RolesRequest,
    /// The cluster's own namespace.
    home: &'a str,
}

impl Sessions<'_> {
    async fn open(&self, database: &str) -> Result<Session, SqlError> {
        self.open_as(database, None).await
    }

    /// A session that has run no statement yet. With a `role`, its statements have only that role's rights.
    async fn open_as(&self, database: &str, role: Option<&str>) -> Result<Session, SqlError> {
        let layout = &self.agent.layout;
        let settings: Vec<_> =
            [("synchronous_commit", "local")].into_iter().chain(role.map(|role| ("role", role))).collect();
        Session::connect_with(&layout.socket_dir, layout.postgres_port, database, &settings, TIMEOUT).await
    }
}

/// Returns its record, and whether its password was replaced.
async fn make_role(session: &Session, sessions: &Sessions<'_>, role: &WantedRole) -> Result<(Stored, bool), Refusal> {
    if let Some(why) = why_reserved(&role.name) {
        return Err(Refusal::Rule(format!("the role \"{}\" can't be made: {why}", role.name)));
    }
    if role.ordinary {
        refuse_power(session, role, has_role(session, &role.name).await?).await?;
    }
    tenants::claim_role(session, sessions, role).await?;
    let stored = Stored::declare(session, sessions.request.author.as_ref(), role).await?;
    Ok((stored, put_role(session, role).await?))
}

/// The group is checked again, because another namespace may have created it since the role was made.
async fn join(session: &Session, sessions: &Sessions<'_>, role: &WantedRole, group: &str) -> Result<(), Refusal> {
    if tenants::refuse_foreign_group(session, sessions, role, group).await? == Belonging::Absent {
        return Err(Refusal::Rule(format!(
            "the role \"{group}\" does not exist: declare it, or remove it from inRoles"
        )));
    }
    Ok(Requirement::membership(&role.name, group).meet(session).await?)
}

/// Who may declare an ordinary role must not get hold of a powerful one by its name, or by being its member.
async fn refuse_power(session: &Session, role: &WantedRole, exists: bool) -> Result<(), Refusal> {
    if let Some(why) = why_not_ordinary(role) {
        return Err(Refusal::Rule(why));
    }
    let powerful = format!("SELECT WHERE {}", render_is_powerful("$1::name"));
    let itself = exists.then_some(&role.name);
    for name in itself.into_iter().chain(&role.in_roles) {
        if is_superuser(name) || !session.query(&powerful, &[name]).await?.is_empty() {
            let message = format!(
                "the role \"{name}\" has special rights: only spec.roles of the PostgresCluster can declare or grant it"
            );
            return Err(Refusal::Rule(message));
        }
    }
    Ok(())
}

/// The databases that the role owns, what it has in others, and the role itself.
async fn drop_role(session: &Session, sessions: &Sessions<'_>, role: &str) -> Result<(), Refusal> {
    if !has_role(session, role).await? {
        return Ok(());
    }
    let wanted = WantedRole { name: role.to_owned(), ..WantedRole::default() };
    refuse_power(session, &wanted, true).await?;
    let elsewhere = session.query(OWNED_ELSEWHERE, &[&role]).await?;
    if !elsewhere.is_empty() {
        let names: Vec<String> = elsewhere.iter().map(|row| row.get(0)).collect();
        let message = format!(
            "the role \"{role}\" is not dropped, because it owns objects in databases of other roles ({}): reassign them first",
            name_some(&names)
        );
        return Err(Refusal::Rule(message));
    }
    change_record(session, |record| record.forget_owner(role)).await?;
    let owned = "SELECT datname::text FROM pg_database WHERE pg_get_userbyid(datdba) = $1";
    for row in session.query(owned, &[&role]).await? {
        let database: String = row.get(0);
        session.execute(&format!("DROP DATABASE {} WITH (FORCE)", quote_identifier(&database))).await?;
    }
    for database in list_databases(session).await? {
        sessions.open(&database).await?.execute(&render_drop_owned(role)).await?;
    }
    Ok(session.execute(&format!("DROP ROLE {}", quote_identifier(role))).await?)
}
