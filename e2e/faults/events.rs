//! Tells the release check when each fault or seed starts and ends, in the lines that nextest writes for tests.

use std::{fs::File, io::Write, path::PathBuf};

use pgherd_e2e::Result;
use serde_json::json;

use crate::report::FaultVerdict;

/// The file for the lines, if there is one.
pub(crate) struct Events(pub(crate) Option<PathBuf>);

impl Events {
    pub(crate) fn start(&self, unit: &str) -> Result<()> {
        self.append(unit, "started", "")
    }

    pub(crate) fn end(&self, unit: &str, verdict: FaultVerdict, note: &str) -> Result<()> {
        match verdict {
            FaultVerdict::Pass => self.append(unit, "ok", ""),
            FaultVerdict::Fail => self.append(unit, "failed", note),
            FaultVerdict::Skipped | FaultVerdict::NotInjected => self.append(unit, "skipped", note),
        }
    }

    /// Reports the work as one unit, and returns its result.
    pub(crate) async fn report(&self, unit: &str, work: impl Future<Output = Result<()>>) -> Result<()> {
        self.start(unit)?;
        let outcome = work.await;
        match &outcome {
            Ok(()) => self.end(unit, FaultVerdict::Pass, "")?,
            Err(error) => self.end(unit, FaultVerdict::Fail, &error.to_string())?,
        }
        outcome
    }

    fn append(&self, unit: &str, event: &str, reason: &str) -> Result<()> {
        let Some(path) = &self.0 else { return Ok(()) };
        let line = json!({"type": "test", "event": event, "name": unit, "reason": reason});
        Ok(File::options().append(true).create(true).open(path)?.write_all(format!("{line}\n").as_bytes())?)
    }
}
