//! Runs one batch, and records the result of each unit as soon as it is known.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    time::Instant,
};

use crate::{
    Error,
    events::{self, Event},
    plan::Batch,
    process::SKIPPED,
    record::{Entry, RecordFile, Unit, UnitVerdict},
    steps::{self, End, Steps},
};

/// What came of a batch.
pub(crate) struct Report {
    pub(crate) end: End,
    /// The units that have got a result.
    pub(crate) ended: BTreeSet<Unit>,
    /// A failure that belongs to no unit.
    pub(crate) problem: Option<String>,
}

pub(crate) fn run(batch: &Batch<'_>, sources: &str, steps: &Steps, record: &RecordFile) -> Result<Report, Error> {
    let (part, events) = (batch.listed.part, steps.name_file(batch.listed.part, "events"));
    steps::create(&events)?;
    let names: Vec<_> = batch.units.iter().map(|unit| unit.name.as_str()).collect();
    let command = part.build_units(&names, &events);
    let mut progress = Progress {
        batch,
        sources,
        record,
        events,
        lines_read: 0,
        running: BTreeMap::new(),
        last_event: Instant::now(),
        ended: BTreeMap::new(),
    };
    if part.is_one_unit() {
        progress.running.extend(batch.units.iter().map(|unit| (unit.clone(), Instant::now())));
    }
    let end = steps.run(part, &command, None, || progress.follow().map(|()| progress.is_over_limit()))?;
    let problem = progress.conclude(end, steps.read_last_lines(part)?.last().map_or("", |line| line.trim()))?;
    if problem.is_some() || progress.has_failure() {
        steps.show_log(part)?;
    }
    Ok(Report { end, ended: progress.ended.into_keys().collect(), problem })
}

struct Progress<'a> {
    batch: &'a Batch<'a>,
    sources: &'a str,
    record: &'a RecordFile,
    /// The file to which the command appends its events.
    events: PathBuf,
    lines_read: usize,
    /// The units that have started and not ended, with their start.
    running: BTreeMap<Unit, Instant>,
    last_event: Instant,
    ended: BTreeMap<Unit, UnitVerdict>,
}

impl Progress<'_> {
    fn follow(&mut self) -> Result<(), Error> {
        let bytes = fs::read(&self.events).map_err(Error::file(&self.events))?;
        // The command may be in the middle of its last line.
        let lines = bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
        for line in lines.skip(self.lines_read) {
            self.lines_read += 1;
            match events::parse(line).map_err(|source| Error::DamagedEvent { path: self.events.clone(), source })? {
                Some(Event::Started { unit }) => {
                    self.last_event = Instant::now();
                    self.running.extend(self.find(&unit).map(|unit| (unit, self.last_event)));
                }
                Some(Event::Ended { unit, verdict, reason }) => {
                    self.find(&unit).map_or(Ok(()), |unit| self.enter(unit, verdict, &reason))?;
                }
                None => {}
            }
        }
        Ok(())
    }

    /// nextest also reports the tests that were not chosen.
    fn find(&self, name: &str) -> Option<Unit> {
        self.batch.units.iter().find(|unit| unit.name == name).cloned()
    }

    /// The limit also holds for what a command does before, between and after its units.
    fn is_over_limit(&self) -> bool {
        self.running.values().min().unwrap_or(&self.last_event).elapsed() > self.batch.listed.part.limit
    }

    fn has_failure(&self) -> bool {
        self.ended.values().any(|verdict| *verdict == UnitVerdict::Failed)
    }

    /// Enters the results that follow from the command's end. Returns the failure that belongs to no unit, if there is one.
    fn conclude(&mut self, end: End, last_line: &str) -> Result<Option<String>, Error> {
        let part = self.batch.listed.part;
        let (running, open) = (self.running.clone(), self.list_open());
        let what = match end {
            End::Stopped => return Ok(None),
            End::Exited(status) if status.code() == Some(SKIPPED) => {
                let reason = last_line.trim_start_matches("skipped: ");
                return open
                    .into_iter()
                    .try_for_each(|unit| self.enter(unit, UnitVerdict::Skipped, reason))
                    .map(|()| None);
            }
            End::Exited(status) if status.success() && part.is_one_unit() => {
                return open.into_iter().try_for_each(|unit| self.enter(unit, UnitVerdict::Passed, "")).map(|()| None);
            }
            End::Exited(status) if open.is_empty() && (status.success() || self.has_failure()) => return Ok(None),
            End::Exited(status) => format!("the command ended with {status}"),
            End::OverLimit => format!("it took longer than {} minutes", part.limit.as_secs() / 60),
        };
        // Beside a unit that hangs, others may just have started.
        let is_guilty = |start: &Instant| end != End::OverLimit || start.elapsed() > part.limit;
        let guilty: Vec<_> = running.into_iter().filter(|(_, start)| is_guilty(start)).collect();
        if guilty.is_empty() {
            return Ok(Some(format!("The part {} failed outside its units: {what}.", part.name)));
        }
        guilty.into_iter().try_for_each(|(unit, _)| self.enter(unit, UnitVerdict::Failed, &what)).map(|()| None)
    }

    fn list_open(&self) -> Vec<Unit> {
        self.batch.units.iter().filter(|unit| !self.ended.contains_key(unit)).cloned().collect()
    }

    fn enter(&mut self, unit: Unit, verdict: UnitVerdict, reason: &str) -> Result<(), Error> {
        let took = self.running.remove(&unit).map(|start| start.elapsed()).unwrap_or_default();
        println!("{:>7} in {:>4} s  {unit}", verdict.word(), took.as_secs());
        self.last_event = Instant::now();
        self.ended.insert(unit.clone(), verdict);
        let entry = Entry { verdict, sources: self.sources.to_owned(), took, reason: reason.to_owned() };
        self.record.update(|record| record.enter(unit, entry))
    }
}
