//! The program in the pod of the ordinary clients. [`pgherd_e2e::ordinary`] tells it what to run.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use axum::{
    Json, Router,
    extract::State,
    routing::{get, post},
};
use pgherd_e2e::{
    Result,
    ordinary::{ClientState, Load, Report, Run, STEP_MS},
};
use tokio::{sync::watch, task::JoinSet, time::sleep};

use crate::{
    habits::{Member, Session},
    session::Connector,
};

/// A load notices a silent server as fast as a client can, so that its pause is that of the database.
const OF_LOAD: &str =
    "connect_timeout=1 keepalives_idle=1 keepalives_interval=1 keepalives_count=2 tcp_user_timeout=3000";
/// The sleep keeps a server connection busy without taking the processor.
const TRANSACTION: &str = "INSERT INTO commits SELECT 1 FROM pg_sleep(0.2)";
const RETRY: Duration = Duration::from_millis(100);

struct Clients {
    connector: Arc<Connector>,
    namespace: String,
    tasks: JoinSet<()>,
    finish: watch::Sender<bool>,
    reports: Vec<Arc<Mutex<Report>>>,
    began: Instant,
    /// The times of each load's commits.
    commits: Vec<Arc<Mutex<Vec<Instant>>>>,
}

type Shared = Arc<Mutex<Clients>>;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn build_routes(connector: Connector, namespace: String) -> Router {
    let (connector, tasks, finish, began) =
        (Arc::new(connector), JoinSet::new(), watch::Sender::new(false), Instant::now());
    let clients = Clients { connector, namespace, tasks, finish, reports: Vec::new(), began, commits: Vec::new() };
    Router::new()
        .route("/run", get(list_reports).post(begin))
        .route("/finish", post(finish_all))
        .route("/loads", get(count_commits).post(begin_loads))
        .with_state(Arc::new(Mutex::new(clients)))
}

async fn finish_all(State(shared): State<Shared>) -> Json<()> {
    lock(&shared).finish.send_replace(true);
    Json(())
}

async fn list_reports(State(shared): State<Shared>) -> Json<Vec<Report>> {
    Json(lock(&shared).reports.iter().map(|report| lock(report).clone()).collect())
}

async fn begin(State(shared): State<Shared>, Json(run): Json<Run>) -> Json<()> {
    let clients = &mut *lock(&shared);
    (clients.tasks, clients.finish, clients.reports) = (JoinSet::new(), watch::Sender::new(false), Vec::new());
    for (service, habit) in run.clients {
        let host = format!("{service}.{}.svc", clients.namespace);
        let report = Arc::new(Mutex::new(Report { service, habit, state: ClientState::Starting, transactions: 0 }));
        clients.reports.push(Arc::clone(&report));
        let (connector, finish) = (Arc::clone(&clients.connector), clients.finish.subscribe());
        clients.tasks.spawn(Member { connector, host, run: run.number, finish, report }.live(habit));
    }
    Json(())
}

async fn begin_loads(State(shared): State<Shared>, Json(loads): Json<Vec<Load>>) -> Json<()> {
    let clients = &mut *lock(&shared);
    (clients.tasks, clients.began, clients.commits) = (JoinSet::new(), Instant::now(), Vec::new());
    for load in loads {
        let commits = Arc::default();
        for _ in 0..load.clients {
            let settings = format!("host={}.{}.svc {OF_LOAD}", load.service, clients.namespace);
            let (connector, commits) = (Arc::clone(&clients.connector), Arc::clone(&commits));
            clients.tasks.spawn(async move {
                while let Err(error) = keep_committing(&connector, &settings, &commits).await {
                    println!("{settings}: {error:?}");
                    sleep(RETRY).await;
                }
            });
        }
        clients.commits.push(commits);
    }
    Json(())
}

async fn keep_committing(connector: &Connector, settings: &str, commits: &Mutex<Vec<Instant>>) -> Result<()> {
    let session = Session::open(connector, settings).await?;
    loop {
        session.client.batch_execute(TRANSACTION).await?;
        lock(commits).push(Instant::now());
    }
}

async fn count_commits(State(shared): State<Shared>) -> Json<Vec<Vec<u32>>> {
    let clients = lock(&shared);
    let step = |at: Instant| (at.duration_since(clients.began).as_millis() / u128::from(STEP_MS)) as usize;
    let steps = step(Instant::now());
    let count = |commits: &Arc<Mutex<Vec<Instant>>>| {
        let mut counts = vec![0; steps];
        lock(commits).iter().map(|at| step(*at)).filter(|step| *step < steps).for_each(|step| counts[step] += 1);
        counts
    };
    Json(clients.commits.iter().map(count).collect())
}
