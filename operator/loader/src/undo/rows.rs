//! Repairs the rows of tables that still exist, with the functions in `sql/`. It saves each row before it overwrites or removes it.
//!
//! 1. `collect.sql` finds in the copies the rows that the accident has touched, and these are staged in the running cluster.
//! 2. `separate.sql` takes out what others wrote meanwhile. `compare.sql` makes a plan for each table, and
//!    `blockers.sql` marks the rows that would break a constraint.
//! 3. [`verdict`] decides whether the plan is safe, and what it leaves. A dry run ends here.
//! 4. `save.sql`, `journal.sql` and `write.sql` carry it out.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    plan::UndoOutcome,
    repair::{OtherRows, Repair},
    verdict::{self, Method, TableComparison, Tally},
};
use crate::{
    error::{Error, Result},
    logical_restore::{
        restore::require_unpublished,
        tables::Table,
        transaction::Transaction,
        transfer::{Transfer, copy_rows},
    },
    words::join_names,
};

const FOR_COPIES: &str = concat!(include_str!("sql/common.sql"), include_str!("sql/collect.sql"));
pub(super) const FOR_CLUSTER: &str = concat!(
    include_str!("sql/common.sql"),
    include_str!("sql/save.sql"),
    include_str!("sql/share.sql"),
    include_str!("sql/journal.sql"),
    include_str!("sql/separate.sql"),
    include_str!("sql/compare.sql"),
    include_str!("sql/blockers.sql"),
    include_str!("sql/write.sql")
);
/// A refusal explains so many groups of conflicts.
const MOST_CONFLICTS: usize = 3;

/// A foreign key, as `describe_link` in `common.sql` has it.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Link {
    name: String,
    parent: String,
    child_columns: Vec<String>,
    parent_columns: Vec<String>,
    types: Vec<String>,
    operators: Vec<String>,
}

/// Rows of a dropped table refer by the foreign key `link` to rows of `parent` that are missing. These are some of their `keys`.
#[derive(Deserialize)]
struct Orphans {
    link: String,
    parent: String,
    keys: Vec<String>,
}

#[derive(Default)]
pub(super) struct Repairs {
    pub tables: Vec<Repair>,
    /// The tables that the undo creates again, with their foreign keys.
    new_tables: Vec<(Table, Vec<Link>)>,
}

impl Repairs {
    pub(super) fn new<'a>(tables: Vec<Repair>, new_tables: impl Iterator<Item = &'a Table>) -> Self {
        Self { tables, new_tables: new_tables.map(|table| (table.clone(), Vec::new())).collect() }
    }

    /// Fetches all that is needed from the copies.
    pub(super) async fn stage(&mut self, transfer: &mut Transfer<'_>) -> Result<()> {
        tokio::try_join!(transfer.from.execute(FOR_COPIES), transfer.into.execute(FOR_CLUSTER))?;
        if let Some(later) = &mut transfer.later {
            later.execute(FOR_COPIES).await?;
        }
        for (table, links) in &mut self.new_tables {
            *links = transfer.from.call("read_links", table).await?;
        }
        for repair in &mut self.tables {
            repair.sequences = transfer.from.call("read_sequences", repair).await?;
            let later_stage: String = transfer.into.call("create_later_stage", repair).await?;
            if repair.damage.method == Method::Difference {
                stage_later_rows(transfer, repair, &later_stage).await?;
            }
            let rows: String = match repair.damage.method {
                _ if !repair.damage.has_lost_rows() => "(SELECT WHERE false)".to_owned(),
                Method::Whole => repair.origin.clone(),
                Method::Marks => transfer.from.call("collect_marked", repair).await?,
                Method::Difference => transfer.from.call("collect_past", repair).await?,
            };
            transfer.stage(&rows, &repair.table).await?;
            if repair.others.as_ref().is_some_and(|others| !others.updated.is_empty()) {
                let digests = transfer.from.call("digest_shared_rows", repair).await?;
                repair.others = repair.others.take().map(|others| OtherRows { digests, ..others });
            }
        }
        Ok(())
    }

    /// Compares the staged rows with the tables, and changes none of these.
    pub(super) async fn judge(&mut self, transfer: &mut Transfer<'_>) -> Result<UndoOutcome> {
        let mut comparisons: Vec<TableComparison> = Vec::new();
        for repair in &self.tables {
            transfer.run.report(&format!("comparing the rows of {}", repair.name()))?;
            comparisons.push(transfer.into.call("compare", repair).await?);
        }
        // Without a merge, the first blocker already ends the undo.
        let merges = self.tables.iter().any(|repair| repair.damage.merges);
        while transfer.into.call::<i64>("find_blockers", &self.tables).await? > 0 && merges {
            transfer.run.report("finding the rows that depend on rows that can't come back")?;
        }
        let (mut outcome, mut conflicts) = (UndoOutcome::default(), Vec::new());
        for (repair, comparison) in self.tables.iter_mut().zip(comparisons) {
            let tallies: Vec<Tally> = transfer.into.call("tally", repair).await?;
            let verdict = verdict::decide(repair.name(), repair.damage, &comparison, &tallies)?;
            (repair.counts, repair.saves) = (verdict.counts, verdict.saves);
            let saved = format!("{}.saved", repair.saved_in);
            // Nothing but the saved rows has the later writes that a merge overwrites, so those must survive a crash.
            if verdict.merged > 0 {
                require_unpublished(&mut transfer.into, &saved).await?;
            }
            if repair.may_write() && outcome.saved_in.is_none() {
                outcome.saved_in = Some(repair.saved_in.clone());
                outcome.publication = transfer.into.call("find_publication", &saved).await?;
            }
            outcome.has_merged |= verdict.merged > 0;
            outcome.doubts.extend(verdict.doubts);
            outcome.tables.push((repair.name().to_owned(), verdict.counts));
            outcome.can_merge |= verdict.can_merge;
            outcome.left.extend(verdict.left);
            outcome.left.extend(describe_lost_objects(transfer, repair.name(), &comparison).await?);
            conflicts.extend(verdict.conflicts);
        }
        // A row whose key is in use is the cause of the conflicts of all rows that refer to it.
        conflicts.sort_by_key(|conflict| !conflict.is_taken);
        let conflicts: Vec<String> = conflicts.into_iter().map(|conflict| conflict.sentence).collect();
        if !merges && !conflicts.is_empty() {
            return Err(Error::Refused(format!(
                "{} Change the rows that are in the way and repeat the undo, or add --merge, which saves these old rows and repairs the rest.",
                conflicts[..conflicts.len().min(MOST_CONFLICTS)].join(" ")
            )));
        }
        outcome.left.splice(..0, conflicts);
        self.require_parents(transfer).await.map(|()| outcome)
    }

    /// Triggers don't fire, so the order of the tables does not matter. The foreign keys are checked once all rows are back.
    pub(super) async fn apply(&mut self, transfer: &mut Transfer<'_>) -> Result<UndoOutcome> {
        for repair in self.list_written() {
            transfer.run.report(&format!("locking {}", repair.name()))?;
            transfer.into.perform("lock", repair).await?;
        }
        let outcome = self.judge(transfer).await?;
        for repair in self.list_written() {
            transfer.run.report(&format!("repairing {}", repair.name()))?;
            transfer.into.perform("save", repair).await?;
            put_back(&mut transfer.into, repair.name(), repair).await?;
            transfer.into.perform("write_journal", repair).await?;
        }
        for repair in self.list_written() {
            require_foreign_keys(&mut transfer.into, repair).await?;
            if repair.damage.is_emptied || repair.damage.deleted > 0 {
                transfer.into.perform("advance_sequences", repair).await?;
            }
        }
        Ok(outcome)
    }

    pub(super) fn list_written(&self) -> impl Iterator<Item = &Repair> {
        self.tables.iter().filter(|repair| repair.may_write())
    }

    async fn require_parents(&self, transfer: &mut Transfer<'_>) -> Result<()> {
        let growing: Vec<&String> =
            self.new_tables.iter().flat_map(|(table, _)| table.ancestors.iter().chain([&table.name])).collect();
        for (table, links) in
            self.new_tables.iter().filter(|(_, links)| links.iter().any(|link| !growing.contains(&&link.parent)))
        {
            let question = json!({"table": table, "links": links, "growing": growing, "sources": self.tables});
            if let Some(Orphans { link, parent, keys }) = transfer.into.call("check_new_table", &question).await? {
                return Err(Error::Refused(format!(
                    "rows of {} refer by {link} to rows of {parent} that were deleted since, such as {}. Put those back, and repeat the undo.",
                    table.name,
                    keys.join(", ")
                )));
            }
        }
        Ok(())
    }
}

/// Carries out the plan for the `source`, which has this `name`.
pub(super) async fn put_back(into: &mut Transaction, name: &str, source: &impl Serialize) -> Result<()> {
    match into.call::<Option<String>>("put_back", source).await? {
        Some(error) => Err(Error::Refused(format!("an old row no longer fits into {name}: {error}"))),
        None => Ok(()),
    }
}

pub(super) async fn require_foreign_keys(into: &mut Transaction, source: &impl Serialize) -> Result<()> {
    match into.call::<Option<String>>("find_broken_key", source).await? {
        Some(key) => Err(Error::Refused(format!(
            "the foreign key {key} would not hold, because rows were deleted or changed since. If that was an accident too, undo it first."
        ))),
        None => Ok(()),
    }
}

/// Lets the two copies find the pages that differ, and stages the rows of those pages from the later copy.
async fn stage_later_rows(transfer: &mut Transfer<'_>, repair: &Repair, stage: &str) -> Result<()> {
    let Transfer { from, later: Some(later), into, run } = transfer else {
        return Err(Error::Failed("The undo lacks the copy from after the accident.".to_owned()));
    };
    let (own, other, name) = ("pg_temp.own_pages", "pg_temp.other_pages", repair.name());
    run.report(&format!("finding the changed rows of {name}"))?;
    tokio::try_join!(from.perform("digest_pages", repair), later.perform("digest_pages", repair))?;
    copy_rows(run, (from, own), (later, other), name).await?;
    copy_rows(run, (later, own), (from, other), name).await?;
    let rows: String = later.call("collect_later", repair).await?;
    copy_rows(run, (later, &rows), (into, stage), name).await
}

async fn describe_lost_objects(
    transfer: &mut Transfer<'_>,
    table: &str,
    comparison: &TableComparison,
) -> Result<Option<String>> {
    let lost: Vec<i64> = transfer.from.call("filter_large_objects", &comparison.dangling_numbers).await?;
    let lost: Vec<String> = lost.iter().map(i64::to_string).collect();
    Ok((!lost.is_empty()).then(|| {
        format!(
            "Old rows of {table} refer to large objects that are deleted, and don't come back: {}.",
            join_names(&lost)
        )
    }))
}
