//! The second store: what a run copies, what it refuses, and that the window it reports can be restored without the first store.

mod requests;

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use pgherd::commands::mirror::mirror;
use pgherd_backup::{
    layout::ObjectKind,
    mirror::{MirrorOptions, Side, run_mirror},
    prune::{apply_prune, plan_prune},
    store::ObjectStore,
    wal::{OWNER_NAME, read_owner, replace_owner},
};
use pgherd_controllers::job_api::{
    mirror::{MirrorJobConfig, MirrorSummary},
    prune::config::PolicyConfig,
};
use pgherd_core::{
    backup::{mirror::KnownTime, record::StoreConfig},
    postgres::timeline::TimelineId,
};
use tokio_util::sync::CancellationToken;

use crate::{
    commands::note_schedules,
    encryption::{Pair, with_keys},
    faults::chain,
    postgres::{Postgres, hand_over},
    process::{Errand, Process},
    proxy::{Fault, Proxy},
    recoveries::{MARKS, Site, mark},
    retention::{ids, keep_last},
    server::{Brand, Server},
    wait_until,
};

on_each_server!(after_killed_runs_and_the_loss_of_the_first_store_the_promised_time_is_restored);

/// A database with its first store, and a mirror.
struct MirroredDatabase {
    server: Postgres,
    second: Server,
    site: Site,
}

impl MirroredDatabase {
    async fn new(brand: Brand) -> Self {
        let site = Site::new().await;
        let folder = site.dir.path().join("second");
        fs::create_dir(&folder).unwrap();
        let second = Server::start_as(brand, &folder).await;
        hand_over(Path::new(&second.config.credentials_dir));
        Self { server: site.create(), second, site }
    }

    /// Makes a backup, and archives the WAL after it.
    async fn back_up(&mut self) -> String {
        let id = self.site.back_up(&self.server).await;
        self.site.store.put(&format!("{}/{OWNER_NAME}", self.site.location.root()), "{}".into()).await.unwrap();
        self.archive(&id).await;
        id
    }

    async fn archive(&self, name: &str) {
        mark(&self.server, name);
        self.site.archive(&self.server).await;
    }

    fn config(&self, keep_last: Option<u32>) -> MirrorJobConfig {
        let mut location = self.site.location.clone();
        location.store.encryption = None;
        MirrorJobConfig {
            location,
            origin: None,
            mirror: StoreConfig { prefix: "off/site".to_owned(), ..self.second.config.clone() },
            policy: keep_last.map(|_| PolicyConfig { keep_last, keep_for_seconds: None }),
            damaged: [].into(),
            known_time: None,
            ran_for: String::new(),
        }
    }

    async fn mirrored(&self) -> Vec<String> {
        ids(&self.second.store().await, &self.config(None).target()).await
    }

    /// Empties the first store, and returns the marks of a restore from the mirror to this time.
    async fn restore_without_first_store(&mut self, time: &str) -> String {
        let keys: Vec<String> = self.site.store.list("").await.unwrap().into_iter().map(|(key, _)| key).collect();
        self.site.store.delete_all(&keys).await.unwrap();
        let refusal = run(&self.config(Some(1))).await.unwrap_err();
        assert!(refusal.contains("the mirror stays as it is"), "{refusal}");
        let encryption = self.site.location.store.encryption.take();
        self.site.location.store = StoreConfig { encryption, ..self.config(None).mirror };
        self.site.recover("restored", "", &["--target-time", time]).await.sql(MARKS)
    }
}

async fn run(config: &MirrorJobConfig) -> Result<MirrorSummary, String> {
    mirror(config, &CancellationToken::new()).await.map_err(|error| chain(&error))
}

/// Kills a run when the mirror gets its write with this number. A run with fewer writes is killed at its last request.
async fn kill_at_write(config: &MirrorJobConfig, number: usize) {
    let (proxy, writes) = (Proxy::start(&config.mirror.endpoint), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&writes);
    proxy.inject(Fault::Stall, usize::MAX, 1, move |head| {
        let step = if head.starts_with("DELETE") && head.contains("mirror-probe") {
            number
        } else {
            usize::from(!head.starts_with("GET") && !head.starts_with("HEAD"))
        };
        counted.fetch_add(step, Ordering::SeqCst) + step >= number
    });
    let mirror = StoreConfig { endpoint: proxy.endpoint.clone(), ..config.mirror.clone() };
    let process = Process::start(&Errand::Mirror(Box::new(MirrorJobConfig { mirror, ..config.clone() })));
    wait_until("the run has got so far", async || writes.load(Ordering::SeqCst) >= number).await;
    process.kill();
}

async fn after_killed_runs_and_the_loss_of_the_first_store_the_promised_time_is_restored(brand: Brand) {
    let mut stage = MirroredDatabase::new(brand).await;
    stage.server.fill_with_noise(12_000);
    let mut made = Vec::new();
    for round in 0..8 {
        if round % 4 == 0 {
            made.push(stage.back_up().await);
        }
        stage.archive(&format!("round-{round}")).await;
        let number = fastrand::usize(1..=12);
        println!("round {round} is killed at write {number}");
        kill_at_write(&stage.config(None), number).await;
    }
    let summary = run(&stage.config(None)).await.unwrap();
    assert_eq!((summary.backups, summary.gaps, stage.mirrored().await), (2, 0, made));
    assert_eq!(stage.second.findable_uploads(), 0);
    let expected = stage.server.sql(MARKS);
    stage.archive("not-mirrored").await;
    assert_eq!(stage.restore_without_first_store(&summary.latest_time.unwrap()).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_store_has_its_own_retention_and_a_short_one_tears_no_gap_into_the_mirror() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let mut made = vec![stage.back_up().await];
    let earliest = run(&stage.config(None)).await.unwrap().earliest_time;
    for _ in 0..2 {
        stage.archive("before-the-backup").await;
        made.push(stage.back_up().await);
        let (store, location, options) = (&stage.site.store, &stage.site.location, keep_last(1));
        apply_prune(store, location, &options, &plan_prune(store, location, &options).await.unwrap()).await.unwrap();
        assert_eq!(ids(store, location).await.len(), 1);
        let summary = run(&stage.config(None)).await.unwrap();
        assert_eq!((summary.backups as usize, summary.earliest_time), (made.len(), earliest.clone()));
    }

    made.extend([stage.back_up().await, stage.back_up().await]);
    let mut config = stage.config(Some(1));
    config.damaged.insert(made[4].clone());
    assert_eq!((run(&config).await.unwrap().backups, stage.mirrored().await), (1, vec![made[3].clone()]));
    // What the mirror's retention has deleted is not copied again.
    let proxy = Proxy::start(&config.mirror.endpoint);
    proxy.inject(Fault::Refuse, usize::MAX, 1, |head| head.starts_with("PUT") && !head.contains("mirror-probe"));
    config.mirror.endpoint.clone_from(&proxy.endpoint);
    run(&config).await.unwrap();
    assert_eq!(proxy.heal(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_wal_reaches_the_mirror_while_a_backup_is_copied() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    stage.back_up().await;
    let mut config = stage.config(None);
    run(&config).await.unwrap();
    let slow_backup = stage.back_up().await;
    let (proxy, stalls) = (Proxy::start(&config.mirror.endpoint), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&stalls);
    proxy.inject(Fault::Stall, usize::MAX, 1, move |head| {
        let is_of_backup = head.starts_with("PUT") && head.contains(&slow_backup);
        counted.fetch_add(usize::from(is_of_backup), Ordering::SeqCst);
        is_of_backup
    });
    config.mirror.endpoint.clone_from(&proxy.endpoint);
    let (second, location) = (ObjectStore::connect(&config.mirror).await.unwrap(), config.target());
    let source = Side { store: &stage.site.store, location: &config.location };
    let options = MirrorOptions { wal_every: Some(Duration::from_millis(100)), ..MirrorOptions::default() };
    let count_wal = async || second.list(&format!("{}/wal/", location.root())).await.unwrap().len();
    let meanwhile = async {
        wait_until("the copy of the backup has begun", async || stalls.load(Ordering::SeqCst) > 0).await;
        let before = count_wal().await;
        stage.archive("during-the-copy").await;
        wait_until("the mirror has the new WAL", async || count_wal().await > before).await;
    };
    tokio::select! {
        ended = run_mirror(source, Side { store: &second, location: &location }, &options) => panic!("it ended: {ended:?}"),
        () = meanwhile => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_backups_do_not_push_a_monthly_one_out_of_the_mirror() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let (marks, monthly) = (stage.server.sql(MARKS), stage.back_up().await);
    let [first, second] = [stage.back_up().await, stage.back_up().await];
    let mut schedules = vec![(monthly.as_str(), "monthly"), (&first, "nightly"), (&second, "nightly")];
    note_schedules(&stage.site.store, &stage.site.location, &schedules).await;
    let summary = run(&stage.config(Some(1))).await.unwrap();
    assert_eq!(stage.mirrored().await, [monthly.as_str(), &second]);
    assert_eq!((summary.backups, summary.gaps), (1, 0), "the monthly backup keeps only its own WAL");

    let third = stage.back_up().await;
    stage.site.store.put(&ObjectKind::Makers.key(&stage.site.location), "{".into()).await.unwrap();
    let refusal = run(&stage.config(Some(1))).await.unwrap_err();
    assert!(refusal.contains("_makers.json is damaged"), "{refusal}");
    assert_eq!(stage.mirrored().await, [monthly.as_str(), &second, &third], "it copies, and deletes nothing");
    schedules.push((&third, "nightly"));
    note_schedules(&stage.site.store, &stage.site.location, &schedules).await;
    run(&stage.config(Some(1))).await.unwrap();
    assert_eq!(stage.mirrored().await, [monthly.as_str(), &third]);

    stage.site.location.store = stage.config(None).mirror;
    let restored = stage.site.recover("restored", &monthly, &["--target-immediate"]).await;
    assert_eq!(restored.sql(MARKS), marks);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_is_refused_if_it_is_the_first_store_or_belongs_to_another_cluster() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let made = [stage.back_up().await, stage.back_up().await];
    let first = &stage.site.location.store;
    let alias = StoreConfig { endpoint: Proxy::start(&stage.site.minio.http_endpoint()).endpoint, ..first.clone() };
    let refusal = run(&MirrorJobConfig { mirror: alias, ..stage.config(Some(1)) }).await.unwrap_err();
    assert!(refusal.contains("the first store under another address"), "{refusal}");
    assert_eq!(ids(&stage.site.store, &stage.site.location).await, made);

    let (config, second) = (stage.config(None), stage.second.store().await);
    let owner = format!("{}/{OWNER_NAME}", config.target().root());
    second.put(&owner, r#"{"origin": "other", "cluster": "web/copy"}"#.into()).await.unwrap();
    let refusal = run(&config).await.unwrap_err();
    assert!(refusal.contains("spec.backup.mirror.objectStore") && refusal.contains("web/copy"), "{refusal}");
    assert_eq!(second.list("").await.unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_may_be_another_prefix_of_the_first_store_s_bucket() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let made = [stage.back_up().await, stage.back_up().await];
    let first = &stage.site.location.store;
    let beside = StoreConfig { prefix: format!("{}-mirror", first.prefix), ..first.clone() };
    let config = MirrorJobConfig { mirror: beside, ..stage.config(Some(1)) };
    assert_eq!(run(&config).await.unwrap().backups, 1);
    assert_eq!(ids(&stage.site.store, &config.target()).await, made[1..]);
    assert_eq!(ids(&stage.site.store, &stage.site.location).await, made);
}

#[tokio::test(flavor = "multi_thread")]
async fn encrypted_backups_are_mirrored_without_their_identity_and_a_lost_object_is_copied_again() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let pair = Pair::make(stage.site.dir.path(), "identity");
    hand_over(&pair.file);
    stage.site.location = with_keys(&stage.site.location, &[&pair], Some(&pair.file));
    let id = stage.back_up().await;
    let (time, expected) = (mark(&stage.server, "known"), stage.server.sql(MARKS));
    let lsn = stage.server.sql("SELECT pg_current_wal_insert_lsn()").parse().unwrap();
    stage.archive("later").await;
    let mut config = stage.config(None);
    let unaided = run(&config).await.unwrap();
    assert_eq!(unaided.latest_time, unaided.earliest_time, "it can't read how far the WAL reaches");

    let lost = format!("{}base.tar.zst.0000.age", config.target().backup_prefix(&id));
    stage.second.store().await.delete(&lost).await.unwrap();
    let known = KnownTime { time: time.parse().unwrap(), timeline: TimelineId(1), lsn };
    config.known_time = Some(known);
    let latest = run(&config).await.unwrap().latest_time.unwrap();
    assert_eq!(latest, known.time.to_string());
    assert_eq!(stage.restore_without_first_store(&latest).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_window_leaves_out_a_backup_with_tablespaces_as_that_of_the_first_store_does() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    stage.server.make_tablespace(stage.site.dir.path());
    stage.back_up().await;
    let summary = run(&stage.config(None)).await.unwrap();
    assert_eq!((summary.backups, summary.earliest_time, stage.mirrored().await.len()), (0, None, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_follows_takeovers_and_a_displaced_cluster_changes_nothing_in_it() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let made = [stage.back_up().await, stage.back_up().await];
    run(&stage.config(None)).await.unwrap();
    let (store, location, mut origin) = (&stage.site.store, &stage.site.location, None);
    // The second time, the mirror has missed an owner.
    for newcomers in [&["a"][..], &["b", "c"]] {
        let displaced = MirrorJobConfig { origin: origin.clone(), ..stage.config(Some(1)) };
        for newcomer in newcomers {
            let owner = read_owner(store, location).await.unwrap().unwrap();
            let next = owner.succeeded_by(newcomer, "web/shop".to_owned(), newcomer);
            replace_owner(store, location, &owner, &next).await.unwrap();
            origin = next.origin;
        }
        let refusal = run(&displaced).await.unwrap_err();
        assert!(refusal.contains("has taken over its archive"), "{refusal}");
        assert_eq!(stage.mirrored().await, made);
        run(&MirrorJobConfig { origin: origin.clone(), ..stage.config(None) }).await.unwrap();
        let owner = read_owner(&stage.second.store().await, &displaced.target()).await.unwrap().unwrap();
        assert_eq!(owner.origin, origin);
    }
}
