//! How a database comes over first: its schema by pg_dump, of this version, and rows by PostgreSQL's own logical replication, which goes on where it was
//! cut off.

pub(super) mod database;
pub(super) mod maintenance;
pub(super) mod properties;
pub(super) mod revoked;
pub(super) mod settings;
pub(super) mod views;

use std::time::Duration;

use pgherd_core::{moving::databases::Moving, postgres::quote::quote_identifier};
use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::{Session, SqlError};
use tokio::time::Instant;

use self::{
    database::{create, drop_next, exists, replace_empty},
    properties::Properties,
};
use crate::{
    COPY_TIMEOUT, MigrationError,
    announcement::Announcement,
    connect_here,
    follow::suspension::{Incoming, suspend},
    hosted::drift,
    memory::{AttemptVerdict, MigrationMemory, Remembered},
    preflight::{blockers::refuse_blockers, definitions::Depth},
    schema::{Ending, copy_schema},
    servers::{
        objects::{self, PublicationStage, observe_stage},
        plan::Plan,
        subscription::{has_subscription, subscribe},
    },
};

/// After a failed load, the migration rests for this many times as long as the attempt took, within these limits.
const REST_FACTOR: u32 = 20;
const SHORTEST_REST: Duration = Duration::from_secs(30);
const LONGEST_REST: Duration = Duration::from_secs(600);

/// Brings over the databases that don't follow yet. It changes nothing on the source unless all of their schemas can be loaded.
/// Returns whether there were any.
pub(crate) async fn copy_all(plan: &Plan<'_>, memory: &mut MigrationMemory) -> Result<bool, MigrationError> {
    let (admin, mut waiting) = (connect_here(plan.server, "postgres", COPY_TIMEOUT).await?, Vec::new());
    for database in &plan.databases {
        let here = &database.here;
        if !exists(&admin, here).await? || !has_come_over(&connect_here(plan.server, here, COPY_TIMEOUT).await?).await?
        {
            waiting.push(database);
        }
    }
    if waiting.is_empty() {
        return Ok(false);
    }
    let activity =
        Activity { announcement: Announcement(&plan.migrator.activity), last_error: memory.copy_error.take() };
    let copied = copy_waiting(&activity, plan, &admin, &waiting, &mut memory.trial).await;
    memory.copy_error = copied
        .as_ref()
        .err()
        .filter(|error| matches!(error, MigrationError::Sql(_)))
        .map(|error| describe_chain(error));
    copied.map(|()| true)
}

/// Tells the operator's calls what the copy is doing, until it is dropped.
struct Activity<'a> {
    announcement: Announcement<'a>,
    last_error: Option<String>,
}

impl Activity<'_> {
    fn announce(&self, database: &Moving, what: &str) {
        let error = self
            .last_error
            .as_ref()
            .map(|error| format!(" (the last attempt has failed: {error})"))
            .unwrap_or_default();
        self.announcement.say(format!("the schema of the database {} is {what}{error}", database.there));
    }
}

/// `trial` remembers the last attempt to load the schemas.
async fn copy_waiting(
    activity: &Activity<'_>,
    plan: &Plan<'_>,
    admin: &Session,
    waiting: &[&Moving],
    trial: &mut Option<Remembered<AttemptVerdict>>,
) -> Result<(), MigrationError> {
    let question = plan.name_question();
    let known = trial.as_ref().and_then(|known| known.recall(&question)).cloned();
    if let Some(AttemptVerdict::Fails(why)) = known {
        return Err(MigrationError::Refused(why));
    }
    let has_failed = trial.take().is_some_and(|known| known.answer != AttemptVerdict::Works);
    refuse_blockers(plan, waiting).await?;
    // The next steps can take minutes, and the status must not show a corrected blocker meanwhile.
    if plan.request.was_refused && !has_failed && known.is_none() {
        return Err(MigrationError::Waits("the blockers are gone, and the schemas are loaded on trial".to_owned()));
    }
    let began = Instant::now();
    let attempt = async {
        if known.is_none() {
            try_all(activity, plan, admin, waiting).await?;
            if plan.request.was_refused {
                *trial = Some(Remembered::new(question.clone(), AttemptVerdict::Works, SHORTEST_REST));
                return Err(MigrationError::Waits("the schemas can be loaded now, and are copied".to_owned()));
            }
        }
        for database in waiting {
            activity.announce(
                database,
                "being copied, after which its replication slot waits for the source's open transactions",
            );
            copy(plan, admin, database).await?;
        }
        Ok(())
    };
    let Err(error) = attempt.await else { return Ok(()) };
    if !error.needs_user() {
        return Err(error);
    }
    let why = format!("{}. pgherd tries again after a rest of up to ten minutes", describe_chain(&error));
    let rest = (began.elapsed() * REST_FACTOR).clamp(SHORTEST_REST, LONGEST_REST);
    *trial = Some(Remembered::new(question, AttemptVerdict::Fails(why.clone()), rest));
    Err(MigrationError::Refused(why))
}

/// Makes the databases and the roles here, and loads each schema in a transaction that is rolled back.
async fn try_all(
    activity: &Activity<'_>,
    plan: &Plan<'_>,
    admin: &Session,
    waiting: &[&Moving],
) -> Result<(), MigrationError> {
    let their_admin = plan.source.connect_admin(COPY_TIMEOUT).await?;
    for database in waiting {
        make_database(plan, &their_admin, admin, database).await?;
        objects::begin(&connect_here(plan.server, &database.here, COPY_TIMEOUT).await?, &database.there).await?;
    }
    for database in waiting {
        if observe_stage(&connect_here(plan.server, &database.here, COPY_TIMEOUT).await?).await?
            != PublicationStage::Published
        {
            activity.announce(database, "being loaded on trial");
            let theirs = plan.source.connect(&database.there, COPY_TIMEOUT).await?;
            copy_properties(plan, admin, database).await?;
            copy_schema(plan, &theirs, database, Ending::Rollback).await?;
        }
    }
    Ok(())
}

async fn copy_properties(plan: &Plan<'_>, admin: &Session, database: &Moving) -> Result<(), SqlError> {
    // A session in the database itself would read the names of all roles in that database's encoding.
    let (theirs, here) = (plan.source.connect_admin(COPY_TIMEOUT).await?, database.here.as_str());
    let properties = Properties::observe([&theirs, admin], &[here], plan.translation()).await?;
    properties.copy(admin, &plan.declared).await?;
    properties.copy_in(Some(here), &connect_here(plan.server, here, COPY_TIMEOUT).await?, &plan.declared).await
}

async fn copy(plan: &Plan<'_>, admin: &Session, database: &Moving) -> Result<(), MigrationError> {
    let Moving { there, here } = database;
    let (theirs, ours) =
        (plan.source.connect(there, COPY_TIMEOUT).await?, connect_here(plan.server, here, COPY_TIMEOUT).await?);
    if observe_stage(&ours).await? != PublicationStage::Published {
        copy_properties(plan, admin, database).await?;
        objects::publish(&theirs, there, true).await?;
        let load = async {
            let copied = drift::make_reader(plan, [&theirs, &ours]).await?.read_source(&theirs, Depth::Full).await?;
            copy_schema(plan, &theirs, database, Ending::Commit).await.map(|()| copied)
        };
        let copied = match load.await {
            Ok(copied) => copied,
            // The guard would refuse the correction.
            Err(error) => return objects::clear(&theirs, "").await.map_err(MigrationError::from).and(Err(error)),
        };
        objects::publish(&ours, there, false).await?;
        // The users' event triggers would fire for the next statements.
        suspend(&ours, Incoming::OldRows).await?;
        drift::remember(&ours, &copied).await?;
        revoked::follow(plan, [&theirs, &ours], here).await?;
    }
    // Somebody may have removed it since an attempt that failed below.
    objects::publish(&theirs, there, true).await?;
    // The preflight names those that fail.
    settings::copy(plan, database).await?;
    suspend(&ours, Incoming::OldRows).await?;
    subscribe(&ours, &theirs, &plan.source.conninfo_here(there), true).await
}

/// Afterwards the database is here, and closed to clients.
async fn make_database(
    plan: &Plan<'_>,
    theirs: &Session,
    admin: &Session,
    moving: &Moving,
) -> Result<(), MigrationError> {
    let (server, declared, database) = (plan.server, &plan.declared, moving.here.as_str());
    drop_next(admin).await?;
    let properties = Properties::observe([theirs, admin], &[database], plan.translation()).await?;
    let locale = properties.lacking_locale(database);
    if let Some(locale) = locale
        && !exists(admin, database).await?
    {
        return create(admin, database, locale).await.map_err(|error| match error.refusal() {
            Some(why) => MigrationError::Refused(format!(
                "the database {database} can't be made with {locale}: {why}. Use an image that has this locale (spec.image), or create the \
                 database here with another one"
            )),
            None => error.into(),
        });
    }
    let inside = connect_here(server, database, COPY_TIMEOUT).await?;
    if observe_stage(&inside).await? == PublicationStage::Published {
        return Ok(());
    }
    objects::begin(&inside, &moving.there).await?;
    // Nobody may write here before the last row has come.
    admin.execute(&format!("ALTER DATABASE {} CONNECTION LIMIT 0", quote_identifier(database))).await?;
    match locale.filter(|_| !declared.has_locale(database)) {
        Some(locale) => Ok(replace_empty(admin, inside, database, locale).await?),
        None => Ok(()),
    }
}

/// It follows, or has followed: only then there are marks.
async fn has_come_over(ours: &Session) -> Result<bool, SqlError> {
    if has_subscription(ours).await? {
        return Ok(true);
    }
    let marks = "SELECT EXISTS (SELECT FROM pgherd_migration.mark)";
    Ok(observe_stage(ours).await? == PublicationStage::Published && ours.one(marks, &[]).await?.get(0))
}
