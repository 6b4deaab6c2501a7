//! Gives the loaded database the name of the present one, and ends the sessions that would stay in the replaced one.

use pgherd_core::postgres::roles::tenants::LOCAL_GROUP;

use super::present::Present;
use crate::{
    error::{Error, Result},
    exec::Server,
    verbs::look::{
        rescue::{
            Rescue, ask,
            sql::{quote_name, quote_text},
            transaction::Transaction,
        },
        undo::database::NewDatabase,
    },
};

/// All of it happens in one transaction. The application's sessions end as late as possible, so that a failure rarely costs them.
/// Returns their number.
pub(super) async fn swap_names(rescue: &Rescue<'_, impl Server>, new: &NewDatabase, present: &Present) -> Result<i64> {
    let connection = rescue.name_connection("postgres");
    let (swap, usher) = tokio::try_join!(
        Transaction::begin(rescue.into, &connection),
        Transaction::begin_without_sandbox(rescue.into, &connection)
    )?;
    let mut renamer = Renamer { swap, usher };
    let ready = format!("{}_ready", rescue.name);
    renamer.rename(&rescue.name, &ready).await?;
    let swap = &mut renamer.swap;
    swap.limit_idle_time().await?;
    swap.execute(&new.build_opening(&ready)?).await?;
    let keep_closed = include_str!("keep_closed.sql");
    swap.execute(&format!("\\set oid {}\n\\set ready {ready}\n\\set group {LOCAL_GROUP}\n{keep_closed}", present.oid))
        .await?;
    present.refuse_new_obstacles(swap).await?;
    if find_oid(swap, &present.name).await? != Some(present.oid) {
        return Err(Error::Refused(format!("somebody has renamed or dropped {} meanwhile.", present.name)));
    }
    let ended = renamer.rename(&present.name, &present.name_replaced()).await?;
    let mut swap = renamer.swap;
    // Only now is nobody left who could add one.
    present.refuse_new_obstacles(&mut swap).await?;
    swap.execute(&format!("ALTER DATABASE {ready} RENAME TO {}", quote_name(&present.name))).await?;
    swap.commit().await.map(|()| ended)
}

/// PostgreSQL renames only a database without sessions, and a client whose session is ended connects again at once. But a rename
/// first locks new sessions out, and then waits five seconds for the others. So a second session ends those during that wait.
struct Renamer {
    swap: Transaction,
    /// It ends the sessions.
    usher: Transaction,
}

impl Renamer {
    /// Returns the number of sessions that it has ended.
    async fn rename(&mut self, old: &str, new: &str) -> Result<i64> {
        let gone = || Error::Failed(format!("The database {old} no longer exists."));
        let oid = find_oid(&mut self.swap, old).await?.ok_or_else(gone)?;
        let pid: i64 = self.swap.ask("SELECT pg_backend_pid()").await?;
        let rename = format!("ALTER DATABASE {} RENAME TO {}", quote_name(old), quote_name(new));
        let end = format!("\\set oid {oid}\n\\set pid {pid}\n{}", include_str!("end_sessions.sql"));
        let ((), ended) = tokio::try_join!(self.swap.execute(&rename), self.usher.ask(&end))?;
        Ok(ended)
    }
}

async fn find_oid(transaction: &mut Transaction, database: &str) -> Result<Option<i64>> {
    let name = quote_text(database);
    transaction
        .ask(&format!("SELECT coalesce((SELECT oid::text FROM pg_database WHERE datname = {name}), 'null')"))
        .await
}

/// A rename does not disturb the sessions of a replica, so they would read the replaced database for ever. Returns their number.
pub(crate) async fn end_replica_sessions(replica: &impl Server, present: &Present) -> Result<i64> {
    let variables = [("oid", present.oid.to_string()), ("replaced", present.name_replaced())];
    let variables = variables.each_ref().map(|(name, value)| (*name, value.as_str()));
    ask(replica, "postgres", include_str!("end_replica_sessions.sql"), &variables).await
}
