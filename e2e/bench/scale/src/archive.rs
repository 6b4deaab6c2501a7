//! `make bench-archive`: how long the plan of a restore takes in a long archive. A fake store answers each request late, and
//! computes its listings, so it needs no memory for the keys.

use std::{collections::HashMap, error::Error, sync::Arc, time::Duration};

use axum::{
    Router,
    extract::{Query, State},
    http::{StatusCode, Uri},
};
use clap::Parser;
use jiff::Timestamp;
use pgherd_backup::{
    recovery_plan::{RecoveryQuestion, prove_recovery},
    store::ObjectStore,
};
use pgherd_core::{
    agent_api::RecoveryTarget,
    backup::record::{ClusterLocation, StoreConfig},
    postgres::lsn::Lsn,
};
use serde_json::json;
use tokio::{
    net::TcpListener,
    time::{Instant, sleep},
};

const PAGE: usize = 1_000;
const SEGMENT_BYTES: u64 = 16 << 20;
const BACKUP: &str = "20261122T010000Z-00000001-0-28";

/// Times the plan of a restore to the end of an archive, from a backup at its beginning.
#[derive(Parser)]
struct Args {
    /// How many segments the archive has.
    #[arg(long, default_value_t = 3_000_000)]
    segments: u64,
    /// What the store adds to each answer.
    #[arg(long, default_value_t = 100)]
    delay_ms: u64,
}

impl Args {
    /// The keys in their order: those of one backup, and then the segments.
    fn find_key(&self, index: u64) -> Option<String> {
        let of_backup = ["backup.json", "backup_manifest", "index.json.zst"];
        match index.checked_sub(of_backup.len() as u64) {
            None => Some(format!("c/7/base/{BACKUP}/{}", of_backup[index as usize])),
            Some(number) => (number < self.segments)
                .then(|| format!("c/7/wal/00000001/{0:08X}/00000001{0:08X}{1:08X}.zst", number / 256, number % 256)),
        }
    }

    /// The index of the first key that sorts after this text.
    fn find_after(&self, text: &str) -> u64 {
        let (mut low, mut high) = (0, 2 * self.segments + PAGE as u64);
        while low < high {
            let middle = low.midpoint(high);
            (low, high) =
                if self.find_key(middle).is_some_and(|key| *key <= *text) { (middle + 1, high) } else { (low, middle) };
        }
        low
    }

    fn render_listing(&self, query: &HashMap<String, String>) -> String {
        let prefix = query.get("prefix").cloned().unwrap_or_default();
        let after = query.get("continuation-token").or(query.get("start-after"));
        let (mut index, mut last, mut entries) = (self.find_after(after.unwrap_or(&prefix)), String::new(), Vec::new());
        while let Some(key) = self.find_key(index).filter(|key| key.starts_with(&prefix)) {
            if entries.len() == PAGE {
                let more =
                    format!("<IsTruncated>true</IsTruncated><NextContinuationToken>{last}</NextContinuationToken>");
                return format!("<ListBucketResult>{more}{}</ListBucketResult>", entries.concat());
            }
            if let Some((name, _)) = key[prefix.len()..].split_once('/').filter(|_| query.contains_key("delimiter")) {
                entries.push(format!("<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>"));
                last = format!("{prefix}{name}/~");
                index = self.find_after(&last);
            } else {
                entries.push(format!(
                    "<Contents><Key>{key}</Key><LastModified>2026-11-22T01:00:00.000Z</LastModified><ETag>&quot;{index:032x}&quot;</ETag>\
                     <Size>4000000</Size><StorageClass>STANDARD</StorageClass></Contents>"
                ));
                (last, index) = (key, index + 1);
            }
        }
        format!("<ListBucketResult><IsTruncated>false</IsTruncated>{}</ListBucketResult>", entries.concat())
    }
}

async fn answer(
    State(args): State<Arc<Args>>,
    Query(query): Query<HashMap<String, String>>,
    uri: Uri,
) -> (StatusCode, String) {
    sleep(Duration::from_millis(args.delay_ms)).await;
    if query.contains_key("list-type") {
        (StatusCode::OK, args.render_listing(&query))
    } else if uri.path().ends_with("/backup.json") {
        let record = json!({"format": 1, "id": BACKUP, "cluster": "c", "systemId": "7", "serverVersion": 170_000, "timeline": 1,
            "startLsn": "0/28", "stopLsn": "0/100", "startedAt": "2026-11-22T01:00:00Z", "stoppedAt": "2026-11-22T01:10:00Z",
            "archives": [], "manifestSha256": "", "tarBytes": 0, "storedBytes": 0, "walSegmentBytes": SEGMENT_BYTES});
        (StatusCode::OK, record.to_string())
    } else {
        (StatusCode::NOT_FOUND, "<Error><Code>NoSuchKey</Code></Error>".to_owned())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (args, listener) = (Arc::new(Args::parse()), TcpListener::bind("127.0.0.1:0").await?);
    let credentials = tempfile::tempdir()?;
    for name in ["accessKeyId", "secretAccessKey"] {
        std::fs::write(credentials.path().join(name), "bench")?;
    }
    let endpoint = format!("http://{}", listener.local_addr()?);
    let config: StoreConfig = serde_json::from_value(
        json!({"endpoint": endpoint, "bucket": "bucket", "prefix": "", "pathStyle": true, "credentialsDir": credentials.path()}),
    )?;
    tokio::spawn(axum::serve(listener, Router::new().fallback(answer).with_state(Arc::clone(&args))).into_future());
    let store = ObjectStore::connect(&config).await?;
    let location = ClusterLocation { store: config, cluster: "c".to_owned(), system_id: "7".to_owned() };
    let began = Instant::now();
    let plan =
        prove_recovery(&store, &location, &RecoveryQuestion::new(RecoveryTarget::Latest, Timestamp::now())).await?;
    if plan.end != Lsn(args.segments * SEGMENT_BYTES - 1) {
        return Err(format!("the plan ends at {}, and not with the archive", plan.end).into());
    }
    println!(
        "{} segments, {} ms for each request: the plan takes {:.1?}",
        args.segments,
        args.delay_ms,
        began.elapsed()
    );
    Ok(())
}
