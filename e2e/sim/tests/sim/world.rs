//! What all parts of a run share, and the checks that hold at every moment: acknowledgements by term (I2) and the role
//! labels (I10). Decides nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use pgherd_core::cluster::register::{MemberId, Register, Term};
use pgherd_protocol::lease::parse_lease;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::Instant;

use crate::{
    api::Api,
    archive::Archive,
    commits::Commits,
    data::DataDir,
    instance::Instance,
    mutants::Mutant,
    net::Net,
    old_volumes::Past,
    postgres::Postgres,
    random::Random,
    run::Mode,
    scope::{Node, elapsed},
    slowness::Slowness,
    store::{is_deleted, name_of},
    trace::note,
    volume::Volume,
};

/// The database system of the simulated cluster.
pub(crate) const SYSTEM_ID: &str = "7300000000000000001";
/// An old primary without a quorum is stopped this soon after its node was thawed.
const AFTER_THAW: Duration = Duration::from_millis(1_200);

/// In memory where that is possible: nothing here has to survive, and the agent syncs what it writes.
fn make_folder() -> TempDir {
    let mut builder = tempfile::Builder::new();
    let memory = Path::new("/dev/shm");
    let made = if memory.is_dir() { builder.prefix("sim").tempdir_in(memory) } else { builder.prefix("sim").tempdir() };
    made.unwrap()
}

/// What clients know.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) acknowledged: BTreeMap<u64, Duration>,
    pub(crate) failed: BTreeSet<u64>,
    pub(crate) unknown: BTreeSet<u64>,
    /// What readers saw.
    pub(crate) seen: BTreeSet<u64>,
    /// What a restore in place has discarded. It counts neither as acknowledged nor as seen any more.
    pub(crate) discarded: BTreeSet<u64>,
    /// The ids of the restores that have completed.
    pub(crate) restores: BTreeSet<String>,
    pub(crate) last_acknowledged_at: Duration,
    pub(crate) longest_gap: Duration,
    /// When the faults' times count from.
    pub(crate) faults_began_at: Duration,
    /// For how long after that a commit was still acknowledged that the primary lacks at the end.
    pub(crate) lost_until: Option<Duration>,
}

/// What servers acknowledged.
#[derive(Debug, Default)]
struct Acknowledged {
    by_term: BTreeMap<Term, MemberId>,
}

pub(crate) struct World {
    pub(crate) random: Random,
    pub(crate) net: Net,
    pub(crate) api: Api,
    pub(crate) archive: Archive,
    pub(crate) folder: TempDir,
    pub(crate) mutant: Mutant,
    pub(crate) mode: Mode,
    pub(crate) ledger: Mutex<Ledger>,
    pub(crate) violations: Mutex<Vec<String>>,
    pub(crate) remarks: Mutex<Vec<String>>,
    pub(crate) stopping: AtomicBool,
    /// Clients have ended.
    pub(crate) quiet: AtomicBool,
    /// Since when the clients only read.
    pub(crate) idle_since: Mutex<Option<Duration>>,
    pub(crate) instances: Mutex<Vec<Arc<Instance>>>,
    /// Two operators may lead at once: label checks are those of the end.
    pub(crate) two_leaders: AtomicBool,
    /// New pods find no node.
    pub(crate) lacks_nodes: AtomicBool,
    /// The new pods of these ordinals find no node.
    pub(crate) away: Mutex<Vec<u32>>,
    /// What a restore in place returns to.
    pub(crate) backup: Mutex<Option<DataDir>>,
    /// A quota refuses new pods.
    pub(crate) quota_refuses: AtomicBool,
    /// A server that was just promoted is too busy for a new session, until `busy_until`.
    pub(crate) is_overloaded: AtomicBool,
    pub(crate) busy_until: Mutex<Instant>,
    /// Faults under way that keep the operator from seeing, or from writing the status.
    pub(crate) blinding: AtomicU64,
    pub(crate) volumes: Mutex<BTreeMap<u32, Arc<Volume>>>,
    pub(crate) slowness: Slowness,
    pub(crate) past: Past,
    pub(crate) commits: Commits,
    frozen: Mutex<BTreeSet<Node>>,
    thawed_at: Mutex<BTreeMap<Node, Duration>>,
    acknowledged: Mutex<Acknowledged>,
    /// Bytes of WAL of each transaction.
    pub(crate) sizes: Mutex<BTreeMap<u64, u64>>,
    /// See [`crate::run::Scenario::flushes_pages`].
    pub(crate) flushes_pages: AtomicBool,
    numbers: AtomicU64,
    clients: AtomicU64,
}

impl World {
    pub(crate) fn new(seed: u64, mutant: Mutant, mode: Mode) -> Arc<Self> {
        Arc::new(Self {
            random: Random::new(seed),
            net: Net::new(),
            api: Api::new(),
            archive: Archive::default(),
            folder: make_folder(),
            mutant,
            mode,
            ledger: Mutex::default(),
            violations: Mutex::default(),
            remarks: Mutex::default(),
            stopping: AtomicBool::new(false),
            quiet: AtomicBool::new(false),
            idle_since: Mutex::default(),
            instances: Mutex::default(),
            two_leaders: AtomicBool::new(false),
            lacks_nodes: AtomicBool::new(false),
            away: Mutex::default(),
            backup: Mutex::default(),
            quota_refuses: AtomicBool::new(false),
            is_overloaded: AtomicBool::new(false),
            busy_until: Mutex::new(Instant::now()),
            blinding: AtomicU64::new(0),
            volumes: Mutex::default(),
            slowness: Slowness::default(),
            past: Past::default(),
            commits: Commits::default(),
            frozen: Mutex::default(),
            thawed_at: Mutex::default(),
            acknowledged: Mutex::default(),
            flushes_pages: AtomicBool::new(false),
            sizes: Mutex::default(),
            numbers: AtomicU64::new(0),
            clients: AtomicU64::new(0),
        })
    }

    pub(crate) fn next_client(&self) -> u64 {
        self.clients.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// The system identifier for an initdb. Only the first database of a run may be made that way (I18).
    pub(crate) fn name_database(&self) -> String {
        if self.ledger.lock().unwrap().acknowledged.is_empty() {
            return SYSTEM_ID.to_owned();
        }
        self.violate("I18: initdb runs although the cluster has had commits");
        self.next_number().to_string()
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::SeqCst) + 1
    }

    pub(crate) fn volume(&self, ordinal: u32) -> Arc<Volume> {
        let folder = || self.folder.path().join(format!("volume-{ordinal}"));
        Arc::clone(self.volumes.lock().unwrap().entry(ordinal).or_insert_with(|| Arc::new(Volume::at(folder()))))
    }

    pub(crate) fn violate(&self, what: impl Into<String>) {
        let what = what.into();
        note(format!("VIOLATION {what}"));
        self.violations.lock().unwrap().push(what);
    }

    /// Something for the report that is no violation.
    pub(crate) fn remark(&self, what: impl Into<String>) {
        let what = what.into();
        note(format!("REMARK {what}"));
        self.remarks.lock().unwrap().push(what);
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.quiet.load(Ordering::SeqCst)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// The containers that exist.
    pub(crate) fn running(&self) -> Vec<Arc<Instance>> {
        let mut instances = self.instances.lock().unwrap();
        instances.retain(|instance| !instance.is_over());
        instances.clone()
    }

    /// The container of a pod as its DNS name tells: the one of the Pod object that exists.
    pub(crate) fn instance_of(&self, pod: &str) -> Option<Arc<Instance>> {
        let uid =
            self.api.pick("pods", |found| (name_of(found) == pod).then(|| found["metadata"]["uid"].clone())).pop()?;
        self.running().into_iter().find(|instance| instance.pod == pod && instance.uid == uid)
    }

    pub(crate) fn server_of(&self, pod: &str) -> Option<Arc<Postgres>> {
        self.instance_of(pod)?.server().filter(|server| !server.is_stopped())
    }

    /// The register as it is in the API server; None also while it can't be read.
    pub(crate) fn register(&self) -> Option<Register> {
        let lease = serde_json::from_value(self.api.get("leases", "web", "shop")?).ok()?;
        Some(parse_lease(lease).ok()?.view.register)
    }

    pub(crate) fn cluster(&self) -> Option<Value> {
        self.api.get("postgresclusters", "web", "shop")
    }

    /// Pods that `shop-rw` leads to.
    pub(crate) fn routed(&self) -> Vec<String> {
        let Some(service) = self.api.get("services", "web", "shop-rw") else { return Vec::new() };
        self.select(&service["spec"]["selector"])
    }

    /// Pods that a user's own Service for the primary leads to.
    pub(crate) fn labelled_primary(&self) -> Vec<String> {
        self.select(&serde_json::json!({"pgherd.dev/role": "primary"}))
    }

    fn select(&self, selector: &Value) -> Vec<String> {
        let has = |pod: &Value, (key, value): (&String, &Value)| pod["metadata"]["labels"][key] == *value;
        let matches =
            |pod: &Value| selector.as_object().is_some_and(|wanted| wanted.iter().all(|label| has(pod, label)));
        // A Service leads to a pod that ends only while no other is ready.
        self.api.pick("pods", |pod| (matches(pod) && !is_deleted(pod)).then(|| name_of(pod).to_owned()))
    }

    pub(crate) fn is_frozen(&self, node: Node) -> bool {
        self.frozen.lock().unwrap().contains(&node)
    }

    /// Returns once the node runs: for what is not polled in a scope of its own.
    pub(crate) async fn while_frozen(&self, node: Node) {
        while self.is_frozen(node) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    pub(crate) fn freeze(&self, node: Node) {
        self.frozen.lock().unwrap().insert(node);
        self.running().iter().filter(|i| i.scope.node == node).for_each(|i| i.scope.freeze());
    }

    pub(crate) fn thaw(&self, node: Node) {
        self.frozen.lock().unwrap().remove(&node);
        self.thawed_at.lock().unwrap().insert(node, elapsed());
        self.running().iter().filter(|i| i.scope.node == node).for_each(|i| i.scope.thaw());
    }

    /// The node's clock has stood still too, so its fence may have all of its time left.
    pub(crate) fn thaw_with_clock(&self, node: Node) {
        self.thaw(node);
        let fence = Duration::from_millis(pgherd_core::agent_api::Timings::default().fence_ms);
        self.thawed_at.lock().unwrap().insert(node, elapsed() + fence);
    }

    /// A cluster that is created on old volumes counts on from their terms, so it uses some terms a second time.
    pub(crate) fn forget_terms(&self) {
        self.acknowledged.lock().unwrap().by_term.clear();
    }

    /// A server acknowledged a commit (I2).
    pub(crate) fn check_acknowledged(&self, id: u64, term: Term, member: &MemberId, pod: &str) {
        let mut log = self.acknowledged.lock().unwrap();
        let known = log.by_term.entry(term).or_insert_with(|| member.clone()).clone();
        let newest = log.by_term.last_key_value().map(|(term, member)| (*term, member.clone()));
        drop(log);
        if known != *member {
            self.violate(format!("I2: {known} and {member} ({pod}) both acknowledge in term {term}"));
        }
        let Some((newest_term, newest_member)) = newest.filter(|(newest, _)| *newest > term) else { return };
        // What was flushed before the seal is in the new history: telling late of it is no harm.
        let kept = self.volumes.lock().unwrap().values().any(|volume| {
            volume.local().is_some_and(|local| local.member == newest_member)
                && volume.data().is_some_and(|data| data.ids().contains(&id))
        });
        if !kept && (self.mode.keeps_commits() || !self.has_just_thawed(pod)) {
            self.violate(format!("I2: {pod} acknowledges {id} in term {term} after term {newest_term} has begun to"));
        }
    }

    /// A primary of `term` has answered a read (I25).
    pub(crate) fn check_read(&self, term: Term, pod: &str) {
        let newest = self.acknowledged.lock().unwrap().by_term.keys().next_back().copied();
        let Some(newest) = newest.filter(|newest| *newest > term) else { return };
        if !self.has_just_thawed(pod) {
            self.violate(format!("I25: {pod} answers a read in term {term} after term {newest} has begun to commit"));
        }
    }

    /// Its fence could not strike while its node stood still.
    fn has_just_thawed(&self, pod: &str) -> bool {
        let node = self.running().iter().find(|i| i.pod == pod).map(|i| i.scope.node);
        let thawed = node.and_then(|node| self.thawed_at.lock().unwrap().get(&node).copied());
        thawed.is_some_and(|at| elapsed().saturating_sub(at) < AFTER_THAW)
    }

    /// Somebody wrote to the API server (I10).
    pub(crate) fn check_api(&self, by: &str) {
        // An old primary that is down may be called so for a moment beside its successor.
        let mut serving = self.labelled_primary();
        serving.retain(|pod| self.server_of(pod).is_some());
        if serving.len() > 1 && !self.two_leaders.load(Ordering::SeqCst) {
            self.violate(format!("I10: after a write of {by}, clients are led to {}", serving.join(" and ")));
        }
    }
}
