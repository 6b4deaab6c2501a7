//! Plans an undo, and carries it out. It knows nothing of Kubernetes.

use std::collections::BTreeSet;

use pgherd_core::agent_api::RunKind;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    drops::{self, Drops, Restorable},
    migrations,
    record::{Record, RecordedUndo},
    repair::{Repair, Setting},
    rows::Repairs,
    unlogged,
    verdict::Counts,
};
use crate::{
    accident::{
        Accident,
        loss::{Kind, Loss},
    },
    database_restore::{database::NewDatabase, load, preflight::LoadPreflight, swap::open_loaded},
    entry_id::{EntryId, EntrySpan, Position},
    error::{Error, Result},
    logical_restore::{
        LogicalRestore, catalog::Catalog, restore::Restoration, selection::Comparison, transaction::PlannedDatabase,
        transfer::Transfer,
    },
    protocol::{Overrides, WantedDatabase},
    runner::{messages::CopyAccess, run::Run},
    server::list_databases,
};

/// What the user is told about an undo.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UndoPlan {
    pub id: EntrySpan,
    /// The database that has the data afterwards.
    pub database: String,
    /// False if a whole database is restored.
    pub is_in_place: bool,
    /// Why that database does not get its former name, as a sentence.
    pub explanation: Option<String>,
    /// What is created again, and the tables that are repaired.
    pub objects: Vec<String>,
    pub repairs: Vec<String>,
    /// Sentences about changes that don't belong to the accident as it was given.
    pub notes: Vec<String>,
    /// Sentences about the damage of which the plan already shows that it stays.
    pub left: Vec<String>,
    /// What the user still has to run.
    pub statements: Vec<String>,
    /// The size of what comes back.
    pub bytes: i64,
}

pub(crate) struct Undo {
    id: EntrySpan,
    /// The moment of the copy.
    start: EntryId,
    /// Those of the accident's transactions.
    positions: BTreeSet<Position>,
    /// The name of the database in the copy.
    origin: String,
    target: Target,
    restoration: Restoration,
    repairs: Repairs,
    // `UndoPlan` explains these three.
    objects: Vec<String>,
    notes: Vec<String>,
    left: Vec<String>,
    /// What it adds to the record if it repairs rows.
    entry: Option<RecordedUndo>,
    /// The doubts of the earlier undos that are still in force.
    earlier_doubts: Vec<String>,
}

enum Target {
    /// The damaged database, and its record of earlier undos.
    InPlace(PlannedDatabase, Record),
    New(Box<NewDatabase>),
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UndoOutcome {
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
    pub(crate) async fn prepare(restore: &LogicalRestore<'_>, accident: &Accident, merges: bool) -> Result<Self> {
        accident.require_known_kinds("the instance's pgherd")?;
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
        let target = PlannedDatabase::observe(restore.into, database).await?;
        // An undo that commits while the catalog is read then shows as a change of the record.
        let record = Record::observe(restore.into, database, accident.id).await?;
        let present = Catalog::observe(restore.into, database).await?;
        match drops::decide(&Comparison::new(&past, &present), accident)? {
            Drops::NameInUse(name) => {
                let preflight = LoadPreflight::observe(restore, origin).await?;
                let target =
                    NewDatabase::plan(preflight, database, &in_use, &format!("The name {name} is in use again"));
                Ok(Self::of_database(accident, origin, target))
            }
            Drops::Restorable(drops) => {
                record.require_covered_by(accident)?;
                let setting = Setting { accident, past: &past, present: &present, record: &record, merges };
                Self::in_place(&setting, origin, target, drops)
            }
        }
    }

    fn in_place(setting: &Setting<'_>, origin: &str, database: PlannedDatabase, drops: Restorable<'_>) -> Result<Self> {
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
            start: accident.start,
            positions,
            entry: Some(entry),
            earlier_doubts: setting.record.list_in_force().flat_map(|undo| undo.doubts.clone()).collect(),
            origin: origin.to_owned(),
            target: Target::InPlace(database, setting.record.clone()),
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
            start: accident.start,
            positions: marked.map(Loss::position).collect(),
            origin: origin.to_owned(),
            restoration: Restoration::default(),
            repairs: Repairs::default(),
            objects: vec![format!("database {}", target.name)],
            notes: [accident.warnings.as_slice(), &target.preflight.notes].concat(),
            target: Target::New(Box::new(target)),
            entry: None,
            earlier_doubts: Vec::new(),
            left,
        }
    }

    pub(crate) fn describe(&self) -> UndoPlan {
        let tables = &self.repairs.tables;
        let (database, new) = match &self.target {
            Target::InPlace(database, _) => (&database.name, None),
            Target::New(database) => (&database.name, Some(database)),
        };
        let bytes = self.restoration.count_bytes() + tables.iter().map(Repair::count_bytes).sum::<i64>();
        UndoPlan {
            id: self.id,
            database: database.clone(),
            is_in_place: new.is_none(),
            explanation: new.and_then(|new| new.explanation.clone()),
            objects: self.objects.clone(),
            repairs: self.repairs.list_written().map(Repair::describe).collect(),
            notes: self.notes.clone(),
            left: self.left.clone(),
            statements: new.map(|new| new.renames.clone()).unwrap_or_default(),
            bytes: new.map_or(bytes, |new| new.preflight.bytes),
        }
    }

    /// What the primary has to load, if the undo restores a whole database.
    pub(crate) fn find_wanted(&self) -> Option<WantedDatabase> {
        let (id, start) = (self.id, self.start);
        let neighbours = if start == id.first { String::new() } else { format!(" and its neighbours from {start} on") };
        matches!(self.target, Target::New(_)).then(|| WantedDatabase {
            database: self.origin.clone(),
            moment: format!("the moment before {start}"),
            target: format!("the id {id}{neighbours}"),
        })
    }

    /// Makes the same comparisons as [`Self::apply`], but keeps no writer waiting, and changes nothing.
    pub(crate) async fn dry_run(&mut self, restore: &LogicalRestore<'_>) -> Result<UndoOutcome> {
        if let Target::New(_) = self.target {
            return Ok(self.complete(UndoOutcome::default(), Vec::new()));
        }
        let mut transfer = self.stage(restore).await?;
        let outcome = self.repairs.judge(&mut transfer).await?;
        Ok(self.complete(outcome, self.restoration.count_staged(&mut transfer).await?))
    }

    /// Only for an undo in place.
    pub(crate) async fn apply(&mut self, restore: &LogicalRestore<'_>) -> Result<UndoOutcome> {
        let mut transfer = self.stage(restore).await?;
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
        transfer.into.commit(restore.run).await.map(|()| outcome)
    }

    pub(crate) async fn restore_database(
        &mut self,
        run: &Run<'_>,
        copy: &CopyAccess,
        wanted: &WantedDatabase,
        overrides: Overrides,
    ) -> Result<UndoOutcome> {
        let (accepts_differences, report) = match load::find(run, wanted)? {
            Some(report) => (overrides.accepts_differences_of(&report), report),
            // The plan has shown the preflight's findings.
            None => (false, load::start(run, copy, wanted, LoadPreflight::default(), overrides).await?),
        };
        let mut report = load::follow(run, report, RunKind::Undo, accepts_differences).await?;
        self.notes.append(&mut report.notes);
        let left = std::mem::take(&mut report.left);
        let mut outcome = self.complete(UndoOutcome { left, ..UndoOutcome::default() }, report.tables.clone());
        open_loaded(run, &mut report, &self.describe().database, &self.list_marks(&outcome)).await?;
        outcome.left.append(&mut report.left);
        Ok(outcome)
    }

    /// Begins the transactions, and fetches all that is needed from the copies.
    async fn stage<'a>(&mut self, restore: &LogicalRestore<'a>) -> Result<Transfer<'a>> {
        let Target::InPlace(database, record) = &self.target else {
            return Err(Error::Failed("A whole database can't be repaired in place.".to_owned()));
        };
        let mut transfer = restore.begin(&self.origin, database).await?;
        record.require_unchanged(restore.into, &database.name).await?;
        self.restoration.stage(&mut transfer).await?;
        self.repairs.stage(&mut transfer).await?;
        transfer.end_staging().await.map(|()| transfer)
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
