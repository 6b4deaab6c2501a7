//! The progress bar of a copy. Only a terminal gets one.

use std::time::Duration;

use console::Term;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use pgherd_crds::v1alpha1::postgres_cluster::MemberStatus;

use crate::error::Result;

/// How often the bar of a download is drawn.
pub(crate) const REDRAW: Duration = Duration::from_millis(200);

/// How far a copy is, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Amount {
    pub done: u64,
    pub total: Option<u64>,
}

impl Amount {
    /// Of an entry of `status.members`, which has a percentage in place of the total.
    pub(crate) fn of_member(member: &MemberStatus) -> Option<Self> {
        let progress = member.progress.as_ref()?;
        let done = u64::try_from(progress.bytes_done?).ok()?;
        let total = progress.percent.and_then(|percent| done.saturating_mul(100).checked_div(percent.into()));
        Some(Self { done, total })
    }
}

/// Dropping it clears its line, also on Ctrl-C.
#[derive(Default)]
pub(crate) struct Bar(Option<Shown>);

struct Shown {
    bar: ProgressBar,
    /// The bytes that were copied before the first look. They say nothing about the rate.
    first: u64,
}

impl Bar {
    /// False if an output is no terminal. The caller then prints lines, which suit a log.
    pub(crate) fn show(&mut self, Amount { done, total }: Amount) -> Result<bool> {
        if !Term::stdout().is_term() || !Term::stderr().is_term() {
            return Ok(false);
        }
        let is_new = self.0.is_none();
        let Shown { bar, first } = self.0.get_or_insert_with(|| Shown {
            bar: ProgressBar::no_length().with_finish(ProgressFinish::AndClear),
            first: done,
        });
        // An estimate can be too low.
        let total = total.filter(|total| *total >= done);
        let template = match (total, done != *first) {
            (Some(_), true) => "{wide_bar} {percent:>3}%  {bytes}, {bytes_per_sec}, {eta} left",
            (Some(_), false) => "{wide_bar} {percent:>3}%  {bytes}",
            (None, true) => "{spinner} {bytes}, {bytes_per_sec}, for {elapsed}",
            (None, false) => "{spinner} {bytes}",
        };
        bar.set_style(ProgressStyle::with_template(template)?);
        bar.update(|state| {
            state.set_len(total.unwrap_or(u64::MAX));
            state.set_pos(done);
        });
        if is_new {
            bar.reset_eta();
        }
        Ok(true)
    }

    pub(crate) fn is_shown(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn clear(&mut self) {
        self.0 = None;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::Cluster;

    #[test]
    fn the_total_of_an_instances_copy_follows_from_its_percentage() {
        let read = |progress: Value| {
            let cluster = Cluster::read(json!({"status": {"members": [{"progress": progress}]}})).unwrap();
            Amount::of_member(&cluster.status.members[0])
        };
        let total = |percent: Value| read(json!({"bytesDone": 50, "percent": percent})).unwrap().total;
        assert_eq!([json!(25), json!(0), Value::Null].map(total), [Some(200), None, None]);
        assert_eq!(read(json!({"replayedLsn": "0/8"})), None);
    }
}
