//! Tells [`pgherd_loader`] where this instance's server and programs are, and how full the instance is.

use std::{num::NonZero, path::PathBuf, sync::Arc};

use pgherd_backup::{
    memory::LimitedGroup,
    replication::{
        settings::observe_superuser,
        tls::{PostgresTls, ServerCheck, TlsError},
    },
};
use pgherd_core::postgres::session_settings::Login;
use pgherd_loader::database::{
    Site,
    pace::{Machine, Supply},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::binaries::{Binaries, ProgramError};
use crate::{base::layout::Layout, volume::observe_room};

#[derive(Debug, thiserror::Error)]
pub enum SiteError {
    #[error("PostgreSQL is not running in this pod")]
    NotRunning,
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// The folder of the loads, and of the records of the runs.
pub(crate) fn name_folder(layout: &Layout) -> PathBuf {
    layout.run.join("loads")
}

pub(crate) fn observe_site(layout: &Layout) -> Result<Site, SiteError> {
    let Login::Superuser { major: Some(major) } = observe_superuser(&layout.socket_dir, layout.postgres_port) else {
        return Err(SiteError::NotRunning);
    };
    let tls = PostgresTls { ca_file: PathBuf::new(), cert_file: None, key_file: None, check: ServerCheck::Binding };
    Ok(Site {
        folder: name_folder(layout),
        pg_dump: Binaries::observe()?.program("pg_dump"),
        socket: layout.socket_dir.clone(),
        port: layout.postgres_port,
        major,
        tls: Some(MakeRustlsConnect::new(Arc::unwrap_or_clone(tls.client_config()?))),
    })
}

/// What can't be measured at the moment is left out.
pub(crate) fn observe_machine(layout: &Layout, group: Option<&LimitedGroup>) -> Machine {
    let measure = |group: &LimitedGroup| {
        Some(Supply { total: group.limit, free: group.limit.saturating_sub(group.observe_used(0).ok()?) })
    };
    // `pg_wal` is a link if the WAL has a volume of its own.
    let rooms = [layout.pgdata.clone(), layout.pgdata.join("pg_wal")].map(|folder| observe_room(&folder));
    Machine {
        processors: std::thread::available_parallelism().map_or(1, NonZero::get),
        memory: group.and_then(measure),
        volumes: rooms.iter().flatten().map(|room| Supply { total: room.size, free: room.free }).collect(),
    }
}
