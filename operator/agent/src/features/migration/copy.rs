//! How a database comes over first: its schema by pg_dump, of this version, and rows by PostgreSQL's own logical replication, which goes on where it was
//! cut off.

use pgherd_core::postgres::quote::quote_identifier;

use super::{
    COPY_TIMEOUT, MigrationError,
    access::Access,
    connect_here,
    database::{create, drop_next, exists, replace_empty},
    objects::{self, Stage, observe_stage},
    obstacles::refuse_obstacles,
    properties::{Declared, Properties},
    schema::copy_schema,
    side::{has_subscription, one, subscribe},
    suspension::{Incoming, suspend},
};
use crate::{
    base::layout::Layout,
    postgres::sql::{Session, SqlError},
};

/// Brings over the databases that don't follow yet. It changes neither server unless all of them can move.
pub(super) async fn copy_all(
    layout: &Layout,
    source: &Access,
    names: &[String],
    declared: &Declared,
) -> Result<(), MigrationError> {
    let (admin, mut waiting) = (connect_here(layout, "postgres", COPY_TIMEOUT).await?, Vec::new());
    for name in names {
        if !exists(&admin, name).await? || !has_come_over(&connect_here(layout, name, COPY_TIMEOUT).await?).await? {
            waiting.push(name.as_str());
        }
    }
    if waiting.is_empty() {
        return Ok(());
    }
    refuse_obstacles(layout, source, &waiting, names.len()).await?;
    let theirs = source.connect("postgres", COPY_TIMEOUT).await?;
    for database in &waiting {
        make_database(layout, &theirs, &admin, database, declared).await?;
        objects::begin(&connect_here(layout, database, COPY_TIMEOUT).await?).await?;
    }
    for database in waiting {
        copy(layout, source, &admin, database, declared).await?;
    }
    Ok(())
}

async fn copy(
    layout: &Layout,
    source: &Access,
    admin: &Session,
    database: &str,
    declared: &Declared,
) -> Result<(), MigrationError> {
    let (theirs, ours) =
        (source.connect(database, COPY_TIMEOUT).await?, connect_here(layout, database, COPY_TIMEOUT).await?);
    if observe_stage(&ours).await? != Stage::Published {
        Properties::observe(&theirs, admin, &[database]).await?.copy(admin, declared).await?;
        objects::publish(&theirs).await?;
        if let Err(error) = copy_schema(layout, source, &theirs, database).await {
            // The guard would refuse the correction.
            return objects::clear(&theirs, "").await.map_err(MigrationError::from).and(Err(error));
        }
        objects::publish(&ours).await?;
    }
    // Somebody may have removed it since an attempt that failed below.
    objects::publish(&theirs).await?;
    suspend(&ours, Incoming::OldRows).await?;
    subscribe(&ours, &theirs, &source.conninfo_here(database), true).await
}

/// Afterwards the database is here, and closed to clients.
async fn make_database(
    layout: &Layout,
    theirs: &Session,
    admin: &Session,
    database: &str,
    declared: &Declared,
) -> Result<(), MigrationError> {
    drop_next(admin).await?;
    let properties = Properties::observe(theirs, admin, &[database]).await?;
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
    let inside = connect_here(layout, database, COPY_TIMEOUT).await?;
    if observe_stage(&inside).await? == Stage::Published {
        return Ok(());
    }
    objects::begin(&inside).await?;
    // Nobody may write here before the last row has come.
    admin.execute(&format!("ALTER DATABASE {} CONNECTION LIMIT 0", quote_identifier(database))).await?;
    match locale.filter(|_| !declared.has_locale(database)) {
        Some(locale) => Ok(replace_empty(admin, inside, database, locale).await?),
        None => Ok(()),
    }
}

/// It follows, or did until it led: only then there are marks.
async fn has_come_over(ours: &Session) -> Result<bool, SqlError> {
    if has_subscription(ours).await? {
        return Ok(true);
    }
    let marks = "SELECT EXISTS (SELECT FROM pgherd_migration.mark)";
    Ok(observe_stage(ours).await? == Stage::Published && one(ours, marks, &[]).await?.get(0))
}
