//! Plans how one database is set back, and carries that out. It knows nothing of Kubernetes.

use tokio::process::Child;

use super::{
    present::{self, Present},
    swap,
};
use crate::{
    error::{Error, Result},
    exec::Server,
    verbs::look::{
        rescue::{Rescue, ask, restore::Restoration},
        undo::database::{NewDatabase, list_lost_parts},
    },
};

pub(crate) struct SetBack {
    pub present: Present,
    /// The size of the database in the copy.
    pub bytes: i64,
    /// Sentences about what the copy has, and the new database won't have.
    pub left: Vec<String>,
    /// Other warnings.
    pub notes: Vec<String>,
    target: NewDatabase,
    restoration: Restoration,
}

/// The new database is complete, but still closed and under the rescue's name. It is dropped with this value, unless it was swapped in.
pub(crate) struct Loaded {
    _watchdog: Child,
}

impl SetBack {
    /// Changes nothing.
    pub(crate) async fn prepare(rescue: &Rescue<'_, impl Server>, database: &str) -> Result<Self> {
        let present = Present::inspect(rescue.into, database).await?;
        let then = present::take_open(present::list_all(rescue.from).await?, database).map_err(|others| {
            Error::Refused(format!(
                "no database {database} accepted connections at that moment. The cluster had {others}. Give another time with --to."
            ))
        })?;
        let past = rescue.observe_past(database).await?;
        let note = format!("The owner, grants or settings of {database} have changed since, and go back too.");
        Ok(Self {
            bytes: ask(rescue.from, database, "SELECT pg_database_size(current_database())", &[]).await?,
            left: list_lost_parts(&past),
            notes: (then.properties != present.properties).then_some(note).into_iter().collect(),
            target: NewDatabase::new(&past, database)?,
            restoration: Restoration::new(&past, &past.entries.iter().collect::<Vec<_>>(), str::to_owned),
            present,
        })
    }

    /// Does not touch the present database.
    pub(crate) async fn load(&mut self, rescue: &Rescue<'_, impl Server>) -> Result<Loaded> {
        let watchdog = rescue.start_watchdog(Some(&NewDatabase::build_cleanup(rescue)))?;
        let mut transfer = self.target.begin(rescue, &self.present.name).await?;
        self.restoration.stage(&mut transfer).await?;
        transfer.end_staging().await?;
        self.restoration.create_tables(&mut transfer).await?;
        let failed_views = self.restoration.link_tables(&mut transfer).await?;
        if !failed_views.is_empty() {
            return Err(Error::Failed(failed_views.join(" ")));
        }
        self.target.complete(rescue, &self.present.name, transfer.into).await?;
        Ok(Loaded { _watchdog: watchdog })
    }

    /// Returns the number of sessions that it has ended on the primary.
    pub(crate) async fn swap(&self, rescue: &Rescue<'_, impl Server>, _loaded: Loaded) -> Result<i64> {
        swap::swap_names(rescue, &self.target, &self.present).await
    }
}
