//! Checks a backup without a volume and without PostgreSQL: each file against the manifest, and each WAL record after it.

use std::time::Instant;

use pgherd_backup::{memory::observe_transfer_budget, restore::verify_backup_with, store::ObjectStore};
use pgherd_controllers::job_api::verification::{config::VerifyJobConfig, outcome::VerifySummary};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{VerifyError, check_later_wal};
use crate::commands::backup::millis;

pub(super) async fn read_back(
    store: &ObjectStore,
    config: &VerifyJobConfig,
    cancel: CancellationToken,
) -> Result<VerifySummary, VerifyError> {
    let (began, transfer_budget) = (Instant::now(), observe_transfer_budget(config.parallelism));
    let read =
        verify_backup_with(store, &config.location, transfer_budget, watch::Sender::default(), cancel.clone()).await?;
    let later_gap = check_later_wal(store, &config.location, &read.record, &cancel).await?;
    Ok(VerifySummary {
        id: read.record.id,
        files: read.files,
        bytes: read.bytes,
        replayed_lsn: String::new(),
        amcheck: "NotRun: the backup was only read".to_owned(),
        statements: 0,
        took_ms: millis(began.elapsed()),
        later_gap,
    })
}
