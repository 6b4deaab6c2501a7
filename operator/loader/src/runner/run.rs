//! What all steps of one run share: its id, its record, and its conversation with the plugin.

use std::{
    cell::{Cell, RefCell},
    io,
    sync::mpsc::Sender,
};

use jiff::Timestamp;
use pgherd_core::agent_api::{RunKind, RunPhase};
use serde::Serialize;
use serde_json::json;
use tokio::sync::Notify;

use super::{
    messages::{Event, Message},
    record::Record,
};
use crate::{
    database::Site,
    error::{Error, Result},
    server::Server,
};

/// Starts a process that calls [`crate::database::run`] with the name that it gets.
pub type Launch<'a> = &'a dyn Fn(&str) -> io::Result<()>;

pub(crate) struct Run<'a> {
    /// It has sixteen digits.
    pub id: String,
    /// The `application_name` of its transactions.
    pub application: String,
    pub primary: Server<'a>,
    pub launch: Launch<'a>,
    /// It never blocks, so a plugin that has stopped reading can't make the runner keep its locks.
    plugin: Sender<Message>,
    consent: &'a Notify,
    record: RefCell<Option<Record>>,
    has_begun_commit: Cell<bool>,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        (site, launch): (&'a Site, Launch<'a>),
        prefix: &str,
        plugin: Sender<Message>,
        consent: &'a Notify,
    ) -> Self {
        let id = Timestamp::now().as_microsecond().to_string();
        let (application, primary) = (format!("{prefix}{id}"), Server::primary(site));
        let (record, has_begun_commit) = Default::default();
        Self { id, application, primary, launch, plugin, consent, record, has_begun_commit }
    }

    /// Shows the plan, and waits until the user agrees. The caller must have no transaction open.
    pub(crate) async fn ask(&self, plan: &impl Serialize) {
        self.send(Message::Answer(json!(plan)));
        self.consent.notified().await;
    }

    /// From here on, the agent reports the run under this `id`.
    pub(crate) fn begin_record(&self, id: &str, kind: RunKind, target: String) -> Result<()> {
        self.record.replace(Some(Record::open(&self.primary.site.folder, id, kind, target)?));
        self.tell(Event::Recorded(id.to_owned()));
        Ok(())
    }

    pub(crate) fn report(&self, step: &str) -> Result<()> {
        self.tell(Event::Progress(step.to_owned()));
        Ok(self.record.borrow_mut().as_mut().map_or(Ok(()), |record| record.note_progress(step))?)
    }

    pub(crate) fn tell(&self, event: Event) {
        self.send(Message::Event(event));
    }

    /// Nothing cancels the run from here on, so it always learns what has become of its commit.
    pub(crate) async fn commit(&self, commit: impl Future<Output = Result<()>>) -> Result<()> {
        self.has_begun_commit.set(true);
        commit.await.map_err(|error| Error::UnknownOutcome(error.to_string()))?;
        self.end_record(RunPhase::Succeeded);
        Ok(())
    }

    pub(super) fn can_be_cancelled(&self) -> bool {
        !self.has_begun_commit.get()
    }

    /// The data is settled by then, so a failure is only a warning.
    pub(super) fn end_record(&self, phase: RunPhase) {
        if let Some(Err(error)) = self.record.take().map(|record| record.end(phase)) {
            self.tell(Event::Warning(format!("The cluster's status may lack the end of this run: {error}")));
        }
    }

    /// A plugin that is gone has closed the input too, which ends the run.
    pub(super) fn send(&self, message: Message) {
        drop(self.plugin.send(message));
    }
}
