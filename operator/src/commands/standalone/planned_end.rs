//! Keeps a server that was restored by hand from opening before its planned end (I24). No agent watches that recovery, so `fetch-wal`
//! does it. PostgreSQL asks for the history of the next timeline once its replay has ended, and stays closed if that request fails.

use std::{
    error::Error,
    fs,
    io::{self, Write},
    path::Path,
};

use pgherd_backup::{
    memory::observe_transfer_budget,
    recovery_plan::{EndCause, PlannedEnd, ProvenRecovery},
    store::ObjectStore,
    wal::{Delivery, FetchOutcome, Spool, WalError, WalName},
};
use pgherd_core::{
    backup::{
        record::{BackupLocation, ClusterLocation},
        windows::Beside,
    },
    postgres::{segment::Segment, timeline::TimelineId},
};
use serde::{Deserialize, Serialize};

/// Both files are in the data directory, where PostgreSQL runs `fetch-wal`. They are deleted when the recovery ends.
const PLAN_FILE: &str = "pgherd-planned-end.json";
/// It names a start of the server, and the furthest segment that this start has asked for.
const FURTHEST_FILE: &str = "pgherd-furthest-segment";

/// The content of [`PLAN_FILE`].
#[derive(Serialize, Deserialize)]
pub(super) struct EndCheck {
    planned: PlannedEnd,
    /// The timeline on which the replay ends.
    timeline: TimelineId,
    /// The restore's `--parallelism`.
    parallelism: Option<u32>,
}

impl EndCheck {
    pub(super) fn write(data: &Path, plan: &ProvenRecovery, parallelism: Option<u32>) -> io::Result<()> {
        let mut file = fs::File::create(data.join(PLAN_FILE))?;
        let check = Self { planned: plan.planned.clone(), timeline: plan.timeline, parallelism };
        file.write_all(&serde_json::to_vec(&check)?)?;
        file.sync_all()
    }

    /// None for a standby, after the recovery, and if the user has accepted the WAL that is left.
    pub(super) fn read(location: &BackupLocation) -> Result<Option<Self>, Box<dyn Error>> {
        if location.backup_id.is_empty() || !fs::exists("recovery.signal")? || fs::exists("standby.signal")? {
            return Ok(None);
        }
        let parsed = read_if_present(PLAN_FILE)?.map(|text| serde_json::from_str(&text)).transpose();
        parsed.map_err(|error| format!("{PLAN_FILE} is damaged ({error}): restore again, or delete that file").into())
    }

    /// Answers a request of PostgreSQL. The plan also says which segments are worth fetching ahead.
    pub(super) async fn deliver(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        delivery: Delivery<'_>,
    ) -> Result<FetchOutcome, Box<dyn Error>> {
        let window = observe_transfer_budget(self.parallelism).wal(Beside::Server);
        let spool = Spool { store, location, data: Path::new("."), window };
        let fetched = spool.deliver(delivery, |next| !self.planned.can_do_without(next)).await;
        self.judge(store, location, delivery.name, fetched).await
    }

    /// Takes the outcome of the request for the file `name`, and returns the answer for PostgreSQL.
    async fn judge(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        name: &str,
        fetched: Result<FetchOutcome, WalError>,
    ) -> Result<FetchOutcome, Box<dyn Error>> {
        let (start, segment) = (identify_start()?, self.planned.parse_segment(name));
        let noted = read_if_present(FURTHEST_FILE)?;
        let furthest = noted.and_then(|text| self.planned.parse_segment(text.strip_prefix(&start)?));
        if segment.map(Segment::begin) > furthest.map(Segment::begin) {
            fs::write(FURTHEST_FILE, format!("{start}{name}"))?;
        }
        let is_at_end = matches!(WalName::parse(name), Ok(WalName::History(next)) if next > self.timeline);
        match (fetched, segment, furthest) {
            (Err(error), ..) if error.is_damage() && self.planned.can_do_without(name) => Ok(FetchOutcome::Absent),
            (Err(error), Some(damaged), _) if error.is_damage() => {
                let found = self.planned.explain(store, location, damaged.begin()..damaged.end()).await?;
                Err(found.filter(|end| end.cause == EndCause::Break).map_or_else(|| error.into(), Into::into))
            }
            (Ok(outcome), _, Some(last)) if is_at_end => self.confirm(store, location, last).await.map(|()| outcome),
            (fetched, ..) => Ok(fetched?),
        }
    }

    async fn confirm(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        last: Segment,
    ) -> Result<(), Box<dyn Error>> {
        if let Some(early) = self.planned.compare(store, location, last.begin()..last.end()).await? {
            return Err(format!(
                "the recovery stopped before its planned end: {early}. To accept it without a new restore, delete {PLAN_FILE} \
                 in the data directory, and start PostgreSQL again"
            )
            .into());
        }
        Spool::clear(Path::new("."))?;
        Ok([PLAN_FILE, FURTHEST_FILE].into_iter().try_for_each(fs::remove_file)?)
    }
}

/// The server's process ID, its data directory and the time of its start.
fn identify_start() -> io::Result<String> {
    Ok(read_if_present("postmaster.pid")?.unwrap_or_default().split_inclusive('\n').take(3).collect())
}

fn read_if_present(name: &str) -> io::Result<Option<String>> {
    match fs::read(name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        content => Ok(Some(String::from_utf8_lossy(&content?).into_owned())),
    }
}
