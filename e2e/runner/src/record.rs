//! The record: one line with the newest result of each unit. It is committed, so that another machine can go on from it.

use std::{
    collections::BTreeMap,
    fmt,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::Error;

/// Where the record is in the checkout.
pub(crate) const FILE: &str = "e2e/release-check.tsv";
const HEADER: &str = "# part\tunit\tresult\tsources\tseconds\treason";
/// The name of the unit in a part that has only one.
pub(crate) const WHOLE: &str = "all";
/// The record stays small, and the log has the whole text.
const MAX_REASON_CHARS: usize = 200;

/// The smallest thing that has a result of its own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Unit {
    pub(crate) part: String,
    pub(crate) name: String,
}

impl Unit {
    pub(crate) fn new(part: &str, name: &str) -> Self {
        Self { part: part.to_owned(), name: name.to_owned() }
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.as_str() {
            WHOLE => write!(formatter, "{}", self.part),
            name => write!(formatter, "{}: {name}", self.part),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnitVerdict {
    Passed,
    /// The unit passed after it had failed on the same sources.
    Flaky,
    Failed,
    Skipped,
}

impl UnitVerdict {
    const ALL: [Self; 4] = [Self::Passed, Self::Flaky, Self::Failed, Self::Skipped];

    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Flaky => "flaky",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) verdict: UnitVerdict,
    /// The hash of the sources that the unit ran on.
    pub(crate) sources: String,
    pub(crate) took: Duration,
    /// Why the unit failed or was skipped.
    pub(crate) reason: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record(BTreeMap<Unit, Entry>);

impl Record {
    pub(crate) fn get(&self, unit: &Unit) -> Option<&Entry> {
        self.0.get(unit)
    }

    pub(crate) fn list_units(&self, part: &str) -> Vec<Unit> {
        self.0.keys().filter(|unit| unit.part == part).cloned().collect()
    }

    /// Replaces the unit's result. A failure stays visible for as long as the sources are the same.
    pub(crate) fn enter(&mut self, unit: Unit, mut entry: Entry) {
        let earlier = self.0.get(&unit).filter(|earlier| earlier.sources == entry.sources);
        match (earlier, entry.verdict) {
            (Some(earlier @ Entry { verdict: UnitVerdict::Failed | UnitVerdict::Flaky, .. }), UnitVerdict::Passed) => {
                (entry.verdict, entry.reason) = (UnitVerdict::Flaky, earlier.reason.clone());
            }
            (Some(Entry { verdict: UnitVerdict::Failed, .. }), UnitVerdict::Skipped) => return,
            _ => {}
        }
        let reason = entry.reason.split_whitespace().collect::<Vec<_>>().join(" ");
        entry.reason = reason.chars().take(MAX_REASON_CHARS).collect::<String>().trim_end().to_owned();
        self.0.insert(unit, entry);
    }

    pub(crate) fn retain(&mut self, mut exists: impl FnMut(&Unit) -> bool) {
        self.0.retain(|unit, _| exists(unit));
    }

    /// The error is the number of the first line that is no result.
    fn parse(text: &str) -> Result<Self, usize> {
        let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty() && !line.starts_with('#'));
        lines.map(|(line, number)| parse_line(line).ok_or(number)).collect::<Result<_, _>>().map(Self)
    }

    fn render(&self) -> String {
        let lines = self.0.iter().map(|(Unit { part, name }, Entry { verdict, sources, took, reason })| {
            let line = format!("{part}\t{name}\t{}\t{sources}\t{}\t{reason}", verdict.word(), took.as_secs());
            format!("{}\n", line.trim_end())
        });
        format!("{HEADER}\n{}", lines.collect::<String>())
    }
}

fn parse_line(line: &str) -> Option<(Unit, Entry)> {
    let mut fields = line.splitn(6, '\t');
    let (unit, word) = (Unit::new(fields.next()?, fields.next()?), fields.next()?);
    let entry = Entry {
        verdict: UnitVerdict::ALL.into_iter().find(|verdict| verdict.word() == word)?,
        sources: fields.next()?.to_owned(),
        took: Duration::from_secs(fields.next()?.parse().ok()?),
        reason: fields.next().unwrap_or_default().to_owned(),
    };
    Some((unit, entry))
}

/// The record on disk. Several checks may write to it at the same time.
pub(crate) struct RecordFile(PathBuf);

impl RecordFile {
    pub(crate) fn in_checkout(root: &Path) -> Self {
        Self(root.join(FILE))
    }

    pub(crate) fn read(&self) -> Result<Record, Error> {
        match fs::read_to_string(&self.0) {
            Ok(text) => Record::parse(&text).map_err(|line| Error::DamagedRecord { line }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Record::default()),
            Err(error) => Err(Error::file(&self.0)(error)),
        }
    }

    /// Changes the record at once, so that an interruption leaves either the old or the new one.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Record)) -> Result<(), Error> {
        // The file itself is replaced, so its folder carries the lock.
        let folder = self.0.parent().unwrap_or(Path::new("."));
        let lock = File::open(folder).map_err(Error::file(folder))?;
        lock.lock().map_err(Error::file(folder))?;
        let before = self.read()?;
        let mut record = before.clone();
        change(&mut record);
        if record == before {
            return Ok(());
        }
        let next = self.0.with_extension("tsv.new");
        fs::write(&next, record.render()).and_then(|()| File::open(&next)?.sync_all()).map_err(Error::file(&next))?;
        fs::rename(&next, &self.0).map_err(Error::file(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::{UnitVerdict::*, *};

    fn enter_all(results: &[(UnitVerdict, &str)]) -> UnitVerdict {
        let (mut record, unit) = (Record::default(), Unit::new("primary", "node-dead"));
        for &(verdict, sources) in results {
            let entry = Entry { verdict, sources: sources.into(), took: Duration::ZERO, reason: String::new() };
            record.enter(unit.clone(), entry);
        }
        record.get(&unit).unwrap().verdict
    }

    #[test]
    fn a_pass_after_a_failure_is_flaky_until_the_sources_change() {
        assert_eq!(enter_all(&[(Failed, "a"), (Passed, "a")]), Flaky);
        assert_eq!(enter_all(&[(Failed, "a"), (Passed, "a"), (Passed, "a")]), Flaky);
        assert_eq!(enter_all(&[(Failed, "a"), (Passed, "b")]), Passed);
        assert_eq!(enter_all(&[(Failed, "a"), (Passed, "a"), (Passed, "b")]), Passed);
    }

    #[test]
    fn a_skip_does_not_hide_a_failure() {
        assert_eq!(enter_all(&[(Failed, "a"), (Skipped, "a")]), Failed);
        assert_eq!(enter_all(&[(Skipped, "a"), (Passed, "a")]), Passed);
    }

    #[test]
    fn a_record_is_read_as_it_was_written_whatever_a_reason_contains() {
        let mut record = Record::default();
        for (name, reason) in [("e2e alone::create", ""), ("long", &"lost\ta\nrow ".repeat(100))] {
            let entry =
                Entry { verdict: Failed, sources: "a".into(), took: Duration::from_secs(7), reason: reason.into() };
            record.enter(Unit::new("e2e", name), entry);
        }
        assert_eq!(record.render().lines().count(), 3);
        assert_eq!(Record::parse(&record.render()), Ok(record.clone()));
        assert_eq!(Record::parse(&record.render().replace('\n', "\r\n")), Ok(record));
    }

    #[test]
    fn a_merge_conflict_is_refused_with_its_line() {
        assert_eq!(Record::parse("# header\nunit\tall\tpassed\ta\t1\n<<<<<<< HEAD\n"), Err(3));
    }
}
