//! Compares what pgherd used in the last quiet period with what it used in the first. No I/O.

use std::{collections::BTreeMap, fmt::Write as _};

/// What is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Measure {
    /// Resident memory without that of files, in MiB.
    Memory,
    OpenFiles,
    Threads,
    /// Requests to the API server in a minute.
    Requests,
}

impl Measure {
    /// The highest value that passes. README.md gives the reasons for these margins.
    fn find_limit(self, first: f64) -> f64 {
        match self {
            Self::Memory => first * 1.25 + 4.0,
            Self::OpenFiles => first + 6.0,
            Self::Threads => first + 4.0,
            Self::Requests => first * 1.1 + 10.0,
        }
    }

    fn unit(self) -> &'static str {
        match self {
            Self::Memory => "MiB of memory",
            Self::OpenFiles => "open files",
            Self::Threads => "threads",
            Self::Requests => "requests a minute",
        }
    }
}

/// Values by what was measured, and of whom.
pub(crate) type Usage = BTreeMap<(Measure, String), f64>;

/// One value for a period. Requests come in bursts, so they get the mean. The others get the median, which ignores a brief peak.
pub(crate) fn summarize(samples: &[Usage]) -> Usage {
    let mut series: BTreeMap<_, Vec<f64>> = BTreeMap::new();
    for (key, value) in samples.iter().flatten() {
        series.entry(key.clone()).or_default().push(*value);
    }
    let reduce = |(key, mut values): ((Measure, String), Vec<f64>)| {
        values.sort_by(f64::total_cmp);
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        let value = if key.0 == Measure::Requests { mean } else { values[values.len() / 2] };
        (key, value)
    };
    series.into_iter().map(reduce).collect()
}

/// A value that is missing proves nothing, so it is a problem too.
pub(crate) fn judge(first: &Usage, last: &Usage) -> Vec<String> {
    if first.is_empty() || last.is_empty() {
        return vec!["a quiet period had no time without a Job, so nothing was compared".to_owned()];
    }
    let judge_one = |(key, first): (&(Measure, String), &f64)| {
        let (unit, subject, limit) = (key.0.unit(), &key.1, key.0.find_limit(*first));
        match last.get(key) {
            Some(last) if *last <= limit => None,
            Some(last) => Some(format!("{subject}: {last:.1} {unit} after {first:.1}, and the limit is {limit:.1}")),
            None => Some(format!("{subject}: the last quiet period has no value for {unit}")),
        }
    };
    first.iter().filter_map(judge_one).collect()
}

pub(crate) fn render(first: &Usage, last: &Usage) -> String {
    let mut text = format!("{:50} {:>7} {:>7} {:>7}\n", "quiet periods", "first", "last", "limit");
    for (key, first) in first {
        let (name, last) = (format!("{}, {}", key.0.unit(), key.1), last.get(key).copied().unwrap_or(f64::NAN));
        let _ = writeln!(text, "{name:50} {first:7.1} {last:7.1} {:7.1}", key.0.find_limit(*first));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(measure: Measure, value: f64) -> Usage {
        Usage::from([((measure, "operator".to_owned()), value)])
    }

    #[test]
    fn a_value_passes_up_to_its_margin() {
        let limits =
            [(Measure::Memory, 29.0), (Measure::OpenFiles, 26.0), (Measure::Threads, 24.0), (Measure::Requests, 32.0)];
        for (measure, limit) in limits {
            assert!(judge(&usage(measure, 20.0), &usage(measure, limit)).is_empty(), "{measure:?}");
            assert_eq!(judge(&usage(measure, 20.0), &usage(measure, limit + 1.0)).len(), 1, "{measure:?}");
        }
    }

    #[test]
    fn a_missing_value_does_not_pass() {
        assert_eq!(judge(&Usage::new(), &usage(Measure::Threads, 1.0)).len(), 1);
        assert_eq!(judge(&usage(Measure::Memory, 1.0), &usage(Measure::Threads, 1.0)).len(), 1);
    }

    #[test]
    fn a_peak_counts_for_requests_but_not_for_threads() {
        let of = |measure| summarize(&[3.0, 30.0, 3.0].map(|value| usage(measure, value)));
        assert_eq!(of(Measure::Requests), usage(Measure::Requests, 12.0));
        assert_eq!(of(Measure::Threads), usage(Measure::Threads, 3.0));
    }
}
