//! The primary does not take PostgreSQL's word that a segment is archived.

use std::{collections::BTreeSet, time::Duration};

use pgherd_agent::archive::{restorability::recovery_window::check_backups, store_access::own_location};
use pgherd_core::agent_api::BackupVerdict;
use pgherd_test_kit::server::Server;
use tokio::time::{sleep, timeout};

use super::*;
use crate::restores::back_up;

/// Far less than the ten minutes between two regular looks at the store.
const TIMEOUT: Duration = Duration::from_secs(90);

#[tokio::test(flavor = "multi_thread")]
async fn a_segment_that_the_archive_command_has_discarded_is_uploaded_before_the_next_regular_look() {
    let mut cluster = build_cluster(1);
    let minio = Server::start_minio(cluster.root.path()).await;
    (cluster.config.store, cluster.executable) = (Some(minio.config.clone()), "/bin/true".into());
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let (app, store) = (session(&primary, "app").await, minio.store().await);
    let finish_segment = async || -> String {
        app.execute("SELECT pg_create_restore_point('a record')").await.unwrap();
        app.query("SELECT pg_walfile_name(pg_switch_wal() - 1)", &[]).await.unwrap()[0].get(0)
    };
    let recovers = async || {
        let check = check_backups(&primary.agent, BTreeSet::from(["the backup".to_owned()])).await;
        check.is_ok_and(|check| check.verdicts.into_values().eq([BackupVerdict::Recovers]))
    };
    back_up(&primary).await;
    finish_segment().await;
    let repair = async {
        while !recovers().await {
            sleep(Duration::from_millis(100)).await;
        }
        let key = own_location(&primary.agent).unwrap().wal_key(&finish_segment().await);
        while !recovers().await || store.head(&key).await.unwrap().is_none() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(TIMEOUT, repair).await.unwrap_or_else(|_| panic!("{:?}", primary.agent.board.status().archive));
    primary.terminate().await;
}
