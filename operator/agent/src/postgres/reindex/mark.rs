//! Finds the indexes that don't fit this image, and notes them in the journal. It reads no table of the users, so it is quick.

use super::{
    Socket,
    journal::{Changes, Journal},
    repair::list_tasks,
};
use crate::postgres::{
    processor::{self, observe_record},
    sort_order::{list_databases, list_disordered_tables, observe_versions},
    sql::{Session, SqlError},
};

const LOOK_ALIKES: &str = "SELECT oid FROM pg_class c JOIN pg_index ON indexrelid = c.oid WHERE relname ~ '_cc(new|old)[0-9]*$' AND (indisvalid OR $1)";
/// An invalid index is still kept up to date, and still refuses the duplicates that it finds.
const INVALIDATE: &str = "UPDATE pg_index SET indisvalid = false WHERE indexrelid = ANY ($1) AND indisvalid";
const VALIDATE: &str = "UPDATE pg_index SET indisvalid = true WHERE indexrelid = ANY ($1)";
/// PostgreSQL refuses every use of a collation that has a recorded version but no actual one, even by REINDEX.
const FORGET_VERSIONS: &str = "UPDATE pg_collation SET collversion = NULL \
    WHERE oid = ANY ($1) AND CASE WHEN collversion IS NOT NULL THEN pg_collation_actual_version(oid) IS NULL END";

/// Why pgherd looks at the indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// The data was restored, imported, promoted or upgraded, and has had no client here.
    NewData,
    /// The cluster's own data is about to serve with another image than before.
    OtherImage,
    /// Clients have been using the indexes with this image. To make them invalid now would only add an outage.
    Serving,
}

/// The outcome of a look at all databases.
#[derive(Debug, Default)]
pub struct Marked {
    /// The databases that have an unfinished repair.
    pub databases: Vec<String>,
    /// The databases that could not be examined, each with its error.
    pub failures: Vec<(String, SqlError)>,
}

/// Marks in each database that can be opened. `session` may be in any database of that server.
pub async fn mark_all(socket: Socket<'_>, session: &Session, occasion: Occasion) -> Result<Marked, SqlError> {
    let mut marked = Marked::default();
    for database in list_databases(session).await? {
        let look = async {
            let Some(inside) = socket.connect_if_open(&database).await? else { return Ok(false) };
            mark(&inside, occasion, Vec::new()).await
        };
        match look.await {
            Ok(true) => marked.databases.push(database),
            Ok(false) => {}
            Err(error) => marked.failures.push((database, error)),
        }
    }
    // From here on, the journals know which trigram indexes another kind of processor has built.
    let own = processor::name_own();
    if marked.failures.is_empty() && observe_record(session).await?.is_some_and(|kind| kind != own) {
        processor::record(session, own).await?;
    }
    Ok(marked)
}

/// Marks in the session's database, in one transaction. `proven` are collations that are known to sort differently, whatever their
/// versions say. Returns whether the database has an unfinished repair. After an error, the session is of no further use.
pub async fn mark(session: &Session, occasion: Occasion, proven: Vec<u32>) -> Result<bool, SqlError> {
    let earlier = Journal::read(session).await?;
    let (is_first, mut journal) = (earlier.is_none(), earlier.unwrap_or_default());
    let changes = observe_changes(session, &journal, occasion, proven).await?;
    if changes.is_empty() && (is_first || occasion != Occasion::NewData) {
        return Ok(!is_first);
    }
    session.execute("BEGIN").await?;
    let collations: Vec<u32> = changes.versions.keys().copied().collect();
    let suspects = session.query(include_str!("suspects.sql"), &[&collations, &changes.processor.is_some()]).await?;
    // An invalid index is either in the journal already, or the user has left it like that.
    for row in suspects.iter().filter(|row| row.get(3)) {
        journal.indexes.insert(row.get(0), (row.get(1), row.get(2)));
    }
    journal.look_alikes.extend(session.query(LOOK_ALIKES, &[&is_first]).await?.iter().map(|row| row.get::<_, u32>(0)));
    let partitions = session.query(include_str!("partitions.sql"), &[&collations]).await?;
    journal.partitions.extend(partitions.iter().map(|row| row.get::<_, u32>(0)));
    journal.versions.extend(changes.versions);
    journal.processor = changes.processor.or(journal.processor);
    journal.write(session).await?;
    session.query(FORGET_VERSIONS, &[&collations]).await?;
    if occasion != Occasion::Serving {
        let pending: Vec<u32> = list_tasks(session).await?.iter().map(|task| task.oid).collect();
        session.query(INVALIDATE, &[&pending]).await?;
    }
    session.execute("COMMIT").await.map(|()| true)
}

/// Makes the indexes that wait for their rebuild valid again, because pg_dump leaves out an invalid index and its constraint. This is
/// only for a scratch server that no client queries.
pub async fn unmark_for_dump(socket: Socket<'_>, database: &str) -> Result<(), SqlError> {
    let Some(session) = socket.connect_if_open(database).await? else { return Ok(()) };
    let waiting: Vec<u32> =
        list_tasks(&session).await?.iter().filter(|task| task.is_rebuild()).map(|task| task.oid).collect();
    session.query(VALIDATE, &[&waiting]).await.map(drop)
}

/// The databases in which a primary with this image would have to mark indexes. It only reads, so it works on a replica.
pub async fn list_unfitting(socket: Socket<'_>) -> Result<Vec<String>, SqlError> {
    let mut unfitting = Vec::new();
    for database in list_databases(&socket.connect("postgres").await?).await? {
        let Some(session) = socket.connect_if_open(&database).await? else { continue };
        let journal = Journal::read(&session).await?.unwrap_or_default();
        let changes = observe_changes(&session, &journal, Occasion::Serving, Vec::new()).await?;
        let (collations, of_processor) =
            (Vec::from_iter(changes.versions.keys().copied()), changes.processor.is_some());
        if !changes.is_empty()
            && !session.query(include_str!("suspects.sql"), &[&collations, &of_processor]).await?.is_empty()
        {
            unfitting.push(database);
        }
    }
    Ok(unfitting)
}

async fn observe_changes(
    session: &Session,
    journal: &Journal,
    occasion: Occasion,
    mut proven: Vec<u32>,
) -> Result<Changes, SqlError> {
    let found = observe_versions(session).await?;
    // The cluster's own statistics can be older than a rebuild by hand, which must not cost a serving cluster its indexes.
    if occasion == Occasion::NewData {
        for version in found.iter().filter(|it| it.recorded == it.actual) {
            if !list_disordered_tables(session, version).await?.is_empty() {
                proven.push(version.collation);
            }
        }
    }
    let made_on = observe_record(session).await?;
    Ok(journal.decide_changes(&found, &proven, made_on.as_deref(), processor::name_own()))
}
