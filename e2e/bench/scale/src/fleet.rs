//! What the fake nodes and the measurements share: every cluster, and what was seen of it. It sends no request.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use kube::Client;
use pgherd_agent::base::causes::describe_chain;
use tokio::{sync::watch, time::Instant};

use crate::{Args, fake_nodes::database::Database};

pub(crate) const INSTANCES: usize = 3;
/// The StatefulSet controller's work for one set grows with the objects in its namespace.
pub(crate) const IN_A_NAMESPACE: usize = 10;
/// More errors than these are only counted.
const ERRORS_SHOWN: u64 = 30;

pub(crate) struct Fleet {
    pub(crate) args: Args,
    pub(crate) client: Client,
    pub(crate) clusters: Vec<Arc<Cluster>>,
    pub(crate) is_api_slow: AtomicBool,
    pub(crate) errors: AtomicU64,
    /// Renewals so late that a real primary would have needed its peers' failsafe acknowledgements to go on.
    pub(crate) late_renewals: AtomicU64,
}

pub(crate) struct Cluster {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) database: watch::Sender<Database>,
    seen: Mutex<Seen>,
}

/// What the operator did with a cluster.
#[derive(Default)]
pub(crate) struct Seen {
    /// The term of the status, while that says Ready and nothing under way.
    pub(crate) ready_in: Option<u64>,
    /// What the status says against that.
    pub(crate) unready_why: String,
    pub(crate) is_stalled: bool,
    /// When it was last made, or got another primary or operator.
    pub(crate) disturbed_at: Option<Instant>,
    /// Pods that have the primary's label, and since when.
    pub(crate) labelled: BTreeMap<String, Instant>,
    /// When each agent last got a request.
    pub(crate) asked_at: [Option<Instant>; INSTANCES],
    pub(crate) tally: Tally,
}

/// Counted anew in each part.
#[derive(Default)]
pub(crate) struct Tally {
    /// The part did something to this very cluster.
    pub(crate) is_victim: bool,
    pub(crate) was_unready: bool,
    pub(crate) sealed_at: Option<Instant>,
    pub(crate) longest_unasked: Duration,
    pub(crate) requests: u64,
}

impl Fleet {
    pub(crate) fn new(args: Args, client: Client) -> Self {
        let build = |index| Cluster {
            name: format!("c{index}"),
            namespace: format!("scale-{}", index / IN_A_NAMESPACE),
            database: watch::Sender::default(),
            seen: Mutex::default(),
        };
        let clusters = (0..usize::from(args.clusters)).map(build).map(Arc::new).collect();
        Self { args, client, clusters, is_api_slow: false.into(), errors: 0.into(), late_renewals: 0.into() }
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Arc<Cluster>> {
        self.clusters.get(name.strip_prefix('c')?.parse::<usize>().ok()?)
    }

    /// What is added to each answer of the API server now.
    pub(crate) fn api_delay(&self) -> Option<Duration> {
        self.is_api_slow.load(Relaxed).then(|| Duration::from_millis(self.args.slow_ms))
    }

    /// For errors after which the fake nodes go on, as kubelets and agents do.
    pub(crate) fn complain(&self, about: &str, error: &(dyn std::error::Error + 'static)) {
        if self.errors.fetch_add(1, Relaxed) < ERRORS_SHOWN {
            eprintln!("warning: {about}: {}", describe_chain(error));
        }
    }
}

impl Cluster {
    pub(crate) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the database, and lets all instances react.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Database)) {
        self.database.send_modify(|database| {
            change(database);
            database.advance();
        });
    }

    /// Instances, register and status agree that nothing is under way.
    pub(crate) fn is_settled(&self) -> bool {
        let term = self.database.borrow().settled_term();
        term.is_some_and(|term| self.seen().ready_in == Some(term.0))
    }
}

impl Seen {
    pub(crate) fn note_request(&mut self, ordinal: usize) {
        self.tally.longest_unasked = self.longest_unasked();
        self.tally.requests += 1;
        self.asked_at[ordinal] = Some(Instant::now());
    }

    /// The longest time without a request to one of its agents, also one that still lasts.
    pub(crate) fn longest_unasked(&self) -> Duration {
        self.asked_at.iter().flatten().map(Instant::elapsed).fold(self.tally.longest_unasked, Duration::max)
    }
}
