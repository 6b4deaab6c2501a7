//! One run: a cluster comes up, faults come and go, then everything is checked. What a run is made of follows from its
//! seed alone.

use std::{
    fmt,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use serde_json::json;
use tokio::time::sleep;

use crate::{
    all_is_well::watch_wellness,
    archive::backup_spec,
    changes::{draw_change, draw_shortage, draw_volumes_at_risk},
    checks,
    claims::follow_advice,
    commits::{give_up_unsaved_commits, watch_commits},
    control::create_nodes,
    departures::{check_promise, draw_departures, draw_missed_restore},
    earlier_manifests::{Way, draw_history, draw_return, go_back},
    faults::{Fault, Planned, Targets, draw},
    idleness::{draw_idle_outage, watch_needless_outage},
    incidents::draw_incident,
    instance::forget_members,
    lockouts::draw_long_transaction,
    mutants::{Mutant, replace_unguarded},
    old_volumes::{draw_old_volumes, watch_past},
    operators::Operator,
    preference::{Preference, draw_preference},
    random::Random,
    requests::{draw_requests, watch_requests},
    restores::take_backup,
    scope::{elapsed, start_clocks, stop_clocks},
    slowness::{check_ends, draw_slowness},
    standby::follow_as_standby,
    stateful_set::run_stateful_sets,
    trace::{self, note},
    unlogged::draw_unlogged_rows,
    watchers::{watch_conditions, watch_copies},
    workload,
    world::World,
};

/// The layouts of zones that seeds draw.
const ZONES: [&[&str]; 4] = [&[], &["a", "a", "b"], &["a", "b", "b"], &["a", "b", "c"]];

/// `synchronous.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Off,
    Preferred,
    Required,
}

impl Mode {
    /// No failover may lose an acknowledged commit (I1).
    pub(crate) fn keeps_commits(self) -> bool {
        self != Self::Off
    }
}

/// What a run is given.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) mutant: Mutant,
    pub(crate) mode: Mode,
    pub(crate) acks: u32,
    pub(crate) instances: u32,
    pub(crate) faults: Vec<Planned>,
    /// The flush of every commit ends on a page, as under steady asynchronous commits.
    pub(crate) flushes_pages: bool,
    pub(crate) preference: Option<Preference>,
    /// The zones of the first nodes. The other nodes have none.
    pub(crate) zones: &'static [&'static str],
}

impl Scenario {
    /// Three instances in mode `Required` under these faults.
    pub(crate) fn new(seed: u64, mutant: Mutant, faults: Vec<Planned>) -> Self {
        Self {
            seed,
            mutant,
            mode: Mode::Required,
            acks: 1,
            instances: 3,
            faults,
            flushes_pages: false,
            preference: None,
            zones: &[],
        }
    }

    /// Drawn from the seed: what [`Self::draw`] gives, sometimes with slowness on top of it, and sometimes slowness alone.
    pub(crate) fn of(seed: u64) -> Self {
        if seed % 16 == 7 {
            return Self::draw_idle(seed);
        }
        let (mut scenario, random) = (Self::draw(seed), Random::new(seed ^ 0x510E));
        scenario.flushes_pages = seed % 5 == 1;
        scenario.preference = draw_preference(seed);
        scenario.zones = ZONES[usize::try_from(seed % 7).unwrap() % ZONES.len()];
        scenario.faults.extend(draw_long_transaction(seed));
        if matches!(seed % 8, 2 | 3 | 5 | 6) {
            // A slow instance would excuse the loss that these draws look for.
            return scenario;
        }
        let is_alone = random.percent(8);
        if is_alone {
            scenario.faults.clear();
        }
        scenario.faults.extend((is_alone || random.percent(25)).then(|| draw_slowness(&random)));
        scenario.faults.extend(draw_requests(seed, &scenario.faults));
        scenario.faults.extend(draw_unlogged_rows(seed, &scenario.faults));
        scenario
    }

    /// A small cluster whose instances fail one after the other while no client writes.
    pub(crate) fn draw_idle(seed: u64) -> Self {
        let random = Random::new(seed ^ 0x1D1E);
        let mode = *random.pick(&[Mode::Off, Mode::Off, Mode::Preferred]);
        Self { mode, instances: 2, ..Self::new(seed, Mutant::None, draw_idle_outage(&random)) }
    }

    /// Two faults, or up to three changes with a fault and perhaps a shortage. Every eighth seed puts a volume at risk,
    /// and another eighth stop the replay of a replica or begin a restore that fails. In a third eighth, pods leave and come back while
    /// commits wait for no replica. A fourth eighth go back to earlier manifests, and so do half of the draws with changes.
    /// In a fifth eighth, volumes go back in time, and in a sixth eighth they fill one after the other.
    fn draw(seed: u64) -> Self {
        let random = Random::new(seed ^ 0xFA17);
        let mode = match random.between(0, 100) {
            0..45 => Mode::Required,
            45..85 => Mode::Preferred,
            _ => Mode::Off,
        };
        let acks = if random.percent(75) { 1_u32 } else { 2 };
        if seed % 8 == 4 {
            let restore = Fault::FailingRestore { is_withdrawn: random.percent(50) };
            let fault = if seed % 16 == 4 { Fault::ReplayStands } else { restore };
            let lasts = Duration::from_secs(random.between(30, 180));
            let faults = vec![Planned { fault, at: Duration::ZERO, lasts }, draw(&random, mode)];
            return Self { mode, acks, ..Self::new(seed, Mutant::None, faults) };
        }
        if seed % 8 == 5 {
            let (mode, instances) =
                (*random.pick(&[Mode::Off, Mode::Off, Mode::Preferred, Mode::Required]), *random.pick(&[2, 2, 3]));
            return Self { mode, instances, ..Self::new(seed, Mutant::None, draw_incident(&random, instances)) };
        }
        if seed % 8 == 6 {
            let (mode, instances) = (*random.pick(&[Mode::Off, Mode::Off, Mode::Preferred]), *random.pick(&[2, 3]));
            let faults = if seed % 32 == 14 { draw_missed_restore(&random) } else { draw_departures(&random) };
            return Self { mode, instances, ..Self::new(seed, Mutant::None, faults) };
        }
        if seed % 8 == 3 {
            let instances = *random.pick(&[1, 2, 2, 3]);
            let (mode, acks) = if instances == 1 { (Mode::Off, 0) } else { (mode, acks.min(instances - 1)) };
            return Self {
                mode,
                acks,
                instances,
                ..Self::new(seed, Mutant::None, draw_old_volumes(&random, instances))
            };
        }
        let risks_volumes = seed.is_multiple_of(8);
        let goes_back = seed % 8 == 2;
        if !risks_volumes && !goes_back && random.percent(30) {
            let faults = (0..2).map(|_| draw(&random, mode)).collect();
            return Self { mode, acks, ..Self::new(seed, Mutant::None, faults) };
        }
        let instances = *random.pick(&[1, 2, 2, 3, 3, 3]);
        let (mode, acks) = if instances == 1 { (Mode::Off, 0) } else { (mode, acks.min(instances - 1)) };
        let with = |faults| Self { mode, acks, instances, ..Self::new(seed, Mutant::None, faults) };
        if risks_volumes {
            return with(draw_volumes_at_risk(&random));
        }
        if goes_back {
            return with(draw_history(&random, seed % 16 == 2));
        }
        let mut faults: Vec<Planned> = (0..*random.pick(&[1, 2, 2, 3])).map(|_| draw_change(&random)).collect();
        faults.push(draw(&random, mode));
        faults.extend(random.percent(60).then(|| draw_shortage(&random)));
        faults.extend(random.percent(50).then(|| draw_return(&random, &[Way::Apply, Way::Recreate, Way::Force])));
        with(faults)
    }
}

/// What came of it.
pub(crate) struct Report {
    pub(crate) scenario: Scenario,
    pub(crate) violations: Vec<String>,
    pub(crate) remarks: Vec<String>,
    pub(crate) trace: Vec<String>,
    pub(crate) acknowledged: usize,
    pub(crate) unknown: usize,
    pub(crate) terms: u64,
    pub(crate) longest_gap: Duration,
    pub(crate) lost_until: Option<Duration>,
    pub(crate) simulated: Duration,
}

impl Report {
    /// Prints the summary, and with `make sim TRACE=1` also the trace.
    pub(crate) fn print(&self) {
        println!("{self}");
        if std::env::var_os("PGHERD_SIM_TRACE").is_some() {
            self.trace.iter().for_each(|line| println!("{line}"));
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scenario { seed, mode, acks, instances, faults, .. } = &self.scenario;
        let faults: Vec<String> =
            faults.iter().map(|p| format!("{:?} at {:?} for {:?}", p.fault, p.at, p.lasts)).collect();
        let (acknowledged, unknown, terms) = (self.acknowledged, self.unknown, self.terms);
        write!(
            f,
            "seed {seed}: {instances} in {mode:?} {acks}; {}; {acknowledged} acknowledged, {unknown} unknown, term {terms}, longest gap {:.1} s, {:.0} s simulated",
            faults.join(" and "),
            self.longest_gap.as_secs_f64(),
            self.simulated.as_secs_f64()
        )?;
        if let Some(preference) = self.scenario.preference {
            write!(f, ", with {preference:?}")?;
        }
        if !self.scenario.zones.is_empty() {
            write!(f, ", in the zones {:?}", self.scenario.zones)?;
        }
        for remark in &self.remarks {
            write!(f, "\n  ({remark})")?;
        }
        for violation in &self.violations {
            write!(f, "\n  FAILED {violation}")?;
        }
        Ok(())
    }
}

/// Runs it on this thread.
pub(crate) fn run(scenario: Scenario) -> Report {
    fastrand::seed(scenario.seed);
    forget_members();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let _log = trace::capture();
    let _ = trace::take();
    let world = runtime.block_on(async {
        start_clocks();
        let world = World::new(scenario.seed, scenario.mutant, scenario.mode);
        world.flushes_pages.store(scenario.flushes_pages, Ordering::SeqCst);
        play(&world, &scenario).await;
        world
    });
    let simulated = runtime.block_on(async { elapsed() });
    // Tasks hold the world: they end with the runtime.
    drop(runtime);
    stop_clocks();
    world.instances.lock().unwrap().clear();
    let ledger = world.ledger.lock().unwrap();
    Report {
        violations: world.violations.lock().unwrap().clone(),
        remarks: world.remarks.lock().unwrap().clone(),
        trace: trace::take(),
        acknowledged: ledger.acknowledged.len(),
        unknown: ledger.unknown.len(),
        terms: world.register().map_or(0, |register| register.term.0),
        longest_gap: ledger.longest_gap,
        lost_until: ledger.lost_until,
        simulated,
        scenario,
    }
}

async fn play(world: &Arc<World>, scenario: &Scenario) {
    create_cluster(world, scenario);
    tokio::spawn(run_stateful_sets(Arc::clone(world)));
    let operators = vec![Operator::start(world, 0), Operator::start(world, 1)];
    if !checks::await_ready(world, Duration::from_secs(180)).await {
        world.violate(format!("I3: the new cluster is not Ready: {}", checks::why_not_ready(world)));
        return;
    }
    note("the cluster is Ready");
    if let Some(preference) = scenario.preference {
        preference.apply(world);
    }
    workload::start(world);
    sleep(Duration::from_secs(3)).await;
    world.ledger.lock().unwrap().longest_gap = Duration::ZERO;
    take_backup(world);
    tokio::spawn(watch_copies(Arc::clone(world)));
    tokio::spawn(watch_commits(Arc::clone(world)));
    tokio::spawn(give_up_unsaved_commits(Arc::clone(world)));
    tokio::spawn(follow_as_standby(Arc::clone(world)));
    tokio::spawn(watch_requests(Arc::clone(world)));
    tokio::spawn(watch_wellness(Arc::clone(world)));
    tokio::spawn(watch_conditions(Arc::clone(world)));
    tokio::spawn(watch_needless_outage(Arc::clone(world)));
    if scenario.mutant == Mutant::UnguardedVolumes {
        tokio::spawn(replace_unguarded(Arc::clone(world)));
    }
    if scenario.faults.iter().any(|planned| matches!(planned.fault, Fault::OldVolumes(_))) {
        tokio::spawn(watch_past(Arc::clone(world)));
    }
    let targets = Targets { world: Arc::clone(world), operators, instances: scenario.instances, zones: scenario.zones };
    let begun_at = elapsed();
    world.ledger.lock().unwrap().faults_began_at = begun_at;
    let concurrent = scenario.faults.iter().filter(|planned| !matches!(planned.fault, Fault::GoBack { .. }));
    futures::future::join_all(concurrent.map(|planned| targets.inflict(planned))).await;
    follow_advice(world).await;
    go_back(world, &scenario.faults).await;
    note("all faults are healed");
    checks::after_healing(world, &scenario.faults).await;
    check_promise(world, &scenario.faults);
    check_ends(world, &scenario.faults, begun_at);
    world.stopping.store(true, Ordering::SeqCst);
}

fn create_cluster(world: &World, scenario: &Scenario) {
    create_nodes(world, scenario.zones);
    // The smaller volume has no room for a second data directory.
    let size = *world.random.pick(&["10Gi", "20Gi"]);
    let mut cluster = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {},
        "spec": {"instances": scenario.instances, "storage": {"size": size}}});
    let changes_acks = scenario.faults.iter().any(|planned| matches!(planned.fault, Fault::Acks(_)));
    match scenario.mode {
        Mode::Off => cluster["spec"]["synchronous"] = json!({"mode": "Off"}),
        // The default is the same, so half of the seeds leave the field out.
        Mode::Preferred if scenario.acks == 1 && !changes_acks && scenario.seed % 2 == 1 => {}
        mode => cluster["spec"]["synchronous"] = json!({"mode": format!("{mode:?}"), "replicas": scenario.acks}),
    }
    let needs_store = |it: &Planned| {
        matches!(it.fault, Fault::StoreRefuses | Fault::StoreBreaks | Fault::FailingRestore { .. } | Fault::Restore)
    };
    let has_store = |it: &Planned| match it.fault {
        Fault::OldVolumes(replacement) => replacement.has_store,
        _ => it.fault == Fault::WithStore,
    };
    if scenario.faults.iter().any(|planned| needs_store(planned) || has_store(planned)) {
        cluster["spec"]["backup"] = backup_spec();
    }
    let key = ("postgresclusters".to_owned(), "web".to_owned(), "shop".to_owned());
    world.api.edit(|objects| objects.create(key, cluster, "2026-11-25T09:00:00Z"));
}
