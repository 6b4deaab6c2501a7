//! Plans an undo, and carries it out. It knows nothing of Kubernetes.

use std::collections::BTreeSet;

use pgherd_loader::protocol::WantedDatabase;
use serde_json::json;

use super::{
    database::NewDatabase,
    database_restore::swap::open_loaded,
    drops::{self, Drops, Restorable},
    load, migrations,
    preflight::LoadPreflight,
    record::{Record, RecordedUndo},
    repair::{Repair, Setting},
    rows::Repairs,
    unlogged,
    verdict::Counts,
};
use crate::{
    cli::Overrides,
    entry_id::{EntrySpan, Position},
    error::{Error, Result},
    exec::Server,
    verbs::look::{
        accident::Accident,
        logical_restore::{
            LogicalRestore, catalog::Catalog, host::Host, list_databases, restore::Restoration, selection::Comparison,
            transfer::Transfer,
        },
        loss::{Kind, Loss},
    },
};

pub(crate) struct Undo {
    pub id: EntrySpan,
    /// Those of the accident's transactions.
    positions: BTreeSet<Position>,
    /// The name of the database in the copy.
    origin: String,
    pub(super) target: Target,
    restoration: Restoration,
    pub(super) repairs: Repairs,
    /// What is created again, for people to read.
    pub objects: Vec<String>,
    /// Sentences about changes that don't belong to the accident as it was given.
    pub notes: Vec<String>,
    /// Sentences about the damage of which the plan already shows that it stays.
    pub(super) left: Vec<String>,
    /// What it adds to the record if it repairs rows.
    entry: Option<RecordedUndo>,
    /// The doubts of the earlier undos that are still in force.
    earlier_doubts: Vec<String>,
    /// What the load of a whole database may lack.
    pub overrides: Overrides,
}

pub(super) enum Target {
    /// The damaged database, by its present name.
    InPlace(String),
    New(Box<NewDatabase>),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct UndoOutcome {
    pub tables: Vec<(String, Counts)>,
    /// Sentences about all damage that stays. The transactions are undone only if there are none.
    pub left: Vec<String>,
    /// Those of them that are about later writes which this undo may have reversed.
    pub doubts: Vec<String>,
    /// It has reverted columns of rows that were written since.
    pub has_merged: bool,
    /// A merge could repair more.
    pub can_merge: bool,
    /// The schema in which rows are saved.
    pub saved_in: Option<String>,
    /// This publication would send the saved rows, so their tables are unlogged.
    pub publication: Option<String>,
}

impl Undo {
    /// Changes nothing.
    pub(crate) async fn prepare(
        restore: &LogicalRestore<'_, impl Server>,
        accident: &Accident,
        merges: bool,
    ) -> Result<Self> {
        if let Some(loss) = accident.losses.iter().find(|loss| matches!(loss.kind, Kind::Unknown(_))) {
            return Err(Error::Refused(format!(
                "{}, which this plugin does not know. Upgrade the plugin.",
                loss.describe()
            )));
        }
        let (then, now) = tokio::try_join!(list_databases(restore.from), list_databases(restore.into))?;
        let oid = accident.newest.database_oid;
        let origin = then
            .get(&oid)
            .ok_or_else(|| Error::Refused("the database accepted no connections before this entry.".to_owned()))?;
        let in_use: Vec<&str> = now.values().map(String::as_str).collect();
        let exists = in_use.contains(&origin.as_str());
        if accident.newest.kind == Kind::DatabaseDropped {
            if exists && accident.newest.has_had_undo() {
                return Err(Error::Refused(format!(
                    "an earlier undo has restored {origin} as far as that is possible."
                )));
            }
            let preflight = LoadPreflight::observe(restore, origin).await?;
            let target = NewDatabase::plan(preflight, origin, &in_use, &format!("A database {origin} exists again"));
            return Ok(Self::of_database(accident, origin, target));
        }
        let past = restore.observe_past(origin).await?;
        // An earlier undo may have given the database a new OID.
        let gone = || Error::Refused(format!("the database {origin} was dropped later. Undo that first."));
        let database = now.get(&oid).or(exists.then_some(origin)).ok_or_else(gone)?;
        let present = Catalog::observe(restore.into, database).await?;
        match drops::decide(&Comparison::new(&past, &present), accident)? {
            Drops::NameInUse(name) => {
                let preflight = LoadPreflight::observe(restore, origin).await?;
                let target =
                    NewDatabase::plan(preflight, database, &in_use, &format!("The name {name} is in use again"));
                Ok(Self::of_database(accident, origin, target))
            }
            Drops::Restorable(drops) => {
                let record = Record::observe(restore.into, database, accident.id).await?;
                record.require_covered_by(accident)?;
                let setting = Setting { accident, past: &past, present: &present, record: &record, merges };
                Self::in_place(&setting, origin, database, drops)
            }
        }
    }

    fn in_place(setting: &Setting<'_>, origin: &str, database: &str, drops: Restorable<'_>) -> Result<Self> {
        let (accident, tables) = (setting.accident, setting.decide_repairs(&drops.refills)?);
        if drops.entries.is_empty() && tables.is_empty() && drops.left.is_empty() && !accident.newest.has_had_undo() {
            return Err(Error::Refused("the temporary copy has nothing of this entry that is missing now.".to_owned()));
        }
        let restoration = Restoration::new(setting.past, &drops.entries, str::to_owned);
        let positions: BTreeSet<Position> = accident.losses.iter().map(Loss::position).collect();
        let entry = RecordedUndo {
            number: setting.record.find_next_number(),
            id: accident.id,
            positions: positions.clone(),
            sources: Vec::new(),
            doubts: Vec::new(),
            has_drops: accident.list_of_kind(Kind::Dropped).next().is_some() || !drops.entries.is_empty(),
            is_taken_back: false,
        };
        let unlogged = unlogged::describe_losses(setting.past, setting.present, accident);
        Ok(Self {
            id: accident.id,
            positions,
            entry: Some(entry),
            earlier_doubts: setting.record.list_in_force().flat_map(|undo| undo.doubts.clone()).collect(),
            origin: origin.to_owned(),
            target: Target::InPlace(database.to_owned()),
            repairs: Repairs::new(tables, restoration.list_tables()),
            restoration,
            objects: drops.objects,
            notes: accident
                .warnings
                .iter()
                .cloned()
                .chain(drops.note)
                .chain(migrations::advise(setting.present, accident))
                .collect(),
            left: [accident.list_doubts(), drops.left, unlogged].concat(),
            overrides: Overrides::default(),
        })
    }

    fn of_database(accident: &Accident, origin: &str, target: NewDatabase) -> Self {
        let beside = format!(
            "The damaged database stays as it is. The data from before the accident is only in {}.",
            target.name
        );
        let mut left: Vec<String> = (!target.renames.is_empty()).then_some(beside).into_iter().collect();
        left.extend(accident.describe_missed_writes());
        left.extend(target.preflight.left.iter().cloned());
        // A database beside the damaged one repairs nothing there, so a later undo must begin anew.
        let marked = accident.losses.iter().filter(|_| target.renames.is_empty());
        Self {
            id: accident.id,
            positions: marked.map(Loss::position).collect(),
            origin: origin.to_owned(),
            restoration: Restoration::default(),
            repairs: Repairs::default(),
            objects: vec![format!("database {}", target.name)],
            notes: [accident.warnings.as_slice(), &target.preflight.notes].concat(),
            target: Target::New(Box::new(target)),
            overrides: Overrides::default(),
            entry: None,
            earlier_doubts: Vec::new(),
            left,
        }
    }

    pub(super) fn count_bytes(&self) -> i64 {
        match &self.target {
            Target::InPlace(_) => {
                self.restoration.count_bytes() + self.repairs.tables.iter().map(Repair::count_bytes).sum::<i64>()
            }
            Target::New(database) => database.preflight.bytes,
        }
    }

    /// What the primary has to load, if the undo restores a whole database.
    pub(super) fn find_wanted(&self) -> Option<WantedDatabase> {
        let (database, moment) = (self.origin.clone(), format!("the moment before {}", self.id));
        matches!(self.target, Target::New(_)).then(|| WantedDatabase {
            database,
            moment,
            spellings: vec![format!("the id {}", self.id)],
        })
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

    /// Makes the same comparisons as [`Self::apply`], but keeps no writer waiting, and changes nothing.
    pub(crate) async fn dry_run(&mut self, restore: &LogicalRestore<'_, impl Host>) -> Result<UndoOutcome> {
        let Target::InPlace(database) = &self.target else {
            return Ok(self.complete(UndoOutcome::default(), Vec::new()));
        };
        let _watchdog = restore.start_watchdog()?;
        let mut transfer = Transfer::begin(restore, &self.origin, database).await?;
        self.stage(&mut transfer).await?;
        let outcome = self.repairs.judge(&mut transfer).await?;
        Ok(self.complete(outcome, self.restoration.count_staged(&mut transfer).await?))
    }

    pub(crate) async fn apply(&mut self, restore: &LogicalRestore<'_, impl Host>) -> Result<UndoOutcome> {
        if let Some(wanted) = self.find_wanted() {
            return self.restore_database(restore, &wanted).await;
        }
        let _watchdog = restore.start_watchdog()?;
        let mut transfer = Transfer::begin(restore, &self.origin, self.database()).await?;
        self.stage(&mut transfer).await?;
        let created = self.restoration.create_tables(&mut transfer).await?;
        let mut outcome = self.repairs.apply(&mut transfer).await?;
        outcome.left.extend(self.restoration.link_tables(&mut transfer).await?);
        if let Some(entry) = self.entry.take().filter(|_| outcome.saved_in.is_some()) {
            let sources = self.repairs.list_written().map(|repair| json!(repair)).collect();
            transfer
                .into
                .perform("record_undo", &RecordedUndo { sources, doubts: outcome.doubts.clone(), ..entry })
                .await?;
        }
        let outcome = self.complete(outcome, created);
        transfer.into.mark_undone(&self.list_marks(&outcome)).await?;
        transfer.into.commit().await.map(|()| outcome)
    }

    async fn restore_database(
        &mut self,
        restore: &LogicalRestore<'_, impl Host>,
        wanted: &WantedDatabase,
    ) -> Result<UndoOutcome> {
        let (report, is_attached) = match load::find(restore.into, wanted).await? {
            Some(report) => (report, true),
            // The plan has shown the preflight's findings.
            None => (load::start(restore, wanted, LoadPreflight::default(), self.overrides).await?, false),
        };
        let mut report = load::follow(restore.into, report, (self.overrides, is_attached), restore.progress).await?;
        self.notes.append(&mut report.notes);
        let left = std::mem::take(&mut report.left);
        let mut outcome = self.complete(UndoOutcome { left, ..UndoOutcome::default() }, report.tables.clone());
        open_loaded(restore, &mut report, self.database(), &self.list_marks(&outcome)).await?;
        outcome.left.append(&mut report.left);
        Ok(outcome)
    }

    async fn stage(&mut self, transfer: &mut Transfer<'_>) -> Result<()> {
        self.restoration.stage(transfer).await?;
        self.repairs.stage(transfer).await?;
        transfer.end_staging().await
    }

    /// Adds the `created` tables, and the damage that the plan has shown.
    fn complete(&self, mut outcome: UndoOutcome, created: Vec<(String, i64)>) -> UndoOutcome {
        outcome
            .tables
            .extend(created.into_iter().map(|(table, inserted)| (table, Counts { inserted, ..Counts::default() })));
        let doubts: BTreeSet<&String> = outcome.doubts.iter().chain(&self.earlier_doubts).collect();
        outcome.left.extend(self.left.iter().chain(doubts).cloned());
        outcome
    }

    /// These messages in the WAL tell later lists how far the accident is undone.
    fn list_marks(&self, outcome: &UndoOutcome) -> Vec<String> {
        let extent = if outcome.left.is_empty() { "" } else { " partly" };
        self.positions.iter().map(|position| format!("{position}{extent}")).collect()
    }
}
