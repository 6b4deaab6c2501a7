//! The streams of pgherd against a real PostgreSQL and real object stores: backup, restore, copy, WAL archive, errors.
//!
//! PostgreSQL's programs come from `PGHERD_PG_BIN` or the newest `/usr/lib/postgresql/*/bin`; MinIO and versitygw from
//! `PGHERD_MINIO` and `PGHERD_VERSITYGW`, `~/.cache/pgherd/bin-*/` or the PATH. Without them the tests fail.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

/// Makes a test of each named function for each brand, or after `@s3` for each brand that speaks S3. Only the tests on MinIO run by
/// default, and after `@slow` none does.
macro_rules! on_each_server {
    ($($test:ident),+ $(,)?) => {
        on_each_server!(@s3 $($test),+);
        on_each_server!(@clouds $($test),+);
    };
    (@slow $($test:ident),+) => {
        mod on_minio {
            $(on_each_server!(@test #[ignore = "slow"] Minio, $test);)+
        }
        on_each_server!(@other_s3 $($test),+);
        on_each_server!(@clouds $($test),+);
    };
    (@s3 $($test:ident),+) => {
        mod on_minio {
            $(on_each_server!(@test Minio, $test);)+
        }
        on_each_server!(@other_s3 $($test),+);
    };
    (@other_s3 $($test:ident),+) => {
        on_each_server!(@module on_versitygw, Versity, $($test),+);
        on_each_server!(@module on_garage, Garage, $($test),+);
        on_each_server!(@module on_seaweedfs, SeaweedFs, $($test),+);
    };
    (@clouds $($test:ident),+) => {
        on_each_server!(@module on_azurite, Azurite, $($test),+);
        on_each_server!(@module on_google, Google, $($test),+);
    };
    (@module $module:ident, $brand:ident, $($test:ident),+) => {
        mod $module {
            $(on_each_server!(@test #[ignore = "needs another store: make second-store"] $brand, $test);)+
        }
    };
    (@test $(#[$attribute:meta])? $brand:ident, $test:ident) => {
        #[tokio::test(flavor = "multi_thread")]
        $(#[$attribute])?
        async fn $test() {
            super::$test(crate::server::Brand::$brand).await;
        }
    };
}

mod arm64;
mod backups;
mod bounded;
mod busy;
mod by_hand;
mod clouds;
mod commands;
mod connections;
mod crashes;
mod damage;
mod early_ends;
mod encrypted_wal;
mod encryption;
mod failures;
mod fake_server;
mod faults;
mod headers;
mod hostile;
mod imports;
mod incremental;
mod interrupted;
mod killed;
mod limits;
mod local;
mod local_failures;
mod long_archive;
mod losses;
mod meanwhile;
mod measure;
mod memory;
mod mirror;
mod mutations;
mod noted_breaks;
mod objects;
mod process;
mod realistic;
mod recoveries;
mod recovery_plans;
mod released;
mod retention;
mod second_recoveries;
mod slots;
mod stores;
mod tablespaces;
mod virtual_hosted;
mod wal_archive;
mod wire;

use pgherd_test_kit::{postgres, proxy, server, wait_until};
