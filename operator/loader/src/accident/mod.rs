//! Decides which entries of the list an id stands for: those of one transaction, of a burst, of a run, or of a range. Pure.

mod commit;
pub mod evidence;
pub mod loss;
pub mod names;
pub mod neighbours;
mod run;

use std::collections::BTreeSet;

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use self::{
    commit::Commit,
    evidence::{Coverage, Evidence},
    loss::{Kind, Loss, list_shown},
    neighbours::{Choice, Group, Inclusion, Neighbourhood},
    run::select_loop,
};
use crate::{
    entry_id::{EntryId, EntrySpan, Position},
    error::{Error, Result},
};

/// A destructive change this long before an accident may be a part of it.
const SHORTLY: SignedDuration = SignedDuration::from_secs(120);

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Accident {
    pub id: EntrySpan,
    /// The moment right before its first transaction.
    pub start: EntryId,
    /// All that its transactions did, in their order. They are in one database, and none is a run.
    pub losses: Vec<Loss>,
    /// The last of them that is no detail.
    pub newest: Loss,
    /// Sentences about changes that may belong to the accident, but that its id does not cover.
    pub warnings: Vec<String>,
    /// The burst to which it belongs, if that has dropped parts of tables before it. The undo can't bring those back.
    damaging_burst: Option<EntryId>,
    // Only `with_neighbours` finds the rest.
    /// Those that are not included.
    pub neighbours: Vec<Group>,
    pub evidence: Evidence,
    hides_traffic: bool,
}

impl Accident {
    /// For a range, the `list` must have all transactions in it that delete rows.
    pub fn find(list: &[Loss], id: EntrySpan, min_rows: u64) -> Option<Self> {
        let losses: Vec<Loss> = match id.last {
            Some(last) => select_range(list, id.first, last, min_rows)?,
            None => list.iter().filter(|loss| loss.is_named_by(id.first)).cloned().collect(),
        };
        let newest = losses.iter().rfind(|loss| !loss.is_detail())?.clone();
        let first = losses.first()?;
        let start = if first.is_named_by(id.first) { id.first } else { first.id.first };
        let (warnings, neighbours, evidence) = Default::default();
        let damaging_burst = find_damaging_burst(list, first);
        let mut accident =
            Self { id, start, losses, newest, warnings, damaging_burst, neighbours, evidence, hides_traffic: false };
        accident.warnings.extend(accident.warn_of_earlier_change(list, min_rows));
        Some(accident)
    }

    /// Finds what others did during and after it, and takes in the neighbours that the user wants.
    pub fn with_neighbours(mut self, list: &[Loss], coverage: &Coverage, inclusion: Option<Inclusion>) -> Self {
        let choice = Choice { is_burst: self.is_burst(), is_extended: false };
        let mut neighbourhood = Neighbourhood::find(list, &self.losses, choice);
        self.hides_traffic = neighbourhood.hides_traffic;
        if let Some(inclusion) = inclusion {
            self.losses.extend(neighbourhood.select(inclusion));
            self.losses.sort_by_key(Loss::position);
            let earlier = self.losses.first().filter(|first| first.position() < self.start.position);
            self.start = earlier.map_or(self.start, |first| first.id.first);
            neighbourhood = Neighbourhood::find(list, &self.losses, Choice { is_extended: true, ..choice });
        }
        self.neighbours = neighbourhood.summarize();
        self.evidence = Evidence::collect(list, &self.losses, self.start.position, coverage);
        // The runner gets all losses, and shares its memory with the primary.
        self.losses.iter_mut().for_each(|loss| loss.other_fields.clear());
        self
    }

    /// `reader` names this program.
    pub fn require_known_kinds(&self, reader: &str) -> Result<()> {
        match self.losses.iter().find(|loss| matches!(loss.kind, Kind::Unknown(_))) {
            Some(loss) => {
                Err(Error::Refused(format!("{}, which {reader} does not know. Upgrade it.", loss.describe())))
            }
            None => Ok(()),
        }
    }

    /// What others wrote can change the result of its undo. That is not so if one transaction has only dropped things.
    fn depends_on_others(&self) -> bool {
        self.is_span() || self.losses.iter().any(|loss| loss.has_changed_old_rows() || loss.kind == Kind::Truncated)
    }

    /// Sentences about why these transactions may be more or less than the accident.
    pub fn list_doubts(&self) -> Vec<String> {
        let similar = self.neighbours.iter().filter(|group| group.is_similar);
        let mut doubts: Vec<String> = similar.map(Group::describe_as_left_out).collect();
        doubts.extend(self.damaging_burst.map(|burst| {
            format!("An earlier part of the burst {burst} has dropped or detached something, and is not undone.")
        }));
        if self.hides_traffic {
            doubts.push(
                "Others deleted rows in just the same way before or after the loop. The undo may have taken in some of those \
                 deletes, and bring back rows that were deleted on purpose."
                    .to_owned(),
            );
        }
        let gap = self.evidence.gap.as_ref().filter(|_| self.depends_on_others());
        doubts.extend(gap.map(|why| {
            format!("The undo could not check for small parts of the accident, or for later writes that the rows don't show, because {why}.")
        }));
        doubts
    }

    pub fn list_transactions(&self) -> Vec<EntryId> {
        let mut ids: Vec<EntryId> = self.losses.iter().map(|loss| loss.id.first).collect();
        ids.dedup();
        ids
    }

    /// Entries that are usually routine count only if there is nothing else.
    pub fn find_last_id(list: &[Loss], min_rows: u64) -> Option<EntrySpan> {
        let shown = list_shown(list, min_rows);
        let last = shown.iter().rfind(|loss| !loss.is_routine()).or(shown.last())?;
        Some(last.burst_id.map_or(last.id, EntrySpan::from))
    }

    pub fn is_burst(&self) -> bool {
        self.id.last.is_none() && self.newest.burst_id == Some(self.id.first)
    }

    /// It has several transactions, so others may have committed in between.
    pub fn is_span(&self) -> bool {
        let last = self.losses.last().map(Loss::position);
        self.id.last.is_some() || self.is_burst() || last != self.losses.first().map(Loss::position)
    }

    pub fn list_of_kind(&self, kind: Kind) -> impl Iterator<Item = &Loss> {
        self.losses.iter().filter(move |loss| loss.kind == kind)
    }

    /// The moment right after its last transaction.  None if the list does not tell it.
    pub fn find_end(&self) -> Option<EntryId> {
        self.losses.last()?.after_id
    }

    /// The losses before which another transaction has written to the same table, after the accident had begun.
    pub fn list_contested(&self) -> Vec<&Loss> {
        let own: BTreeSet<Position> = self.losses.iter().filter_map(|loss| Some(loss.after_id?.position)).collect();
        let is_foreign = |write: Position| write > self.start.position && !own.contains(&write);
        self.losses.iter().filter(|loss| self.is_span() && loss.previous_write_lsn.is_some_and(is_foreign)).collect()
    }

    /// A sentence for each dropped table that the moment before the accident has in an older state.
    pub fn describe_missed_writes(&self) -> Vec<String> {
        let describe = |loss: &Loss| {
            format!(
                "What was written to {} during the accident is missing. The copy before {} has it.",
                loss.name_table(),
                loss.id
            )
        };
        self.list_contested().into_iter().filter(|loss| loss.kind == Kind::Dropped).map(describe).collect()
    }

    fn warn_of_earlier_change(&self, list: &[Loss], min_rows: u64) -> Option<String> {
        let first = self.losses.first()?;
        if let Some(burst) = first.burst_id.filter(|burst| *burst != self.id.first) {
            return Some(format!(
                "This entry is part of the burst {burst}, which may have dropped columns, keys or indexes before it. Use that id to get those back too."
            ));
        }
        let is_near = |loss: &&Loss| {
            loss.database_oid == first.database_oid
                && loss.position() < self.id.first.position
                && first.time.duration_since(loss.time) <= SHORTLY
        };
        let shown = list_shown(list, min_rows).into_iter().filter(|loss| !loss.is_routine());
        let destructive = shown.chain(list.iter().filter(|loss| loss.kind == Kind::ObjectDropped));
        let earlier =
            destructive.filter(is_near).filter(|loss| !loss.has_had_undo()).min_by_key(|loss| loss.position())?;
        Some(format!(
            "{} s before this entry, {}. If the accident began there, use the range {}..{} instead.",
            first.time.duration_since(earlier.time).as_secs(),
            earlier.describe(),
            earlier.burst_id.unwrap_or(earlier.id.first),
            self.losses.last()?.id
        ))
    }
}

/// An earlier transaction that has dropped a table is an entry of its own, and the user can see that it is left out.
fn find_damaging_burst(list: &[Loss], first: &Loss) -> Option<EntryId> {
    let burst = first.burst_id?;
    let earlier = list.iter().filter(|loss| loss.burst_id == Some(burst) && loss.position() < first.position());
    let list_positions = |kind: Kind| -> BTreeSet<Position> {
        earlier.clone().filter(|loss| loss.kind == kind && !loss.has_had_undo()).map(Loss::position).collect()
    };
    (!list_positions(Kind::ObjectDropped).is_subset(&list_positions(Kind::Dropped))).then_some(burst)
}

/// The transactions of the entries that the list shows from `first` to `last`. If that is the id of a run, it means only the run.
fn select_range(list: &[Loss], first: EntryId, last: EntryId, min_rows: u64) -> Option<Vec<Loss>> {
    let database = list.iter().find(|loss| loss.is_named_by(first))?.database_oid;
    let end = list.iter().rfind(|loss| loss.is_named_by(last))?.position();
    let is_inside = |loss: &&Loss| loss.database_oid == database && (first.position..=end).contains(&loss.position());
    let transactions = || list.iter().filter(is_inside).filter(|loss| loss.run.is_none());
    let (mut runs, shown): (Vec<&Loss>, Vec<&Loss>) =
        list_shown(list, min_rows).into_iter().filter(is_inside).partition(|loss| loss.run.is_some());
    let is_member = |run: &Loss, loss: &Loss| {
        (&loss.kind, loss.file) == (&Kind::Deleted, run.file)
            && run.run.is_some_and(|sum| (run.position()..=sum.last_lsn).contains(&loss.position()))
    };
    // The application's deletes may have prolonged a run since the user has seen the list.
    let reaches_end = |run: &Loss| transactions().any(|loss| loss.position() == end && is_member(run, loss));
    runs.retain(|run| run.run.is_some_and(|sum| sum.last_lsn <= end) || reaches_end(run));
    let is_whole_range = |run: &&Loss| run.id.first == first && reaches_end(run);
    let definitions = transactions().filter(|loss| loss.kind == Kind::ObjectDropped || loss.burst_id.is_some());
    let others: BTreeSet<Position> = shown.into_iter().chain(definitions).map(Loss::position).collect();
    let is_one_run = !others.contains(&end) && runs.iter().any(is_whole_range);
    runs.retain(|run| !is_one_run || is_whole_range(run));
    let mut chosen = if is_one_run { BTreeSet::new() } else { others.clone() };
    let mut named = chosen.clone();
    for run in runs {
        let members = transactions().filter(|loss| is_member(run, loss)).map(Loss::position);
        let members = &members.collect::<BTreeSet<_>>() - &others;
        chosen.extend(select_loop(&Commit::group(transactions().filter(|loss| members.contains(&loss.position())))));
        named.extend(members);
    }
    // An end that the list does not show means that the user has seen another list.
    let is_shown = |id: &EntryId| transactions().any(|loss| loss.is_named_by(*id) && named.contains(&loss.position()));
    let losses = transactions().filter(|loss| chosen.contains(&loss.position()));
    [first, last].iter().all(is_shown).then(|| losses.cloned().collect())
}

#[cfg(test)]
mod tests;
