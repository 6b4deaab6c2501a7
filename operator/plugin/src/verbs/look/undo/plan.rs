//! Plans an undo, and carries it out. It knows nothing of Kubernetes.

use serde_json::Value;

use super::{
    database::NewDatabase,
    drops::{self, Drops},
    rows::Repairs,
    verdict::Counts,
};
use crate::{
    entry_id::EntryId,
    error::{Error, Result},
    exec::Server,
    json::Fields,
    verbs::look::{
        DATABASES,
        accident::Accident,
        rescue::{
            Rescue, catalog::Catalog, restore::Restoration, selection::Comparison, transaction::Transaction,
            transfer::Transfer,
        },
    },
};

pub(crate) struct Undo {
    pub id: EntryId,
    /// The name of the database in the look.
    origin: String,
    pub(super) target: Target,
    restoration: Restoration,
    pub(super) repairs: Repairs,
    /// What is created again, for people to read.
    pub objects: Vec<String>,
    /// Sentences about what does not come back.
    pub notes: Vec<String>,
}

pub(super) enum Target {
    /// The damaged database, by its present name.
    InPlace(String),
    New(Box<NewDatabase>),
}

#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub tables: Vec<(String, Counts)>,
    pub notes: Vec<String>,
}

impl Undo {
    /// Changes nothing.
    pub(crate) async fn prepare(rescue: &Rescue<'_, impl Server>, accident: &Accident) -> Result<Self> {
        let (then, now) = tokio::try_join!(
            rescue.from.query("postgres", DATABASES, &[]),
            rescue.into.query("postgres", DATABASES, &[])
        )?;
        let oid = accident.newest()["databaseOid"].to_string();
        let origin = then
            .given(&oid)
            .ok_or_else(|| Error::Refused("the database accepted no connections before this entry.".to_owned()))?;
        let in_use: Vec<&str> =
            now.as_object().into_iter().flat_map(|all| all.values()).filter_map(Value::as_str).collect();
        let past = Catalog::observe_past(rescue.from, origin).await?;
        if accident.newest()["kind"] == "DatabaseDropped" {
            let target = NewDatabase::plan(&past, origin, &in_use, &format!("A database {origin} exists again"))?;
            return Ok(Self::of_database(accident, origin, &past, target));
        }
        // An earlier undo may have given the database a new OID.
        let gone = || Error::Refused(format!("the database {origin} was dropped later. Undo that first."));
        let database = now.given(&oid).or(in_use.contains(&origin).then_some(origin)).ok_or_else(gone)?;
        let present = Catalog::observe_present(rescue.into, database).await?;
        match drops::decide(&Comparison::new(&past, &present), accident)? {
            Drops::NameInUse(name) => {
                let target = NewDatabase::plan(&past, database, &in_use, &format!("The name {name} is in use again"))?;
                Ok(Self::of_database(accident, origin, &past, target))
            }
            Drops::Restorable { entries, objects, notes } => {
                let repairs = Repairs::plan(accident, &past, &present)?;
                if entries.is_empty() && repairs.is_empty() {
                    return Err(Error::Refused("the look has nothing of this entry that is missing now.".to_owned()));
                }
                let (target, restoration) =
                    (Target::InPlace(database.to_owned()), Restoration::new(&past, &entries, str::to_owned));
                let notes = [accident.list_warnings(), notes].concat();
                Ok(Self { id: accident.id, origin: origin.to_owned(), target, restoration, repairs, objects, notes })
            }
        }
    }

    fn of_database(accident: &Accident, origin: &str, past: &Catalog, target: NewDatabase) -> Self {
        let mut notes = accident.list_warnings();
        notes.extend(past.tables().iter().filter_map(drops::describe_lost_rows));
        let subscriptions = past.facts.items("subscriptions").iter().filter_map(Value::as_str);
        notes.extend(subscriptions.map(|name| format!("The subscription {name} does not come back.")));
        Self {
            id: accident.id,
            origin: origin.to_owned(),
            restoration: Restoration::new(past, &past.entries.iter().collect::<Vec<_>>(), str::to_owned),
            repairs: Repairs::default(),
            objects: vec![format!("database {}", target.name)],
            target: Target::New(Box::new(target)),
            notes,
        }
    }

    pub(super) fn count_bytes(&self) -> i64 {
        self.restoration.count_bytes() + self.repairs.count_bytes()
    }

    /// The database that has the data afterwards.
    pub(crate) fn database(&self) -> &str {
        match &self.target {
            Target::InPlace(name) => name,
            Target::New(database) => &database.name,
        }
    }

    /// What the user still has to run.
    pub(crate) fn statements(&self) -> &[String] {
        match &self.target {
            Target::InPlace(_) => &[],
            Target::New(database) => &database.renames,
        }
    }

    /// Compares the rows of the tables that still exist, and changes nothing.
    pub(crate) async fn rehearse(&mut self, rescue: &Rescue<'_, impl Server>) -> Result<Outcome> {
        if self.repairs.is_empty() {
            return Ok(Outcome::default());
        }
        let _watchdog = rescue.start_watchdog(None)?;
        let mut transfer = Transfer::begin(rescue, &self.origin, self.database()).await?;
        self.repairs.stage(&mut transfer).await?;
        transfer.end_staging().await?;
        self.repairs.judge(&mut transfer).await
    }

    pub(crate) async fn apply(&mut self, rescue: &Rescue<'_, impl Server>) -> Result<Outcome> {
        let cleanup = matches!(self.target, Target::New(_)).then(|| NewDatabase::build_cleanup(rescue));
        let _watchdog = rescue.start_watchdog(cleanup.as_deref())?;
        let mut transfer = match &self.target {
            Target::InPlace(database) => Transfer::begin(rescue, &self.origin, database).await?,
            Target::New(database) => database.begin(rescue, &self.origin).await?,
        };
        self.restoration.stage(&mut transfer).await?;
        self.repairs.stage(&mut transfer).await?;
        transfer.end_staging().await?;
        let created = self.restoration.create_tables(&mut transfer).await?;
        let mut outcome = self.repairs.apply(&mut transfer).await?;
        outcome.notes.extend(self.restoration.link_tables(&mut transfer).await?);
        outcome
            .tables
            .extend(created.into_iter().map(|(table, inserted)| (table, Counts { inserted, ..Counts::default() })));
        let last = match &self.target {
            Target::InPlace(_) => transfer.into,
            Target::New(database) => database.finish(rescue, &self.origin, transfer.into).await?,
        };
        self.commit(last).await.map(|()| outcome)
    }

    /// The message in the WAL tells later lists that the accident is undone. `backup/src/losses/search.rs` reads it.
    async fn commit(&self, mut transaction: Transaction) -> Result<()> {
        let position = self.id.position;
        transaction
            .execute(&format!("DO $$ BEGIN PERFORM pg_logical_emit_message(true, 'pgherd.undo', '{position}'); END $$"))
            .await?;
        transaction.commit().await
    }
}
