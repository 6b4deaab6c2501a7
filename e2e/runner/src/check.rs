//! The release check: lists the units, and runs the most urgent ones until none is left or the time is over.

use std::{collections::BTreeSet, fs, slice};

use crate::{
    Error, batch,
    part::{Cluster, Part},
    plan::{Batch, Listed, decide_batch},
    record::{RecordFile, Unit, WHOLE},
    sources::Sources,
    steps::{End, Steps},
    summary::Summary,
};

/// Stands for the units of a part that could not be listed, so that such a part never counts as passed.
const UNLISTED: &str = "units that are not listed yet";

/// What the check knows about the local Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClusterState {
    /// The check has not touched it. A cluster that is up may have a fault left, or other settings.
    Foreign,
    Down,
    /// The check has started it, and all commands on it have ended by themselves.
    Usable,
}

pub(crate) struct Check {
    steps: Steps,
    record: RecordFile,
    cluster: ClusterState,
    /// The units that this check does not start again.
    tried: BTreeSet<Unit>,
    problems: Vec<String>,
}

impl Check {
    pub(crate) fn new(steps: Steps) -> Self {
        let record = RecordFile::in_checkout(&steps.root);
        Self { steps, record, cluster: ClusterState::Foreign, tried: BTreeSet::new(), problems: Vec::new() }
    }

    pub(crate) fn run(mut self, parts: &[&Part]) -> Result<Summary, Error> {
        // A damaged record must be found before the builds.
        self.record.read()?;
        let listed = parts.iter().map(|part| self.list(part)).collect::<Result<Vec<_>, _>>()?;
        let outcome = self.run_batches(&listed);
        if let Some(part) = parts.last().filter(|_| self.cluster == ClusterState::Usable) {
            self.take_cluster_down(part)?;
        }
        outcome?;
        Ok(Summary::new(&listed, &self.record.read()?, &Sources::observe(&self.steps.root)?, self.problems))
    }

    fn list<'a>(&mut self, part: &'a Part) -> Result<Listed<'a>, Error> {
        self.steps.begin_log(part)?;
        let Some(units) = self.observe_units(part)? else {
            let mut units = self.record.read()?.list_units(part.name);
            units.push(Unit::new(part.name, UNLISTED));
            self.tried.extend(units.clone());
            return Ok(Listed { part, units });
        };
        self.record.update(|record| record.retain(|unit| unit.part != part.name || units.contains(unit)))?;
        Ok(Listed { part, units })
    }

    /// Returns nothing if the build has failed, or the time is over.
    fn observe_units(&mut self, part: &Part) -> Result<Option<Vec<Unit>>, Error> {
        let Some(listing) = part.build_listing().filter(|_| !part.is_one_unit()) else {
            return Ok(Some(vec![Unit::new(part.name, WHOLE)]));
        };
        if self.steps.time_left().is_zero() {
            return Ok(None);
        }
        println!("Building and listing the part {}.", part.name);
        let (file, mut end) = (self.steps.name_file(part, "units"), self.steps.make(part, &[listing.need])?);
        if end.is_success() {
            end = self.steps.run(part, &listing.command, Some(&file), || Ok(false))?;
        }
        if !self.accept(part, end, "could not be listed")? {
            return Ok(None);
        }
        let units = part.parse_units(&fs::read_to_string(&file).map_err(Error::file(&file))?)?;
        if units.is_empty() {
            self.problems.push(format!("The part {} has no units.", part.name));
        }
        Ok(Some(units).filter(|units| !units.is_empty()))
    }

    fn run_batches(&mut self, listed: &[Listed<'_>]) -> Result<(), Error> {
        loop {
            // A developer may edit the sources during a check. A result counts for the sources from before its build.
            let sources = Sources::observe(&self.steps.root)?;
            let Some(Batch { listed: chosen, .. }) = self.decide(listed, &sources)? else { return Ok(()) };
            let part = chosen.part;
            println!("\nPreparing the part {}. Its log is {}.", part.name, self.steps.name_file(part, "log").display());
            let mut is_cluster_sound = self.prepare(part)?;
            if !is_cluster_sound {
                self.tried.extend(chosen.units.clone());
            // The needs have taken some of the time.
            } else if let Some(batch) = self.decide(slice::from_ref(chosen), &sources)? {
                is_cluster_sound = self.run_batch(&batch, sources.of(part))?;
            }
            if part.cluster == Cluster::Own || (part.cluster == Cluster::Shared && !is_cluster_sound) {
                self.take_cluster_down(part)?;
            }
        }
    }

    fn decide<'a>(&self, listed: &'a [Listed<'a>], sources: &Sources) -> Result<Option<Batch<'a>>, Error> {
        Ok(decide_batch(listed, &self.record.read()?, sources, &self.tried, self.steps.time_left()))
    }

    /// Returns whether the part can run.
    fn prepare(&mut self, part: &Part) -> Result<bool, Error> {
        if part.cluster != Cluster::Unused {
            let must_be_new = part.cluster == Cluster::Own || self.cluster == ClusterState::Foreign;
            if must_be_new && self.cluster != ClusterState::Down {
                self.take_cluster_down(part)?;
            }
            self.cluster = ClusterState::Usable;
        }
        if part.needs.is_empty() {
            return Ok(true);
        }
        let end = self.steps.make(part, &part.needs)?;
        self.accept(part, end, "could not be prepared")
    }

    /// Returns whether the command has cleaned up after itself.
    fn run_batch(&mut self, batch: &Batch<'_>, sources: &str) -> Result<bool, Error> {
        let report = batch::run(batch, sources, &self.steps, &self.record)?;
        let is_complete = report.ended.len() == batch.units.len();
        // The units after one that hung or crashed get another batch. If no unit was to blame, that batch would fail too.
        if report.problem.is_some() {
            self.tried.extend(batch.units.clone());
        }
        self.tried.extend(report.ended);
        let is_clean = is_complete && report.problem.is_none() && matches!(report.end, End::Exited(_));
        self.problems.extend(report.problem);
        Ok(is_clean)
    }

    /// Returns whether a step has succeeded. A step that the check has stopped is no problem.
    fn accept(&mut self, part: &Part, end: End, otherwise: &str) -> Result<bool, Error> {
        if !end.is_success() && end != End::Stopped {
            self.steps.show_log(part)?;
            self.problems.push(format!("The part {} {otherwise}.", part.name));
        }
        Ok(end.is_success())
    }

    fn take_cluster_down(&mut self, part: &Part) -> Result<(), Error> {
        if self.steps.take_cluster_down(part)? {
            self.cluster = ClusterState::Down;
        } else {
            self.cluster = ClusterState::Foreign;
            self.steps.show_log(part)?;
            self.problems.push("The cluster could not be taken down.".to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
