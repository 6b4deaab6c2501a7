//! The flags of `pgherd backup`.

use std::{error::Error, path::PathBuf, time::Duration};

use clap::Args;
use pgherd_backup::{
    create::{BackupOptions, IncrementalOptions},
    local::{DEFAULT_READERS, LocalOptions, find_socket},
    memory::observe_transfer_budget,
    replication::{
        ConnectOptions,
        tls::{PostgresTls, ServerCheck},
    },
};
use pgherd_core::backup::{
    chain::{DEFAULT_MAX_CHAIN, ParentChoice},
    compression::{LevelError, choose_level},
    windows::Beside,
};

use super::LocationArgs;

/// PostgreSQL's own.
const DEFAULT_PORT: u16 = 5432;

/// Flags of `pgherd backup`.
#[derive(Clone, Debug, Args)]
pub struct BackupArgs {
    /// JSON file of a Job that says what to back up and where to; goes with no other flag.
    #[arg(long, value_name = "FILE", exclusive = true)]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub location: LocationArgs,
    /// Host of the PostgreSQL instance; the folder of its unix socket when it begins with a slash. With --local that of the server
    /// which runs on the folder.
    #[arg(long, required_unless_present_any = ["config", "local"])]
    pub host: Option<String>,
    /// Its port; 5432, or with --local the port of the server which runs on the folder.
    #[arg(long)]
    pub port: Option<u16>,
    /// A role with REPLICATION; with --local a superuser, or a role that may run pg_backup_start and pg_backup_stop as well.
    #[arg(long, default_value = "postgres")]
    pub user: String,
    /// File with the role's password.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// PEM bundle that the instance's certificate is verified by; without it the connection is in the clear.
    #[arg(long, value_name = "FILE")]
    pub tls_ca: Option<PathBuf>,
    /// Client certificate.
    #[arg(long, value_name = "FILE", requires = "tls_key", requires = "tls_ca")]
    pub tls_cert: Option<PathBuf>,
    /// Key of the client certificate.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Level of zstd, -50 to 19 and not 0; 1 by default.
    #[arg(long, allow_hyphen_values = true, conflicts_with_all = ["min_level", "max_level"])]
    pub level: Option<i32>,
    /// This level of zstd, where it is above 1.
    #[arg(long, allow_hyphen_values = true)]
    pub min_level: Option<i32>,
    /// This level of zstd, where it is below 1.
    #[arg(long, allow_hyphen_values = true)]
    pub max_level: Option<i32>,
    /// Frames compressed at the same time.
    #[arg(long, default_value_t = 2)]
    pub workers: usize,
    /// Parts uploaded at the same time; by default 3 to 48, as many as the memory allows.
    #[arg(long)]
    pub concurrency: Option<usize>,
    /// Size of a part in MiB; at least 5.
    #[arg(long, default_value_t = 5)]
    pub part_mebibytes: usize,
    /// Parts of an object at most, 1 to 10000: what follows goes into the next object.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub object_parts: u64,
    /// Kilobytes of the data directory that the server sends, or that are read, at most in a second.
    #[arg(long)]
    pub max_rate: Option<u32>,
    /// Waits for a spread checkpoint instead of an immediate one.
    #[arg(long)]
    pub spread_checkpoint: bool,
    /// Reads the files of this data directory, on the machine where its server runs, instead of having the server send them. What
    /// is stored is the same.
    #[arg(long, value_name = "DIR", conflicts_with = "incremental_from")]
    pub local: Option<PathBuf>,
    /// Pieces of 1 MiB that are read at the same time. Each reader also compresses its piece, so it counts as a worker.
    #[arg(long, requires = "local", default_value_t = DEFAULT_READERS)]
    pub readers: usize,
    /// Only what changed since this backup, or since the newest one with "latest" (PostgreSQL 17 and later, with summarize_wal);
    /// where that is not possible it becomes a full backup, and the output says why.
    #[arg(long, value_name = "ID|latest")]
    pub incremental_from: Option<String>,
    /// A full backup once the chain has so many members.
    #[arg(long, requires = "incremental_from", default_value_t = DEFAULT_MAX_CHAIN)]
    pub max_chain: u32,
    /// A schedule's retention keeps all WAL after this backup for as long as the backup exists, and not only the backup's own.
    #[arg(long)]
    pub keep_all_wal: bool,
}

impl BackupArgs {
    /// What an incremental backup is to be made of; none for a full one.
    #[must_use]
    pub fn incremental(&self) -> Option<IncrementalOptions> {
        let parent = match self.incremental_from.as_deref()? {
            "latest" => ParentChoice::Newest,
            id => ParentChoice::Id(id.to_owned()),
        };
        Some(IncrementalOptions::new(parent, self.max_chain))
    }

    /// Which files are to be read; none where the server sends them.
    #[must_use]
    pub fn local_options(&self) -> Option<LocalOptions> {
        self.local.clone().map(|data| LocalOptions { data, readers: self.readers })
    }

    /// Fits the windows to the memory. `--concurrency` holds whatever the memory is.
    pub fn fit(&self, options: &mut BackupOptions) {
        let parallelism = self.concurrency.map(|parts| u32::try_from(parts).unwrap_or(u32::MAX));
        let beside = if self.local.is_some() { Beside::Server } else { Beside::Nobody };
        options.fit(observe_transfer_budget(parallelism), beside);
        options.concurrency = self.concurrency.unwrap_or(options.concurrency);
    }

    /// The level of compression.
    pub fn level(&self) -> Result<i32, LevelError> {
        choose_level(self.level.or(self.min_level), self.level.or(self.max_level))
    }

    /// How to connect.
    ///
    /// # Errors
    /// When a host other than a unix socket is to be reached with a password in the clear, or no server runs on the folder of --local.
    pub fn connect_options(&self) -> Result<ConnectOptions, Box<dyn Error>> {
        let (host, port) = match (&self.host, &self.local) {
            (None, Some(data)) => find_socket(data).map(|(host, port)| (host, self.port.unwrap_or(port)))?,
            (host, _) => (host.clone().unwrap_or_default(), self.port.unwrap_or(DEFAULT_PORT)),
        };
        let tls = self.tls_ca.clone().map(|ca_file| PostgresTls {
            ca_file,
            cert_file: self.tls_cert.clone(),
            key_file: self.tls_key.clone(),
            check: ServerCheck::Name,
        });
        if tls.is_none() && self.password_file.is_some() && !host.starts_with('/') {
            return Err("--password-file needs --tls-ca, or a unix socket as --host".into());
        }
        if tls.is_some() && host.starts_with('/') {
            eprintln!("pgherd: warning: --tls-ca, --tls-cert and --tls-key have no effect on a unix socket");
        }
        Ok(ConnectOptions {
            host: host.clone(),
            port,
            server_name: host,
            user: self.user.clone(),
            database: None,
            tls,
            password_file: self.password_file.clone(),
            application_name: "pgherd-backup".to_owned(),
            connect_timeout: Duration::from_secs(15),
            silence_timeout: None,
        })
    }
}
