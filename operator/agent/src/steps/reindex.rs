//! Repairs, beside the clients, the indexes that don't fit this image. A replica only looks whether they fit, so that it knows when it is
//! promoted. [`crate::postgres::reindex`] has the single steps.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use pgherd_core::{agent_api::IndexReport, postgres::timeline::TimelineId};
use tokio::time::Instant;

use crate::{
    leadership::admission::indexes::{
        Backlog, describe_failures, mark_and_note, observe_backlog, require_room, show, sort_tasks,
    },
    postgres::{
        config::Role,
        reindex::{
            Socket,
            image::{Image, note_fit, observe_image},
            mark::{Occasion, list_unfitting},
            repair::{Kind, RepairError, Task, analyze, conclude, list_tasks},
        },
        sql::SqlError,
    },
    state::agent::Agent,
};

const TICK: Duration = Duration::from_secs(5);
/// All databases are examined this often.
const LOOK_EVERY: Duration = Duration::from_secs(300);
/// The same after an error, and on a replica whose indexes don't fit.
const LOOK_SOON: Duration = Duration::from_secs(20);
/// A task that has failed waits at least so many times as long as it took, so that it uses only a small part of the server.
const PAUSE_FACTOR: u32 = 20;

/// What a look is valid for. A new timeline means a new primary, which may have another image.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Duty {
    Primary { generation: u64 },
    Replica { generation: u64, timeline: Option<TimelineId> },
}

struct Failure {
    sentence: String,
    /// It doubles with each failure.
    pause: Duration,
    retry_at: Instant,
}

/// The work of one start of the server, in one role.
struct Worker<'a> {
    agent: &'a Agent,
    duty: Duty,
    look_at: Instant,
    backlog: Backlog,
    /// A sentence for each database that could not be examined.
    unexamined: Vec<String>,
    /// By database and task.
    failures: BTreeMap<(String, u32), Failure>,
}

/// Never ends.
pub async fn keep_repairing(agent: Arc<Agent>) {
    agent.board.update(|status| status.health.indexes = Some(status.health.indexes.take().unwrap_or_default()));
    let mut worker: Option<Worker<'_>> = None;
    loop {
        agent.tick(TICK).await;
        let duty = observe_duty(&agent);
        worker.take_if(|worker| Some(worker.duty) != duty);
        let Some(duty) = duty else { continue };
        if let Err(error) = worker.get_or_insert_with(|| Worker::new(&agent, duty)).advance().await {
            tracing::warn!(%error, "failed to check or repair the indexes for this image's sort order");
        }
    }
}

fn observe_duty(agent: &Agent) -> Option<Duty> {
    let (status, generation) = (agent.board.status(), agent.server.postgres.generation());
    let timeline = status.history.map(|history| history.timeline);
    match agent.server.role()? {
        _ if !status.postgres_up || status.health.lockout.is_some() => None,
        Role::Primary { .. } if status.admits_clients => Some(Duty::Primary { generation }),
        Role::Standby { promotion: None, .. } | Role::Following { admits_clients: true, .. } => {
            Some(Duty::Replica { generation, timeline })
        }
        _ => None,
    }
}

impl<'a> Worker<'a> {
    fn new(agent: &'a Agent, duty: Duty) -> Self {
        let (backlog, failures) = (Backlog::new(), BTreeMap::new());
        Self { agent, duty, look_at: Instant::now(), backlog, unexamined: Vec::new(), failures }
    }

    async fn advance(&mut self) -> Result<(), SqlError> {
        let mut databases: Vec<String> = self.backlog.keys().cloned().collect();
        if Instant::now() >= self.look_at {
            self.look_at = Instant::now() + LOOK_SOON;
            if matches!(self.duty, Duty::Replica { .. }) {
                return self.look_as_replica().await;
            }
            databases = self.look_as_primary().await?;
        } else if databases.is_empty() {
            return Ok(());
        }
        self.backlog = observe_backlog(Socket::of(&self.agent.layout), &databases).await?;
        self.show();
        self.work_off().await
    }

    async fn look_as_replica(&mut self) -> Result<(), SqlError> {
        let (agent, pgdata) = (self.agent, &self.agent.layout.pgdata);
        let unfitting_databases = list_unfitting(Socket::of(&agent.layout)).await?;
        let fits = unfitting_databases.is_empty();
        // If they have never been seen to fit, the primary's clients are using them as they are.
        if observe_duty(agent) == Some(self.duty) && (fits || observe_image(pgdata) != Image::Unknown) {
            note_fit(pgdata, fits).await;
        }
        if fits {
            self.look_at = Instant::now() + LOOK_EVERY;
        }
        agent.board.update(|status| status.health.indexes = Some(IndexReport { repair: None, unfitting_databases }));
        Ok(())
    }

    /// Returns the databases that have an unfinished repair.
    async fn look_as_primary(&mut self) -> Result<Vec<String>, SqlError> {
        // The image is still another one if the look before the admission has failed.
        let is_late = observe_image(&self.agent.layout.pgdata) == Image::Other;
        let marked = mark_and_note(self.agent, if is_late { Occasion::OtherImage } else { Occasion::Serving }).await?;
        // An error that passes, such as a lack of connections, is no news about the indexes.
        self.unexamined = if is_late { describe_failures(&marked) } else { Vec::new() };
        for (database, error) in &marked.failures {
            tracing::warn!(database, %error, "failed to examine the indexes of a database");
        }
        if marked.failures.is_empty() {
            self.look_at = Instant::now() + LOOK_EVERY;
        }
        Ok(marked.databases)
    }

    /// Tries each task that is due once, and ends the repairs that have none left.
    async fn work_off(&mut self) -> Result<(), SqlError> {
        let socket = Socket::of(&self.agent.layout);
        let all = sort_tasks(&self.backlog).into_iter().map(|(database, task)| (database.to_owned(), task.oid));
        for key in all.collect::<Vec<_>>() {
            if self.is_due(&key) && observe_duty(self.agent) == Some(self.duty) {
                self.attempt(&key.0, key.1).await?;
            }
        }
        for database in
            self.backlog.extract_if(.., |_, tasks| tasks.is_empty()).map(|(name, _)| name).collect::<Vec<_>>()
        {
            analyze(socket, &database).await?;
            if conclude(&socket.connect(&database).await?).await? {
                tracing::info!(database, "all indexes fit this image's sort order");
            }
        }
        self.show();
        Ok(())
    }

    fn is_due(&self, key: &(String, u32)) -> bool {
        self.failures.get(key).is_none_or(|failure| Instant::now() >= failure.retry_at)
    }

    /// Does one task, unless a user has done it meanwhile, and drops what a failed rebuild has left behind.
    async fn attempt(&mut self, database: &str, oid: u32) -> Result<(), SqlError> {
        let Some(task) = self.refresh(database).await?.into_iter().find(|task| task.oid == oid && !task.is_busy) else {
            return Ok(());
        };
        self.run(database, &task).await?;
        for leftover in self.refresh(database).await?.iter().filter(|task| task.kind == Kind::Leftover && !task.is_busy)
        {
            if self.is_due(&(database.to_owned(), leftover.oid)) {
                self.run(database, leftover).await?;
                self.refresh(database).await?;
            }
        }
        self.show();
        Ok(())
    }

    async fn refresh(&mut self, database: &str) -> Result<Vec<Task>, SqlError> {
        let tasks = list_tasks(&Socket::of(&self.agent.layout).connect(database).await?).await?;
        self.backlog.insert(database.to_owned(), tasks.clone());
        Ok(tasks)
    }

    async fn run(&mut self, database: &str, task: &Task) -> Result<(), SqlError> {
        tracing::info!(database, name = task.name, kind = ?task.kind, "repairing for this image's sort order");
        let (agent, began) = (self.agent, Instant::now());
        let run = async {
            require_room(agent, task)?;
            task.run_beside_clients(Socket::of(&agent.layout), database).await
        };
        let error = match run.await {
            Ok(()) => return Ok(()),
            Err(RepairError::Interrupted(error)) => return Err(error),
            Err(error) => error,
        };
        let name = &task.name;
        let sentence = match task.kind {
            Kind::Partition => format!("the partition {name} in {database} may be wrong: {error}"),
            Kind::Leftover => format!("the unused index {name} in {database} can't be dropped: {error}"),
            Kind::Plain => format!("the index {name} in {database} can't be rebuilt: {error}"),
            Kind::Unique | Kind::Exclusion => {
                format!("the index {name} in {database} is not enforced, and can't be rebuilt: {error}")
            }
        };
        tracing::warn!(problem = sentence, "a repair has failed, and is tried again later");
        let key = (database.to_owned(), task.oid);
        let pause = match error {
            // Each such attempt blocks clients.
            RepairError::TooLong => Duration::from_hours(24),
            _ => self.failures.get(&key).map_or(TICK, |last| LOOK_EVERY.min(last.pause * 2)),
        };
        let retry_at = Instant::now() + pause.max(began.elapsed() * PAUSE_FACTOR);
        self.failures.insert(key, Failure { sentence, pause, retry_at });
        Ok(())
    }

    fn show(&mut self) {
        let backlog = &self.backlog;
        let is_left = |(database, oid): &(String, u32)| {
            backlog.get(database).is_some_and(|all| all.iter().any(|it| it.oid == *oid))
        };
        self.failures.retain(|key, _| is_left(key));
        let problems = self.failures.values().map(|failure| &failure.sentence).chain(&self.unexamined);
        show(self.agent, backlog, problems.cloned().collect());
    }
}
