//! An archive that is too long to be listed whole by each look, in real stores. Its segments are placeholders of one byte.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use bytes::Bytes;
use futures::{StreamExt, stream};
use pgherd_backup::{
    inventory_cache::{Archiver, InventoryCache},
    store::ObjectStore,
    wal::segment_name,
};
use pgherd_core::{
    backup::record::StoreConfig,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use crate::{
    backups::back_up,
    postgres::{Postgres, workspace},
    proxy::{Fault, Proxy},
    server::{Brand, Server},
};

on_each_server!(@slow later_looks_list_only_parts_and_notice_new_and_lost_wal);

const SEGMENT: u64 = 1 << 20;
const LONG: u64 = 8_200;

async fn later_looks_list_only_parts_and_notice_new_and_lost_wal(brand: Brand) {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_as(brand, dir.path()).await);
    let (store, (outcome, _)) = (minio.store().await, back_up(&server, minio.location()).await);
    let key = |number: u64| outcome.location.wal_key(&segment_name(TimelineId(1), Lsn(number * SEGMENT), SEGMENT));
    let put = async |number: u64| store.put(&key(number), Bytes::from_static(b"x")).await.unwrap();
    stream::iter(1..LONG).for_each_concurrent(8, put).await;

    let (proxy, requests) = (Proxy::start(&minio.config.endpoint), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&requests);
    // The rule sees every request, and applies to none.
    proxy.inject(Fault::Slow, 1, 1, move |_| counter.fetch_add(1, Ordering::Relaxed) == usize::MAX);
    let config = StoreConfig { endpoint: proxy.endpoint.clone(), ..minio.config.clone() };
    let (counted, mut cache) = (ObjectStore::connect(&config).await.unwrap(), InventoryCache::default());
    let history = TimelineHistory::root(TimelineId(1));
    let mut look = async |end: u64| {
        let archiver = Archiver { history: &history, archived: Lsn(end * SEGMENT), segment_bytes: SEGMENT };
        let judgement = cache.judge(&counted, &outcome.location, archiver).await.unwrap();
        let requests = requests.swap(0, Ordering::Relaxed);
        // Azurite ignores the key at which a listing is to begin, so it needs more pages.
        assert!(requests < 17 || brand == Brand::Azurite, "{requests} requests");
        judgement.verdicts[0].1.gaps().map_or(0, |(_, count)| count)
    };
    assert_eq!(look(LONG).await, 0);
    stream::iter(LONG..LONG + 10).for_each(put).await;
    assert_eq!(look(LONG + 10).await, 0);
    store.delete_all(&[key(500), key(6_000), key(8_100)]).await.unwrap();
    assert_eq!(look(LONG + 10).await, 3);
    stream::iter([500, 6_000, 8_100]).for_each(put).await;
    assert_eq!(look(LONG + 10).await, 0);
}
