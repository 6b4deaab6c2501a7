//! What the steps of one load share: its report, its pace, and the ways to both servers.

use std::{
    cell::{Cell, RefCell},
    sync::atomic::{AtomicU32, Ordering},
};

use futures::{StreamExt, TryStreamExt, stream};
use pgherd_core::postgres::session_settings::{HIDDEN, PORTABLE_VALUES};
use tokio::sync::watch;

use super::{Site, pace::Shares, sessions::Session};
use crate::{
    LoadError,
    control::Folder,
    protocol::{Report, StartRequest, State},
    schema::{self, Encoding, Object, Sandbox, parse_objects},
    server::{Route, Server},
};

/// With these settings, both servers print a value in the same way. The last one lets a table be read from its first page.
const READING: [(&str, &str); 3] =
    [("TimeZone", "UTC"), ("client_min_messages", "error"), ("synchronize_seqscans", "off")];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Copy,
    /// The new database in the primary.
    Loaded,
}

pub(super) struct Load<'a> {
    pub site: &'a Site,
    pub folder: &'a Folder,
    pub request: &'a StartRequest,

    report: RefCell<Report>,
    shares: Cell<Shares>,
    /// False while the load has to wait.
    is_free: watch::Sender<bool>,
    /// What it does, and how much of that is done out of how much.
    progress: Cell<(&'static str, u64, u64)>,
    /// The roles that it has created in place of missing ones, as SQL writes them.
    placeholders: RefCell<Vec<String>>,
    sandboxes: AtomicU32,
}

impl<'a> Load<'a> {
    pub(super) fn new(site: &'a Site, folder: &'a Folder, request: &'a StartRequest) -> Result<Self, LoadError> {
        Ok(Self {
            site,
            folder,
            request,
            report: RefCell::new(folder.read_json("report")?),
            shares: Cell::default(),
            is_free: watch::Sender::new(true),
            progress: Cell::new(("reading the schema", 0, 0)),
            placeholders: RefCell::default(),
            sandboxes: AtomicU32::default(),
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.request.name
    }

    pub(super) fn change_report(&self, change: impl FnOnce(&mut Report)) -> Result<(), LoadError> {
        change(&mut self.report.borrow_mut());
        self.folder.write_json("report", &*self.report.borrow())
    }

    pub(super) fn shares(&self) -> Shares {
        self.shares.get()
    }

    pub(super) fn set_shares(&self, shares: Shares) {
        self.shares.set(shares);
    }

    pub(super) fn list_placeholders(&self) -> Vec<String> {
        self.placeholders.borrow().clone()
    }

    pub(super) fn note_placeholder(&self, role: String) {
        self.placeholders.borrow_mut().push(role);
    }

    pub(super) fn begin_step(&self, step: &'static str, total: u64) {
        self.progress.set((step, 0, total));
    }

    pub(super) fn advance(&self, amount: u64) {
        let (step, done, total) = self.progress.get();
        self.progress.set((step, done + amount, total));
    }

    /// Reports the progress, and lets the work go on unless there is a `blocker`.
    pub(super) fn set_pace(&self, blocker: Option<&str>) -> Result<(), LoadError> {
        self.is_free.send_replace(blocker.is_none());
        let (step, done, total) = self.progress.get();
        let state = State::Working(match (blocker, (100 * done).checked_div(total)) {
            (Some(why), _) => format!("waiting, because {why}"),
            // The total is an estimate.
            (None, Some(percent)) => format!("{step}: {}%", percent.min(99)),
            (None, None) => step.to_owned(),
        });
        if self.report.borrow().state == state { Ok(()) } else { self.change_report(|report| report.state = state) }
    }

    /// Returns when the primary can take more work.
    pub(super) async fn await_turn(&self) {
        // This value has the sender, so the wait can't fail.
        drop(self.is_free.subscribe().wait_for(|is_free| *is_free).await);
    }

    /// Works on several items at the same time, and returns their results in any order.
    pub(super) async fn share_out<T, R>(
        &self,
        items: impl IntoIterator<Item = T>,
        work: impl AsyncFn(T) -> Result<Vec<R>, LoadError>,
    ) -> Result<Vec<R>, LoadError> {
        let started = stream::iter(items).map(async |item| {
            self.await_turn().await;
            work(item).await
        });
        started.buffer_unordered(self.shares().workers).try_concat().await
    }

    /// Each transaction has a sandbox of its own, so that none waits for another.
    pub(super) fn name_sandbox(&self) -> Sandbox {
        Sandbox::new(&format!("{}_{}", self.name(), self.sandboxes.fetch_add(1, Ordering::Relaxed)))
    }

    /// A session that reads values for a transfer or a comparison.
    pub(super) async fn open_reader(&self, side: Side) -> Result<Session, LoadError> {
        let settings = [schema::SETTINGS.as_slice(), &PORTABLE_VALUES, &READING].concat();
        match side {
            Side::Copy => {
                Session::with_copy(self.site, &self.request.copy, &self.request.wanted.database, &settings).await
            }
            Side::Loaded => Session::with_primary(self.site, self.name(), self.name(), &settings).await,
        }
    }

    /// A session in the new database. A session remembers each table that it has used, so none should be used for many.
    pub(super) async fn open_writer(&self) -> Result<Session, LoadError> {
        let memory = format!("{}kB", self.shares().sort_bytes / 1024);
        // The swap is an ordinary commit, so it waits until the replicas have all that came before it.
        let own = [("synchronous_commit", "off"), ("maintenance_work_mem", memory.as_str())];
        // A user mapping has a password.
        let settings = [schema::SETTINGS.as_slice(), &PORTABLE_VALUES, &HIDDEN, &own].concat();
        Session::with_primary(self.site, self.name(), self.name(), &settings).await
    }

    /// The objects of one side. `selection` has further arguments for pg_dump.
    pub(super) async fn dump(
        &self,
        side: Side,
        encoding: &Encoding,
        selection: &[String],
    ) -> Result<Vec<Object>, LoadError> {
        let (route, database) = match side {
            Side::Copy => (Route::Login(&self.request.copy), self.request.wanted.database.as_str()),
            Side::Loaded => (Route::Primary, self.name()),
        };
        let settings = [PORTABLE_VALUES.as_slice(), &READING, &[("jit", "off")]].concat();
        let arguments =
            Vec::from_iter(["--encoding", encoding.name()].into_iter().chain(selection.iter().map(String::as_str)));
        let server = Server { route, ..Server::primary(self.site) };
        Ok(parse_objects(&server.dump((database, self.name()), &settings, &arguments).await?, encoding)?)
    }
}
