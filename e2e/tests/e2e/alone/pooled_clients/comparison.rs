//! Which clients run, and what may become of them. `docs/pooler.md` has the same differences in its table.

use pgherd_e2e::ordinary::{ClientState, Habit, Report};

const WRITERS: [&str; 2] = ["c-rw", "c-pooler"];
const READERS: [&str; 2] = ["c-ro", "c-pooler-ro"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    PrimaryLost,
    /// Nothing happens for a long time, and then the poolers' pods are deleted.
    PoolersReplaced,
    Switchover,
    Rollout,
    ReplicaLost,
    ClientsLost,
    PoolerLost,
}

impl Event {
    pub(super) const ALL: [Self; 7] = [
        Self::PrimaryLost,
        Self::PoolersReplaced,
        Self::Switchover,
        Self::Rollout,
        Self::ReplicaLost,
        Self::ClientsLost,
        Self::PoolerLost,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Session,
    Transaction,
}

/// The modes of the two poolers.
#[derive(Clone, Copy)]
pub(super) struct Routes {
    pub(super) writers: Mode,
    pub(super) readers: Mode,
}

impl Routes {
    /// Each habit that a pooler supports, by that pooler and directly.
    pub(super) fn list_clients(self) -> Vec<(String, Habit)> {
        let of_all = [Habit::LongQuery, Habit::OpenTransaction, Habit::SlowDownload, Habit::IdlePool, Habit::Steady];
        let listener = (self.writers == Mode::Session).then_some(Habit::Listener);
        let writers = of_all.into_iter().chain([Habit::SlowUpload]).chain(listener).map(|habit| (WRITERS, habit));
        let all = writers.chain(of_all.map(|habit| (READERS, habit)));
        all.flat_map(|(services, habit)| services.map(|service| (service.to_owned(), habit))).collect()
    }

    /// None for a direct client.
    fn find_mode(self, report: &Report) -> Option<Mode> {
        let poolers = [(WRITERS[1], self.writers), (READERS[1], self.readers)];
        poolers.into_iter().find(|(service, _)| report.service == *service).map(|(_, mode)| mode)
    }

    /// Whether the client has to get an error from the loss of an instance without doing anything.
    pub(super) fn must_notice(self, event: Event, report: &Report) -> bool {
        let services = if event == Event::PrimaryLost { WRITERS } else { READERS };
        let is_between_transactions = self.find_mode(report) == Some(Mode::Transaction)
            && matches!(report.habit, Habit::IdlePool | Habit::Steady);
        services.contains(&report.service.as_str())
            && !(is_between_transactions || report.habit == Habit::SlowDownload || may_hang(event, report))
    }

    /// One sentence for each client that has fared worse than it may.
    pub(super) fn list_worse(self, event: Event, reports: &[Report]) -> Vec<String> {
        let is_worse = |direct: &Report, pooled: &Report| {
            let is_writer = pooled.service == WRITERS[1];
            let has_transactions = is_writer && self.writers == Mode::Transaction;
            match (event, pooled.habit) {
                (Event::PoolersReplaced, _) => direct.state != ClientState::Done || pooled.state != ClientState::Done,
                // Which clients a lost node takes along is chance.
                (Event::PoolerLost | Event::ClientsLost, _) => false,
                (Event::Switchover | Event::Rollout, Habit::Steady) | (_, Habit::IdlePool) if has_transactions => {
                    pooled.state != ClientState::Done
                }
                // The keepalives would take much longer than the failover.
                (Event::PrimaryLost, Habit::LongQuery) if is_writer => {
                    !matches!(&pooled.state, ClientState::Failed(error) if error.contains("admin forced disconnect"))
                }
                _ => direct.state == ClientState::Done && pooled.state != ClientState::Done,
            }
        };
        let pairs = reports.as_chunks().0.iter().filter(|[direct, pooled]| is_worse(direct, pooled));
        pairs.map(|pair| format!("{event:?}:\n{}", render(pair))).collect()
    }
}

/// While an instance is lost, the cluster has no replica, so a pooled reader's next transaction waits for one.
pub(super) fn awaits_replica(report: &Report) -> bool {
    report.service == READERS[1] && matches!(report.habit, Habit::IdlePool | Habit::Steady)
}

/// The kernel sends no keepalives while it has data to deliver. The loss of a pooler's node may also take the only pooler of the
/// replicas along.
pub(super) fn may_hang(event: Event, report: &Report) -> bool {
    let is_direct_upload = report.service == WRITERS[0] && report.habit == Habit::SlowUpload;
    match event {
        Event::PrimaryLost => is_direct_upload || awaits_replica(report),
        Event::ReplicaLost => awaits_replica(report),
        Event::PoolerLost => report.habit == Habit::SlowUpload || READERS.contains(&report.service.as_str()),
        Event::ClientsLost => report.habit == Habit::SlowUpload,
        _ => false,
    }
}

pub(super) fn render(reports: &[Report]) -> String {
    let line =
        |report: &Report| format!("  {:12} {:16} {:?}", report.service, format!("{:?}", report.habit), report.state);
    Vec::from_iter(reports.iter().map(line)).join("\n")
}
