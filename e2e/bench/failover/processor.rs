//! Which part of an instance's container uses the processor, by the kernel's counters.

use std::{collections::BTreeMap, fmt, fs, time::Duration};

use pgherd_e2e::{
    Result,
    containers::{self, Container, Kind},
};

/// Nanoseconds since the container's start, or millicores during some time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProcessorTime {
    pub(crate) whole: f64,
    supervisor: f64,
    agent: f64,
    /// The session in PostgreSQL that answers the agent's samples.
    session: f64,
}

impl ProcessorTime {
    /// The counters of each instance in the namespace, by its pod.
    pub(crate) fn observe(namespace: &str) -> Result<BTreeMap<String, Self>> {
        containers::observe(namespace)?.iter().map(|it| Ok((it.pod.clone(), Self::read(it)?))).collect()
    }

    /// The millicores of each instance in the `time` since the counters were as in `before`.
    pub(crate) fn observe_since(
        namespace: &str,
        before: &BTreeMap<String, Self>,
        time: Duration,
    ) -> Result<BTreeMap<String, Self>> {
        let subtract = |(pod, now): (String, Self)| {
            let before = before.get(&pod).ok_or_else(|| format!("{pod} has started during the run"))?;
            let rate = |part: fn(&Self) -> f64| (part(&now) - part(before)) / time.as_secs_f64() / 1e6;
            let (whole, supervisor) = (rate(|it| it.whole), rate(|it| it.supervisor));
            Ok((pod, Self { whole, supervisor, agent: rate(|it| it.agent), session: rate(|it| it.session) }))
        };
        Self::observe(namespace)?.into_iter().map(subtract).collect()
    }

    /// The part that a plain PostgreSQL would not use.
    pub(crate) fn of_pgherd(&self) -> f64 {
        self.supervisor + self.agent + self.session
    }

    fn read(container: &Container) -> Result<Self> {
        let sessions = container.processes.iter().filter(|it| it.title.contains("postgres postgres [local]"));
        Ok(Self {
            whole: read_group(container)?,
            supervisor: sum_threads(container.pids(&[Kind::Supervisor])),
            agent: sum_threads(container.pids(&[Kind::Agent])),
            session: sum_threads(sessions.map(|it| it.pid).min()),
        })
    }
}

impl fmt::Display for ProcessorTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { whole, supervisor, agent, session } = self;
        let rest = whole - self.of_pgherd();
        write!(
            f,
            "{whole:.1} millicores: supervisor {supervisor:.1}, agent {agent:.1}, its session {session:.1}, the rest {rest:.1}"
        )
    }
}

/// The nanoseconds that the control group has used.
pub(crate) fn read_group(container: &Container) -> Result<f64> {
    let folder = container.cgroup_in("cpuacct");
    if folder.join("cpuacct.usage").exists() {
        return Ok(fs::read_to_string(folder.join("cpuacct.usage"))?.trim().parse()?);
    }
    let text = fs::read_to_string(folder.join("cpu.stat"))?;
    let microseconds = text.lines().find_map(|line| line.strip_prefix("usage_usec "));
    Ok(microseconds.ok_or("cpu.stat has no usage_usec")?.parse::<f64>()? * 1e3)
}

/// A thread that has ended is left out, so its time counts as "the rest".
fn sum_threads(pids: impl IntoIterator<Item = u32>) -> f64 {
    let threads = pids.into_iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/task"))).flatten().flatten();
    let counters = threads.filter_map(|thread| fs::read_to_string(thread.path().join("schedstat")).ok());
    counters.filter_map(|text| text.split(' ').next()?.parse::<f64>().ok()).sum()
}
