//! The real server of this instance, as the steps use it: which files, options and programs each request takes.

use std::{
    ffi::OsStr,
    fs::File,
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use pgherd_backup::{
    replication::ConnectOptions,
    restore::{RestoreProgress, clone::clone_for_slot},
    wal::{CommitSearch, find_record_end},
};
use pgherd_core::{
    agent_api::{InitdbOptions, InstanceConfig},
    cluster::mark::NewCommits,
    postgres::{
        conf::SUBSCRIPTION_WORKERS, content::PAGE_BYTES, lsn::Lsn, segment::Segment, timeline::TimelineHistory,
        version::VersionLayout,
    },
};
use tokio::sync::{OnceCell, watch};
use tokio_util::sync::CancellationToken;

use super::{
    activity::Activity,
    binaries::{Binaries, ProgramError},
    config::{
        Role, apply_config, apply_signal_file, apply_start_config, forget_altered_settings, observe_altered_settings,
        observe_major,
    },
    conninfo::render_upstream_conninfo,
    control::{ControlData, observe_control},
    error::PostgresError,
    initdb::initdb,
    interface::{LocalSession, Postgres, UpstreamSession},
    lockout::{LockoutWatch, session::FallbackSession, wal::WalReader},
    log::LogWatch,
    own_access::repair_alone,
    own_database::is_missing,
    priority,
    process::{Process, ProcessState, StopMode},
    reserved::reserve_connection,
    reset::finish_reset,
    source_server::RECEIVER_TIMEOUT,
    sql::SqlError,
    stray,
    upstream::{Upstream, UpstreamError},
    upstream_session::TlsUpstream,
};
use crate::{
    base::{
        causes::describe_chain,
        file_work,
        layout::{Layout, slot_name},
    },
    volume::{folders::is_empty, wal::place_wal, wal_dir},
};

/// Nobody waits for a copy's first byte.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub struct LocalPostgres {
    layout: Layout,
    pod: String,
    config: watch::Receiver<Arc<InstanceConfig>>,
    process: Process,
    /// Each start of the server gets a new one.
    lockout: watch::Sender<Arc<LockoutWatch>>,
    /// The major version of the programs.
    version: OnceCell<Option<u32>>,
    /// Each start of the server gets a new one too.
    commits: Mutex<CommitSearch>,
}

impl LocalPostgres {
    #[must_use]
    pub fn new(layout: Layout, pod: &str, config: watch::Receiver<Arc<InstanceConfig>>) -> Self {
        let process = Process::new(layout.clone());
        process.log().config.get_or_init(|| config.clone());
        let lockout = watch::Sender::new(LockoutWatch::new(&layout, process.log()));
        Self {
            process,
            lockout,
            version: OnceCell::new(),
            commits: Mutex::default(),
            layout,
            pod: pod.to_owned(),
            config,
        }
    }

    fn config(&self) -> Arc<InstanceConfig> {
        Arc::clone(&self.config.borrow())
    }

    /// Bytes of the WAL on `history`, which must all lie in one segment.
    fn read_along(&self, history: &TimelineHistory, segment_bytes: u64, at: Lsn, length: u64) -> Option<Vec<u8>> {
        let segment = Segment::on(history, at, segment_bytes);
        self.read_wal(&segment.to_string(), at.bytes_since(segment.begin()), length)
    }

    /// Call this before the server can read a configuration with these synchronous standbys.
    fn note_standby_names(&self, names: &str) {
        self.lockout.borrow().commit_wait.note_names(names);
    }

    async fn launch(&self, role: &Role, config: &InstanceConfig) -> Result<(), PostgresError> {
        self.place_wal().await?;
        let binaries = Binaries::observe()?;
        let options = self.choose_options(&binaries, role, config).await?;
        *self.commits.lock().unwrap_or_else(PoisonError::into_inner) = CommitSearch::default();
        self.lockout.send_replace(LockoutWatch::new(&self.layout, self.process.log()));
        self.note_standby_names(&role.standby_names());
        Ok(self.process.start(&binaries, &options).await?)
    }

    async fn place_wal(&self) -> Result<(), PostgresError> {
        let layout = self.layout.clone();
        let placed = file_work::run(move || place_wal(&layout)).await.map_err(|error| PostgresError::Files {
            action: "bring the WAL to",
            path: self.layout.place_of_wal().to_owned(),
            source: std::io::Error::other(error),
        })?;
        Ok(placed?)
    }

    /// The major version of the image's programs.
    async fn observe_version(&self) -> Result<Option<u32>, ProgramError> {
        self.version.get_or_try_init(Binaries::observe_image_major).await.copied()
    }

    /// What the command line has to say besides postgresql.conf, for this start alone.
    async fn choose_options(
        &self,
        binaries: &Binaries,
        role: &Role,
        config: &InstanceConfig,
    ) -> Result<Vec<String>, PostgresError> {
        let pgdata = &self.layout.pgdata;
        let control = observe_control(binaries, pgdata).await?;
        let (minimums, major) = (&control.minimums, observe_major(pgdata));
        let is_prepared = || !control.shut_down || !matches!(is_empty(&pgdata.join("pg_twophase")), Ok(true));
        let mut settings = match role {
            // Transactions that are prepared, or may be in WAL that is yet to be replayed, need as many places as they were prepared with.
            Role::Primary { .. } if is_prepared() => minimums.prepared_above_configured(&config.parameters, major),
            Role::Primary { .. } => Vec::new(),
            Role::Masking => return Ok(list_masking_options(major)),
            // A parameter that was lowered holds for standbys only once the primary runs with it.
            Role::Standby { .. } | Role::Recovery { .. } | Role::Following { .. } => {
                minimums.above_configured(&config.parameters, major)
            }
        };
        let mut more = Vec::new();
        if matches!(role, Role::Recovery { .. }) {
            // Nobody gets in from outside, and no parameter of the source's primary stops the replay.
            more = ["listen_addresses=", "hot_standby=off"].map(str::to_owned).to_vec();
        } else {
            settings.extend(reserve_connection(pgdata, &config.parameters));
        }
        if matches!(role, Role::Following { .. }) {
            // After a promotion the source's subscriptions must not run, and an archiver that fails would delay the stop by seconds.
            more = vec![format!("{SUBSCRIPTION_WORKERS}=0"), "archive_mode=off".to_owned()];
            if config.source_server().is_some() {
                // Whatever the spec says, no query and no slot of the receiver may keep the source from cleaning up.
                more.extend(["hot_standby_feedback=off", "wal_receiver_create_temp_slot=off"].map(str::to_owned));
                more.push(format!("wal_receiver_timeout={RECEIVER_TIMEOUT}"));
            }
        }
        if !role.listens() {
            more.push("listen_addresses=".to_owned());
        }
        let mut options: Vec<String> = settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
        options.append(&mut more);
        Ok(options)
    }
}

/// The WAL of masking is deleted afterwards, so the server writes as little of it as it can. No subscription and no autovacuum may touch
/// the data meanwhile.
fn list_masking_options(major: u32) -> Vec<String> {
    let mut options = vec![
        "listen_addresses=",
        "archive_mode=off",
        "wal_level=minimal",
        "max_wal_senders=0",
        "max_logical_replication_workers=0",
        "autovacuum=off",
    ];
    match major {
        // A higher value would make VACUUM FULL keep the old rows.
        ..=15 => options.push("vacuum_defer_cleanup_age=0"),
        16 => {}
        17.. => options.push("summarize_wal=off"),
    }
    options.into_iter().map(str::to_owned).collect()
}

#[async_trait]
impl Postgres for LocalPostgres {
    async fn validate_programs(&self) -> Result<(), PostgresError> {
        let layout = self.observe_version().await?.map(VersionLayout::of);
        Ok(layout.transpose().map(drop).map_err(ProgramError::UnknownVersion)?)
    }

    async fn reads_data(&self) -> Result<bool, PostgresError> {
        let version = self.observe_version().await?;
        let of_data = std::fs::read_to_string(self.layout.pgdata.join("PG_VERSION")).ok();
        let of_data = of_data.and_then(|text| text.trim().parse::<u32>().ok());
        Ok(version.is_none() || of_data.is_none() || version == of_data)
    }

    fn generation(&self) -> u64 {
        self.process.generation()
    }

    fn log(&self) -> &LogWatch {
        self.process.log()
    }

    async fn state(&self) -> ProcessState {
        self.process.state().await
    }

    async fn restart_pause(&self) -> Option<Duration> {
        self.process.restart_pause().await
    }

    async fn keeps_dying(&self) -> bool {
        self.process.keeps_dying().await
    }

    async fn acknowledge_death(&self) {
        self.process.acknowledge_death().await;
    }

    async fn start(&self, role: &Role) -> Result<(), PostgresError> {
        let config = self.config();
        apply_start_config(&self.layout, &config, role, &self.pod)?;
        if config.instances == 1 && matches!(role, Role::Standby { upstream: None, .. }) {
            finish_reset(&self.layout.pgdata).await?;
        }
        self.launch(role, &config).await
    }

    async fn resume_recovery(&self, role: &Role) -> Result<(), PostgresError> {
        self.launch(role, &self.config()).await
    }

    async fn stop(&self, mode: StopMode, time_limit: Duration) {
        self.process.stop(mode, time_limit).await;
    }

    fn is_stopping(&self) -> bool {
        self.process.is_stopping()
    }

    fn activity(&self) -> Activity {
        self.process.activity()
    }

    fn kill(&self) {
        stray::kill_all(&self.layout.pgdata);
    }

    async fn slow_down_busy_clients(&self) {
        let pgdata = self.layout.pgdata.clone();
        if let Err(error) = file_work::run(move || priority::lower_busy_clients(&pgdata)).await {
            tracing::warn!(error = %error, "failed to lower the priority of busy sessions");
        }
    }

    async fn configure(&self, role: &Role) -> Result<bool, PostgresError> {
        self.note_standby_names(&role.standby_names());
        let changed = apply_config(&self.layout, &self.config(), role, &self.pod)?;
        if changed {
            self.process.reload().await;
        }
        Ok(changed)
    }

    async fn change_role(&self, role: &Role) -> Result<(), PostgresError> {
        self.note_standby_names(&role.standby_names());
        if observe_altered_settings(&self.layout).iter().any(|name| name == "synchronous_standby_names") {
            // ALTER SYSTEM may have emptied it.
            self.note_standby_names("");
        }
        forget_altered_settings(&self.layout)?;
        apply_config(&self.layout, &self.config(), role, &self.pod)?;
        if matches!(role, Role::Primary { .. }) {
            // Its next start is one as a primary.
            apply_signal_file(&self.layout.pgdata, None)?;
        }
        self.process.reload().await;
        Ok(())
    }

    async fn repair_access_alone(&self, role: &Role, refusal: &SqlError) -> Result<(), PostgresError> {
        let config = self.config();
        apply_start_config(&self.layout, &config, role, &self.pod)?;
        let options = self.choose_options(&Binaries::observe()?, role, &config).await?;
        Ok(repair_alone(&self.layout.pgdata, &options, is_missing(refusal)).await?)
    }

    async fn reload(&self) {
        self.process.reload().await;
    }

    async fn connect(&self, time_limit: Duration) -> Result<Box<dyn LocalSession>, SqlError> {
        let (generation, lockout) = (self.generation(), Arc::clone(&self.lockout.borrow()));
        Ok(Box::new(FallbackSession::open(lockout, generation, time_limit).await?))
    }

    async fn meet(&self, upstream: &Upstream) -> Result<Box<dyn UpstreamSession>, UpstreamError> {
        Ok(Box::new(TlsUpstream::connect(upstream, &self.layout.tls()).await?))
    }

    async fn control(&self) -> Result<ControlData, PostgresError> {
        Ok(observe_control(&Binaries::observe()?, &self.layout.pgdata).await?)
    }

    async fn observe_wal_end(&self) -> Result<(ControlData, Lsn), PostgresError> {
        let (control, end) = WalReader::default().observe_end(&self.layout.pgdata).await?;
        Ok((control, end.lsn))
    }

    fn read_wal(&self, segment: &str, offset: u64, length: u64) -> Option<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(length).ok()?];
        let file = File::open(self.layout.pgdata.join("pg_wal").join(segment)).ok()?;
        file.read_exact_at(&mut bytes, offset).ok()?;
        Some(bytes)
    }

    fn find_new_commits(&self, history: &TimelineHistory, range: &Range<Lsn>, segment_bytes: u64) -> NewCommits {
        let read = |at, length| self.read_along(history, segment_bytes, at, length);
        self.commits.lock().unwrap_or_else(PoisonError::into_inner).find_new_commits(
            history,
            range,
            segment_bytes,
            read,
        )
    }

    fn find_record_end(&self, history: &TimelineHistory, flushed: Lsn, segment_bytes: u64) -> Option<Lsn> {
        find_record_end(flushed, segment_bytes, |at| self.read_along(history, segment_bytes, at, PAGE_BYTES))
    }

    async fn initdb(&self, options: &InitdbOptions) -> Result<(), PostgresError> {
        initdb(&self.layout.pgdata, options).await
    }

    async fn copy(&self, from: &Upstream, progress: watch::Sender<RestoreProgress>) -> Result<u64, PostgresError> {
        let name = format!("pgherd_clone_{}", self.pod);
        let connect = ConnectOptions {
            connect_timeout: CONNECT_TIMEOUT,
            ..from.connect_options(&self.layout.tls(), &name, None)
        };
        let cancel = CancellationToken::new();
        let _cancelled_when_dropped = cancel.clone().drop_guard();
        let copied = clone_for_slot(connect, Some(&slot_name(&self.pod)), &self.layout.pgdata, progress, cancel).await;
        copied.map(|outcome| outcome.bytes).map_err(|error| PostgresError::Copy(describe_chain(&error)))
    }

    async fn rewind(&self, upstream: &Upstream, history: &TimelineHistory) -> Result<(), PostgresError> {
        let (layout, config) = (&self.layout, self.config());
        let role = Role::Standby {
            upstream: Some(upstream.clone()),
            receiver_name: String::new(),
            promotion: None,
            admits_clients: false,
            listens: true,
        };
        apply_config(layout, &config, &role, &self.pod)?;
        // pg_rewind starts the server in single-user mode when it was not shut down cleanly; that refuses a signal file.
        apply_signal_file(&layout.pgdata, None)?;
        super::process::reset_mode(&layout.pgdata);
        let conninfo = render_upstream_conninfo(upstream, &layout.tls(), "pgherd_rewind", Some("postgres"));
        let server = format!("--source-server={conninfo}");
        let target = format!("--target-pgdata={}", layout.pgdata.display());
        let mut args: Vec<&OsStr> = vec![OsStr::new(&target), OsStr::new(&server)];
        if config.store.is_some() {
            args.push(OsStr::new("--restore-target-wal"));
        }
        Binaries::observe()?.run("pg_rewind", &args, &[]).await?;
        cut_left_timelines(&layout.pgdata, history.clone()).await
    }
}

async fn cut_left_timelines(pgdata: &Path, history: TimelineHistory) -> Result<(), PostgresError> {
    let path: PathBuf = pgdata.join("pg_wal");
    let pg_wal = path.clone();
    let cut = file_work::run(move || wal_dir::cut_left_timelines(&pg_wal, &history)).await;
    let cut = cut.map_err(std::io::Error::other).and_then(|cut| cut);
    cut.map_err(|source| PostgresError::Files { action: "cut the WAL in", path, source })
}
