//! The WAL of an archive that no kept backup needs. It is listed page by page, and no more than a page of its names is in memory.

use std::collections::BTreeSet;

use bytes::Bytes;
use pgherd_core::{
    backup::{
        record::{AGE_SUFFIX, BackupRecord, ClusterLocation},
        retention::{BackupFact, WalPlan, wal_is_needed},
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use super::{ArchivePosition, PruneError, PrunePlan, backup::put_unless_full, lost::BranchWal, observe_unfinished};
use crate::{
    format::names::OWN_WAL_NAME,
    layout::Deleter,
    store::{ObjectStore, StoreError},
    wal::{Actor, WalListing, WalName},
};

/// A page of a listing that was made earlier has as many objects as one from the store.
const PAGE: usize = 1_000;

/// WAL objects, of whatever kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WalTally {
    /// How many.
    pub files: usize,
    pub bytes: u64,
}

impl WalTally {
    fn add(&mut self, objects: &[(String, u64)]) {
        self.files += objects.len();
        self.bytes = objects.iter().fold(self.bytes, |bytes, (_, size)| bytes.saturating_add(*size));
    }
}

/// WAL that stays only for the sake of pinned backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldWal {
    /// Ids of those backups, oldest first. There is at least one.
    pub by: Vec<String>,
    pub wal: WalTally,
}

/// Tells WAL objects that end at or before what the kept backups need. Histories stay: they are small, and each may be asked for.
struct Sieve {
    root: String,
    segment_bytes: u64,
    wal: WalPlan,
    branch_wal: Vec<BranchWal>,
    kept_before: Option<ArchivePosition>,
}

impl Sieve {
    /// None where nothing may go.
    fn of(plan: &PrunePlan, location: &ClusterLocation) -> Option<Self> {
        let segment_bytes = find_segment_bytes(plan.records.values())?;
        let root = location.root();
        (!plan.backups.keep.is_empty()).then(|| Self {
            root,
            segment_bytes,
            wal: plan.wal.clone(),
            branch_wal: plan.branch_wal.clone(),
            kept_before: plan.wal_kept_before,
        })
    }

    fn goes(&self, key: &str) -> bool {
        let path = key.strip_prefix(&self.root).and_then(|rest| rest.strip_prefix("/wal/"));
        let end = path.and_then(|path| parse_segment_end(path, self.segment_bytes));
        let Some((timeline, end)) = end else { return false };
        let segment = Lsn(end.0 - self.segment_bytes)..end;
        self.kept_before.is_none_or(|kept_before| ArchivePosition { timeline, lsn: end } > kept_before)
            && !keeps_segment(&self.wal, (timeline, end), self.segment_bytes)
            && !self.branch_wal.iter().any(|branch| branch.has(timeline, &segment))
    }
}

/// Whether a plan keeps the segment that ends at this position.
pub(crate) fn keeps_segment(wal: &WalPlan, (timeline, end): (TimelineId, Lsn), segment_bytes: u64) -> bool {
    let is_own = |backup: &BackupFact| {
        backup.timeline == timeline && end > backup.start_lsn && end.0 - segment_bytes <= backup.stop_lsn.0
    };
    wal_is_needed(&wal.floor, timeline, end) || wal.released.iter().any(is_own)
}

/// The size of WAL segments, where all backups agree.
fn find_segment_bytes<'a>(records: impl Iterator<Item = &'a BackupRecord>) -> Option<u64> {
    let sizes: BTreeSet<u64> = records.map(|record| record.wal_segment_bytes).collect();
    sizes.first().copied().filter(|_| sizes.len() == 1)
}

/// Lowers both floors to these starts.
pub(super) fn lower_floor(wal: &mut WalPlan, starts: &[(TimelineId, Lsn)]) {
    for floor in [&mut wal.floor, &mut wal.policy_floor] {
        for &(timeline, lsn) in starts {
            let lowest = floor.entry(timeline).or_insert(lsn);
            *lowest = lsn.min(*lowest);
        }
    }
}

/// The archive's listing, of each page what goes.
struct WalPages<'a> {
    store: &'a ObjectStore,
    sieve: Sieve,
    /// Leads to the next page.
    token: Option<String>,
    ended: bool,
    /// The paths of an earlier listing, which then takes the place of the store's.
    listed: Option<Box<dyn Iterator<Item = (String, u64)> + Send>>,
}

impl<'a> WalPages<'a> {
    /// None where nothing may go.
    fn begin(store: &'a ObjectStore, location: &ClusterLocation, plan: &PrunePlan) -> Option<Self> {
        Some(Self { store, sieve: Sieve::of(plan, location)?, token: None, ended: false, listed: None })
    }

    async fn next(&mut self) -> Result<Option<Vec<(String, u64)>>, StoreError> {
        if self.ended {
            return Ok(None);
        }
        let prefix = format!("{}/wal/", self.sieve.root);
        let mut page: Vec<(String, u64)>;
        if let Some(listed) = &mut self.listed {
            page = listed.by_ref().take(PAGE).map(|(path, size)| (format!("{prefix}{path}"), size)).collect();
            self.ended = page.len() < PAGE;
        } else {
            (page, self.token) = self.store.list_page(&prefix, self.token.take()).await?;
            self.ended = self.token.is_none();
        }
        page.retain(|(key, _)| self.sieve.goes(key));
        Ok(Some(page))
    }
}

/// How much WAL would go by a plan. Writes nothing.
pub async fn measure_wal(
    store: &ObjectStore,
    location: &ClusterLocation,
    plan: &PrunePlan,
) -> Result<WalTally, PruneError> {
    let mut tally = WalTally::default();
    let Some(mut pages) = WalPages::begin(store, location, plan) else { return Ok(tally) };
    while let Some(page) = pages.next().await? {
        tally.add(&page);
    }
    Ok(tally)
}

/// How much more would go without the pinned backups that are beyond the policy; none if they hold nothing. Writes nothing.
pub async fn measure_held_wal(
    store: &ObjectStore,
    location: &ClusterLocation,
    plan: &PrunePlan,
) -> Result<Option<HeldWal>, PruneError> {
    let Some(sieve) = Sieve::of(plan, location).filter(|_| !plan.wal.holders.is_empty()) else { return Ok(None) };
    let Some(mut pages) = WalPages::begin(store, location, plan) else { return Ok(None) };
    pages.sieve.wal.floor.clone_from(&plan.wal.policy_floor);
    let mut wal = WalTally::default();
    while let Some(mut page) = pages.next().await? {
        page.retain(|(key, _)| !sieve.goes(key));
        wal.add(&page);
    }
    Ok((wal.files > 0).then(|| HeldWal { by: plan.wal.holders.clone(), wal }))
}

/// Tells the primary that the WAL behind these backups is deleted on purpose, so that it reports no gap. False where the store is full.
async fn mark_released(store: &ObjectStore, location: &ClusterLocation, plan: &PrunePlan) -> Result<bool, StoreError> {
    for backup in &plan.wal.released {
        let key = format!("{}{OWN_WAL_NAME}", location.backup_prefix(&backup.id));
        if store.head(&key).await?.is_none() && !put_unless_full(store, &key, Bytes::from_static(b"{}")).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Deletes the WAL that a plan gives up. With a `listing`, it deletes only what that names, and removes it there too. The bytes that it
/// returns are then an upper bound.
pub(super) async fn prune_wal(
    store: &ObjectStore,
    location: &ClusterLocation,
    plan: &PrunePlan,
    actor: &Actor,
    mut listing: Option<&mut WalListing>,
) -> Result<WalTally, PruneError> {
    let mut tally = WalTally::default();
    let Some(mut pages) = WalPages::begin(store, location, plan) else { return Ok(tally) };
    if let Some(listing) = listing.as_deref() {
        pages.listed = Some(Box::new(listing.clone().into_paths()));
    }
    let is_marked = mark_released(store, location, plan).await?;
    while let Some(mut page) = pages.next().await? {
        if page.is_empty() {
            continue;
        }
        // After the listing: what a backup needs that begins later still is not in it.
        lower_floor(&mut pages.sieve.wal, &observe_unfinished(store, location, &plan.records).await?);
        page.retain(|(key, _)| pages.sieve.goes(key));
        let keys: Vec<String> = page.iter().map(|(key, _)| key.clone()).collect();
        actor.validate(store, location).await?;
        Deleter::Retention.delete_all(store, location, &keys).await?;
        if let Some(listing) = listing.as_deref_mut() {
            keys.iter().for_each(|key| listing.forget(key));
        }
        tally.add(&page);
    }
    if !is_marked {
        mark_released(store, location, plan).await?;
    }
    Ok(tally)
}

/// The timeline and end of the segment that the object at this path below `wal/` holds, or belongs to; `None` for anything else.
pub(crate) fn parse_segment_end(path: &str, segment_bytes: u64) -> Option<(TimelineId, Lsn)> {
    let name = path.rsplit('/').next()?;
    let name = name.strip_suffix(AGE_SUFFIX).unwrap_or(name).strip_suffix(".zst")?;
    let segment = match WalName::parse(name).ok()? {
        WalName::BackupLabel => WalName::parse(name.get(..24)?).ok()?,
        segment => segment,
    };
    let WalName::Segment { timeline, log, segment, .. } = segment else { return None };
    let start = (u64::from(log) << 32).checked_add(u64::from(segment).checked_mul(segment_bytes)?)?;
    Some((timeline, Lsn(start.checked_add(segment_bytes)?)))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use pgherd_core::backup::retention::RetentionPolicy;

    use super::*;
    use crate::{
        format::names::RECORD_NAME,
        prune::{PruneOptions, apply_prune, plan_prune},
        store::fake::FakeStore,
        wal::segment_name,
    };

    #[test]
    fn only_segments_and_what_belongs_to_them_have_an_end() {
        let end = |key: &str| parse_segment_end(key, 16 << 20);
        let expected = Some((TimelineId(1), Lsn(4 << 24)));
        assert_eq!(end("00000001/00000000/000000010000000000000003.zst"), expected);
        assert_eq!(end("00000001/00000000/000000010000000000000003.partial.zst"), expected);
        assert_eq!(end("00000001/00000000/000000010000000000000003.00000028.backup.zst"), expected);
        assert_eq!(end("00000001/00000000/000000010000000000000003.zst.age"), expected);
        assert_eq!(end("00000001/00000000/000000010000000000000003.00000028.backup.zst.age"), expected);
        assert_eq!(end("00000001/00000000/000000010000000000000003.age"), None);
        for other in ["00000002.history", "x.zst", "00000001/00000000/notes.txt"] {
            assert_eq!(end(other), None, "{other}");
        }
    }

    #[test]
    fn the_wal_of_another_folder_is_never_deleted() {
        let floor = [(TimelineId(1), Lsn(9 << 24))].into();
        let sieve = Sieve {
            root: "p/shop/7".to_owned(),
            segment_bytes: 16 << 20,
            wal: WalPlan { floor, ..WalPlan::default() },
            branch_wal: Vec::new(),
            kept_before: None,
        };
        let goes = |folder: &str| sieve.goes(&format!("{folder}/00000001/00000000/000000010000000000000003.zst"));
        assert!(goes("p/shop/7/wal"));
        for other in ["p/shop/77/wal", "p/shop/8/wal", "p/shop/7/divergent", "q/p/shop/7/wal"] {
            assert!(!goes(other), "{other}");
        }
    }

    #[tokio::test]
    async fn a_long_archive_goes_page_by_page_up_to_what_a_backup_needs() {
        const SEGMENT: u64 = 16 << 20;
        let (fake, start) = (FakeStore::start(), Lsn(3_000 * SEGMENT + 40));
        let (store, location) = (fake.connect().await, fake.location());
        let key = |number| location.wal_key(&segment_name(TimelineId(1), Lsn(number * SEGMENT), SEGMENT));
        fake.hold((0..3_500).map(key));
        fake.hold([location.wal_key("00000002.history")]);
        let id = "20261122T020304Z-00000001-0-2000028";
        let record = format!(
            r#"{{"format":1,"id":"{id}","cluster":"c","systemId":"7","serverVersion":170000,"timeline":1,"startLsn":"{start}",
            "stopLsn":"{start}","startedAt":"2026-11-22T02:03:04Z","stoppedAt":"2026-11-22T02:03:05Z","archives":[],
            "manifestSha256":"","tarBytes":0,"storedBytes":0,"walSegmentBytes":{SEGMENT}}}"#
        );
        store.put(&format!("{}{RECORD_NAME}", location.backup_prefix(id)), record.into()).await.unwrap();
        // One that runs, and began before: what it needs stays.
        let running = format!("20261122T020405Z-00000001-{}", Lsn(2_990 * SEGMENT).to_string().replace('/', "-"));
        fake.hold([format!("{}inprogress.json", location.backup_prefix(&running))]);
        let options = PruneOptions {
            policy: RetentionPolicy { keep_last: Some(1), keep_for: None },
            now: Timestamp::now(),
            ..PruneOptions::default()
        };
        let plan = plan_prune(&store, &location, &options).await.unwrap();
        let expected = WalTally { files: 2_990, bytes: 2_990 };
        assert_eq!(measure_wal(&store, &location, &plan).await.unwrap(), expected);
        let done = apply_prune(&store, &location, &options, &plan).await.unwrap();
        assert_eq!((done.wal, done.bytes), (2_990, 2_990));
        let left = store.list(&format!("{}/wal/", location.root())).await.unwrap();
        assert_eq!((left.len(), left[0].0.as_str()), (511, key(2_990).as_str()));
        let (page, next) = store.list_page("", None).await.unwrap();
        assert!(page.len() == 513 && next.is_none());
    }
}
