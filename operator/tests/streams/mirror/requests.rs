//! What a run of the mirror asks of the two stores, and what it may conclude from listing their WAL only once.

use bytes::Bytes;
use pgherd_backup::layout::ObjectKind;
use pgherd_controllers::job_api::mirror::MirrorSummary;

use super::{MirroredDatabase, run};
use crate::{
    faults::is_listing,
    proxy::{Fault, Proxy},
    server::Brand,
    wait_until,
};

/// The requests that one store got.
#[derive(Debug)]
struct Requests {
    /// The listings that began at the first WAL file, and were not limited to the histories.
    whole_wal: usize,
    listings: usize,
    others: usize,
}

impl Requests {
    /// Reads the requests of S3, Google and Azure.
    fn of(proxy: &Proxy) -> Self {
        let (listings, others): (Vec<_>, Vec<_>) =
            proxy.requests_with("").into_iter().partition(|line| is_listing(line));
        let is_whole_wal = |line: &&String| {
            let is_of_wal = line.replace("%2F", "/").split([' ', '&']).any(|field| field.ends_with("/wal/"));
            let limits = ["delimiter=", "start-after=", "continuation-token=", "startFrom=", "marker="];
            is_of_wal && !limits.iter().any(|it| line.contains(it))
        };
        Self { whole_wal: listings.iter().filter(is_whole_wal).count(), listings: listings.len(), others: others.len() }
    }
}

/// Returns the run's summary, and the requests to the first store and to the mirror.
async fn run_counted(what: &str, stage: &MirroredDatabase, keep_last: u32) -> (MirrorSummary, [Requests; 2]) {
    let mut config = stage.config(Some(keep_last));
    let proxies = [Proxy::start(&stage.site.minio.http_endpoint()), Proxy::start(&config.mirror.endpoint)];
    config.location.store.endpoint.clone_from(&proxies[0].endpoint);
    config.mirror.endpoint.clone_from(&proxies[1].endpoint);
    let summary = run(&config).await.unwrap();
    let requests = proxies.each_ref().map(Requests::of);
    for (name, Requests { whole_wal, listings, others }) in ["first store", "mirror"].into_iter().zip(&requests) {
        println!("{what}, {name}: {listings} listings, {whole_wal} of them of all WAL, and {others} other requests");
    }
    (summary, requests)
}

async fn list_mirrored_wal(stage: &MirroredDatabase) -> Vec<String> {
    let folder = ObjectKind::Wal.folder(&stage.config(None).target());
    stage.second.store().await.list(&folder).await.unwrap().into_iter().map(|(key, _)| key).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_lists_the_wal_of_each_store_once_whether_it_copies_or_deletes() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let mut made = vec![stage.back_up().await];
    let (_, first) = run_counted("the first run", &stage, 3).await;
    let (_, with_one) = run_counted("nothing new, one backup", &stage, 3).await;
    made.extend([stage.back_up().await, stage.back_up().await]);
    let (_, copying) = run_counted("two new backups", &stage, 3).await;
    let (_, with_three) = run_counted("nothing new, three backups", &stage, 3).await;
    stage.archive("later").await;
    let (_, following) = run_counted("new WAL", &stage, 3).await;

    let before = list_mirrored_wal(&stage).await;
    made.push(stage.back_up().await);
    let (summary, deleting) = run_counted("a new backup and deletions", &stage, 1).await;
    assert_eq!((summary.backups, summary.gaps, stage.mirrored().await), (1, 0, made[3..].to_vec()));
    assert!(!list_mirrored_wal(&stage).await.contains(&before[0]), "the WAL of the deleted backups is deleted too");
    let (relisted, _) = run_counted("after the deletions", &stage, 1).await;
    assert_eq!(summary, relisted, "what the run has noted agrees with a new listing");

    for [source, target] in [&with_one, &first, &copying, &with_three, &following, &deleting] {
        assert_eq!((source.whole_wal, target.whole_wal), (1, 1));
    }
    assert_eq!(with_one.map(|it| it.listings), with_three.map(|it| it.listings), "more backups need no more listings");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_is_deleted_in_the_mirror_during_a_copy_takes_the_place_of_no_other() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    let made = [stage.back_up().await, stage.back_up().await, stage.back_up().await];
    run(&stage.config(None)).await.unwrap();
    stage.archive("later").await;
    let mut config = stage.config(Some(2));
    let proxy = Proxy::start(&config.mirror.endpoint);
    proxy.inject(Fault::Hold, usize::MAX, 1, |head| head.starts_with("PUT") && head.contains("/wal/"));
    config.mirror.endpoint.clone_from(&proxy.endpoint);
    let meanwhile = async {
        wait_until("the copy of the WAL has begun", async || proxy.hits() > 0).await;
        let record = format!("{}backup.json", config.target().backup_prefix(&made[1]));
        stage.second.store().await.delete(&record).await.unwrap();
        proxy.heal();
    };
    let (summary, ()) = tokio::join!(run(&config), meanwhile);
    assert_eq!(stage.mirrored().await, [made[0].as_str(), &made[2]]);
    assert_eq!(summary.unwrap().backups, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn wal_that_could_not_be_copied_is_a_gap_in_the_window() {
    let mut stage = MirroredDatabase::new(Brand::Minio).await;
    stage.back_up().await;
    for name in ["second", "third"] {
        stage.archive(name).await;
    }
    let config = stage.config(None);
    let whole = run(&config).await.unwrap();
    let segments = list_mirrored_wal(&stage).await;
    // The mirror replaces no object, not even an empty one.
    stage.second.store().await.put(&segments[segments.len() - 2], Bytes::new()).await.unwrap();
    let torn = run(&config).await.unwrap();
    assert_eq!((whole.gaps, torn.gaps), (0, 1));
    assert_ne!(torn.latest_time, whole.latest_time);
}
