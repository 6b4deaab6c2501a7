//! One call: its connection and output, and the change that it has asked for.

use std::{cell::RefCell, time::Duration};

use jiff::{Timestamp, Zoned, tz::TimeZone};
use serde_json::Value;

use crate::{
    api::{Api, CLUSTERS},
    cli::{Cli, Connection},
    diagnosis::Diagnosis,
    error::{DONE, Error, Result},
    objects::Cluster,
    request::Request,
    screens::{self, Style, layout::wrap},
    terminal, time,
};

/// How often a patch is tried while the cluster keeps changing.
const TRIES: usize = 8;

pub(crate) struct Session {
    pub api: Api,
    pub connection: Connection,
    pub timeout: Option<Duration>,
    pub wants_json: bool,
    /// The id of the run that works for this call in the primary's pod.
    pub run_id: RefCell<Option<String>>,
    zone: TimeZone,
    /// The cluster that was last written to, and what.
    request: RefCell<Option<(Api, String, Request)>>,
    /// What to say if the watching ends before the change.
    goes_on: RefCell<Option<String>>,
    /// The load that Ctrl-C cancels.
    load: RefCell<Option<NotedLoad>>,
}

/// A load of a whole database.
#[derive(Clone)]
pub(crate) struct NotedLoad {
    pub pod: String,
    /// No other load has this name, not even a later one of the same database.
    pub name: String,
    pub database: String,
}

impl Session {
    pub(crate) async fn open(cli: &Cli) -> Result<Self> {
        Ok(Self {
            api: Api::connect(&cli.connection).await?,
            connection: cli.connection.clone(),
            timeout: cli.timeout,
            wants_json: cli.output.is_some(),
            zone: if cli.utc { TimeZone::UTC } else { TimeZone::system() },
            request: RefCell::default(),
            goes_on: RefCell::default(),
            load: RefCell::default(),
            run_id: RefCell::default(),
        })
    }

    /// A session for reading and for running SQL in another namespace or context.
    pub(crate) async fn open_other(&self, connection: Connection) -> Result<Self> {
        let (api, zone) = (Api::connect(&connection).await?, self.zone.clone());
        let (request, goes_on, load, run_id) = Default::default();
        Ok(Self { api, connection, zone, request, goes_on, load, run_id, ..*self })
    }

    pub(crate) fn now(&self) -> Zoned {
        Timestamp::now().to_zoned(self.zone.clone())
    }

    pub(crate) fn style(&self) -> Style {
        let flags = self.connection.to_arguments();
        Style { width: terminal::width(), has_colours: console::colors_enabled(), now: self.now(), flags }
    }

    /// A sentence for people. With `-o json` it goes to stderr.
    pub(crate) fn say(&self, text: &str) -> Result<()> {
        self.say_after("", text)
    }

    /// The same behind the time of day.
    pub(crate) fn say_step(&self, text: &str) -> Result<()> {
        let now = self.now();
        self.say_after(&format!("{}  ", time::second(now.timestamp(), &now)), text)
    }

    fn say_after(&self, label: &str, text: &str) -> Result<()> {
        if self.wants_json {
            terminal::warn(&format!("{label}{text}"));
            return Ok(());
        }
        terminal::print(&wrap(text, label, &" ".repeat(label.len()), terminal::width()).join("\n"))
    }

    /// Ends a dry run.
    pub(crate) fn print_object(&self, object: &Value) -> Result<i32> {
        terminal::print(&if self.wants_json { format!("{object:#}") } else { serde_saphyr::to_string(object)? })?;
        Ok(DONE)
    }

    /// Ends a change. With `-o json` it prints the cluster's summary.
    pub(crate) fn finish(&self, cluster: &Cluster) -> Result<i32> {
        if !self.wants_json {
            return Ok(DONE);
        }
        self.print_object(&screens::summary(&Diagnosis::new(cluster, false, &self.now()), &self.style()))
    }

    /// Notes that a change goes on without this call, and the command that shows it.
    pub(crate) fn note_begun(&self, name: &str, command: &str) {
        self.goes_on.borrow_mut().get_or_insert_with(|| format!("{name} goes on: {}", self.style().command(command)));
    }

    /// Notes what the user has to do if this call ends before its change.
    pub(crate) fn note_unfinished(&self, text: String) {
        self.goes_on.replace(Some(text));
    }

    /// Notes the load that this call has begun, or to which it has attached.
    pub(crate) fn note_load(&self, load: NotedLoad) {
        self.load.replace(Some(load));
    }

    pub(crate) fn find_load(&self) -> Option<NotedLoad> {
        self.load.borrow().clone()
    }

    /// Afterwards, this call no longer answers for that load.
    pub(crate) fn take_load(&self) -> Option<NotedLoad> {
        self.load.take()
    }

    /// Writes a request, unless the primary has changed since the user saw the cluster. Returns the cluster with it.
    pub(crate) async fn submit(&self, seen: &Cluster, request: &Request) -> Result<Cluster> {
        self.submit_to(&self.api, seen, request).await
    }

    /// The same for a cluster in another namespace or context.
    pub(crate) async fn submit_to(&self, api: &Api, seen: &Cluster, request: &Request) -> Result<Cluster> {
        let name = seen.name();
        let build = |cluster: &Cluster| {
            if cluster.metadata.uid != seen.metadata.uid || cluster.status.term != seen.status.term {
                return Err(Error::Refused(format!("{name} has got another primary meanwhile. Look at it again.")));
            }
            request.check(cluster)?;
            // Before the patch, whose answer can get lost.
            self.request.replace(Some((api.clone(), name.to_owned(), request.clone())));
            Ok(Some(request.build_patch(cluster)))
        };
        let patched = update(api, name, build).await?;
        self.note_begun(name, &format!("kubectl pgherd status {name}"));
        Ok(patched.unwrap_or_else(|| seen.clone()))
    }

    /// Removes a request that has not begun: an operator that returns would carry it out hours later. True if it did.
    pub(crate) async fn take_back(&self) -> Result<bool> {
        let Some((api, name, request)) = self.request.take() else { return Ok(false) };
        let patched = update(&api, &name, |cluster| Ok(request.is_open(cluster).then(|| request.build_withdrawal())));
        Ok(patched.await?.is_some())
    }

    /// Says what a call that ended with an error leaves behind.
    pub(crate) fn explain_end(&self, error: &Error, taken_back: Result<bool>) {
        match (taken_back, error, self.goes_on.borrow().as_ref()) {
            (Ok(true), ..) => terminal::warn("The request was taken back, so that it does not run later."),
            (Err(why), ..) => terminal::warn(&format!("The request may still stand, and run later. {why}")),
            (_, Error::Refused(_) | Error::Failed(_) | Error::NotFound(_), _) | (_, _, None) => {}
            (_, _, Some(goes_on)) => terminal::warn(goes_on),
        }
        if let Some(NotedLoad { database, .. }) =
            self.take_load().filter(|_| !matches!(error, Error::Refused(_) | Error::Failed(_)))
        {
            terminal::warn(&format!(
                "The load of {database} goes on if its pod still runs. Repeat the command to attach to it again."
            ));
        }
    }
}

/// Patches a cluster with what `build` makes of it, and begins again if the cluster has changed meanwhile.
pub(crate) async fn update(
    api: &Api,
    name: &str,
    build: impl Fn(&Cluster) -> Result<Option<Value>>,
) -> Result<Option<Cluster>> {
    for _ in 0..TRIES {
        let cluster = api.get(CLUSTERS, name).await?;
        let Some(patch) = build(&cluster)? else { return Ok(None) };
        match api.patch(&cluster, patch).await {
            Err(Error::Conflict(_)) => {}
            outcome => return outcome.map(Some),
        }
    }
    Err(Error::Conflict(format!("{name} keeps changing. Try again.")))
}
