//! Copies the instance with the code that builds a new replica. pgherd has no command for this, because only its agent does it.

use std::{path::Path, time::Duration};

use pgherd_backup::{
    replication::{
        ConnectOptions,
        tls::{PostgresTls, ServerCheck},
    },
    restore::{RestoreProgress, clone::clone_from_instance},
};
use pgherd_e2e::Result;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::place::Host;

/// Fills the folder `target` over TLS.
pub(crate) async fn copy_instance(target: &Path) -> Result<()> {
    let connect = ConnectOptions {
        host: Host::Instance.name().to_owned(),
        port: 5432,
        server_name: Host::Instance.name().to_owned(),
        user: "postgres".to_owned(),
        database: None,
        tls: Some(PostgresTls {
            ca_file: "/work/tls/ca.crt".into(),
            cert_file: None,
            key_file: None,
            check: ServerCheck::Name,
        }),
        password_file: None,
        application_name: "bench".to_owned(),
        connect_timeout: Duration::from_secs(10),
        silence_timeout: None,
    };
    let (progress, _) = watch::channel(RestoreProgress::default());
    clone_from_instance(connect, target, progress, CancellationToken::new()).await?;
    Ok(())
}
