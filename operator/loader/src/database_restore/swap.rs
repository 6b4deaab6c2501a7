//! Gives a loaded database its name. A database restore also ends the sessions that would stay in the replaced one.

use pgherd_core::postgres::roles::tenants::LOCAL_GROUP;

use super::{load, named_views::refresh_named_views, present::Present};
use crate::{
    error::{Error, Result},
    logical_restore::{
        sql::{quote_name, quote_text},
        transaction::Transaction,
    },
    protocol::Report,
    runner::{messages::Event, run::Run},
    server::bind,
};

/// All of it happens in one transaction. The application's sessions end as late as possible, so that a failure rarely costs them.
/// Returns their number.
pub(crate) async fn swap_names(run: &Run<'_>, loaded: &mut Report, present: &Present) -> Result<i64> {
    let (mut renamer, ready, oid) = (Renamer::begin(run).await?, format!("{}_ready", loaded.name), present.oid);
    renamer.rename(&loaded.name, &ready).await?;
    let swap = &mut renamer.swap;
    swap.execute(&format!("ALTER DATABASE {ready} {}", loaded.opening)).await?;
    let variables = [("oid", &*oid.to_string()), ("ready", &ready), ("group", LOCAL_GROUP)];
    let keep_closed: String = swap.ask(&bind(include_str!("keep_closed.sql"), &variables)).await?;
    swap.execute(&keep_closed).await?;
    present.refuse_new_blockers(swap).await?;
    if find_oid(swap, &present.name).await? != Some(oid) {
        return Err(Error::Refused(format!("somebody has renamed or dropped {} meanwhile.", present.name)));
    }
    let ended = renamer.rename(&present.name, &present.name_replaced()).await?;
    let mut swap = renamer.swap;
    // Only now is nobody left who could add one.
    present.refuse_new_blockers(&mut swap).await?;
    // A client that is waiting to log in to the old database would be told that it does not exist. It is ended like the others instead.
    let end_waiting = format!(
        "DO $$ BEGIN PERFORM pg_terminate_backend(pid) FROM pg_locks WHERE (classid, objid) = ('pg_database'::regclass, {oid}) AND NOT granted; END $$"
    );
    swap.commit_after(run, &format!("ALTER DATABASE {ready} RENAME TO {}; {end_waiting}", quote_name(&present.name)))
        .await?;
    finish(run, loaded, &present.name).await;
    Ok(ended)
}

/// Gives the loaded database a `name` that is free, and opens it. The same transaction writes the `marks` of an undo.
pub(crate) async fn open_loaded(run: &Run<'_>, loaded: &mut Report, name: &str, marks: &[String]) -> Result<()> {
    let mut renamer = Renamer::begin(run).await?;
    renamer.rename(&loaded.name, name).await?;
    renamer.swap.mark_undone(marks).await?;
    renamer.swap.commit_after(run, &format!("ALTER DATABASE {} {}", quote_name(name), loaded.opening)).await?;
    finish(run, loaded, name).await;
    Ok(())
}

/// Does what has to wait until the database has its `name`.
async fn finish(run: &Run<'_>, loaded: &mut Report, name: &str) {
    loaded.left.extend(refresh_named_views(run, name).await);
    // The process of the load also ends by itself now, so a failure is only a warning.
    if let Err(error) = load::end(run, loaded).await {
        run.tell(Event::Warning(error.to_string()));
    }
}

/// PostgreSQL renames only a database without sessions, and a client whose session is ended connects again at once. But a rename
/// first locks new sessions out, and then waits five seconds for the others. So a second session ends those during that wait.
struct Renamer {
    swap: Transaction,
    /// It ends the sessions.
    terminator: Transaction,
}

impl Renamer {
    async fn begin(run: &Run<'_>) -> Result<Self> {
        let begin = || Transaction::begin_without_sandbox(run, &run.primary, "postgres");
        let (mut swap, terminator) = tokio::try_join!(begin(), begin())?;
        swap.limit_idle_time().await.map(|()| Self { swap, terminator })
    }

    /// Returns the number of sessions that it has ended.
    async fn rename(&mut self, old: &str, new: &str) -> Result<i64> {
        let gone = || Error::Failed(format!("The database {old} no longer exists."));
        let oid = find_oid(&mut self.swap, old).await?.ok_or_else(gone)?;
        let pid: i64 = self.swap.ask("SELECT pg_backend_pid()").await?;
        let rename = format!("ALTER DATABASE {} RENAME TO {}", quote_name(old), quote_name(new));
        let end = bind(include_str!("end_sessions.sql"), &[("oid", &oid.to_string()), ("pid", &pid.to_string())]);
        let ((), ended) = tokio::try_join!(self.swap.execute(&rename), self.terminator.ask(&end))?;
        Ok(ended)
    }
}

async fn find_oid(transaction: &mut Transaction, database: &str) -> Result<Option<i64>> {
    let name = quote_text(database);
    transaction
        .ask(&format!("SELECT coalesce((SELECT oid::text FROM pg_database WHERE datname = {name}), 'null')"))
        .await
}
