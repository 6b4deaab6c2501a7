//! Writes the files that make a server what it is to be: postgresql.conf, pg_hba.conf, pg_ident.conf and the signal
//! files, anew at every start and change of role. Nothing that a person or a restored backup left there survives.

mod started;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use pgherd_core::{
    agent_api::{InstanceConfig, RecoveryTarget, paths::CLIENT_CA},
    cluster::standby::stream::{VOTERS_SETTING, VoterSlots},
    cluster::{quorum::names_of_nobody, register::VoterSet},
    postgres::{
        conf::{ConfInput, StandbyConf, fit_summaries, render_conf},
        conf_file::merge_conf,
        fitting::fit_replay,
        hba::{render_closed_hba, render_hba, render_ident, render_ident_line},
        logical_slots::select_standby_slots,
        timeline::TimelineId,
        wal_size::parse_segment_bytes,
    },
};

use self::started::Started;
use super::{
    conninfo::render_receiver_conninfo,
    log::JSON_PREFIX,
    slot_files::observe_slots,
    stray::postmaster,
    upstream::Upstream,
    wal_limits::{observe_wal_room, with_wal_limits},
};
use crate::{
    base::layout::{Layout, slot_name},
    postgres::extensions,
    volume::{
        folders::list_names,
        inherited::{keep_inherited, read_text},
        last_wal,
        local_state::{sync_folder, write_durably},
        observe_room,
    },
};

/// What the server is to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// It takes writes, with these synchronous standbys.
    Primary {
        /// `synchronous_standby_names`.
        synchronous_standby_names: String,
        /// The same voters, as the follower of a standby cluster can check them.
        voters: VoterSlots,
        /// Clients are let in.
        admits_clients: bool,
    },
    /// It follows `upstream`, or waits when there is none.
    Standby {
        /// Whom it follows.
        upstream: Option<Upstream>,
        /// `application_name` of its receiver; empty where none is to run.
        receiver_name: String,
        /// The `synchronous_standby_names` that it is about to be promoted with. If there are none,
        /// commits would wait for nobody that exists, whoever promotes it.
        promotion: Option<String>,
        /// Clients are let in. They are not on a standby that is being promoted, or that was the primary a moment ago.
        admits_clients: bool,
        /// It has opened its TCP port. Only a start of the server can change that.
        listens: bool,
    },
    /// It recovers a restored backup to a target and promotes itself.
    Recovery {
        /// Where recovery stops.
        target: RecoveryTarget,
        /// There is an archive with more WAL than pg_wal holds.
        archived: bool,
        /// Whose history it follows; None for the newest one there is.
        timeline: Option<TimelineId>,
    },
    /// It replays the WAL of a standby cluster's source, and archives nothing.
    Following {
        /// Clients are let in to read. They are not while the agent promotes it.
        admits_clients: bool,
        /// `primary_conninfo` for a source that is a running server. Empty while it must not stream.
        conninfo: String,
    },
    /// It has recovered a copy, and the agent masks the data. Nobody else can connect, and nothing is archived.
    Masking,
}

impl Role {
    /// `synchronous_standby_names` in this role. If a client promotes a standby, no commit is ever acknowledged.
    pub(super) fn standby_names(&self) -> String {
        match self {
            Self::Primary { synchronous_standby_names: names, .. } | Self::Standby { promotion: Some(names), .. } => {
                names.clone()
            }
            Self::Standby { promotion: None, .. } | Self::Following { admits_clients: true, .. } => names_of_nobody(),
            Self::Following { admits_clients: false, .. } | Self::Recovery { .. } | Self::Masking => String::new(),
        }
    }

    fn voters(&self) -> VoterSlots {
        match self {
            Self::Primary { voters, .. } => voters.clone(),
            _ => VoterSlots::nobody(),
        }
    }

    /// A standby that refuses clients because it was the primary a moment ago.
    #[must_use]
    pub fn is_closed_standby(&self) -> bool {
        matches!(self, Self::Standby { admits_clients: false, promotion: None, .. }) || !self.listens()
    }

    /// False for a former primary that has kept its TCP port closed.
    #[must_use]
    pub fn listens(&self) -> bool {
        !matches!(self, Self::Standby { listens: false, .. })
    }
}

/// A file could not be read or written.
#[derive(Debug, thiserror::Error)]
#[error("failed to read or write {path}")]
pub struct ConfigError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

/// The commands that PostgreSQL calls for its WAL.
#[must_use]
pub fn archive_command(layout: &Layout) -> String {
    format!("{} archive-wal %p %f", layout.executable.display())
}

/// The command that PostgreSQL calls to fetch a file of the archive.
#[must_use]
pub fn restore_command(layout: &Layout) -> String {
    format!("{} restore-wal %f %p", layout.executable.display())
}

fn build_conf_input(
    layout: &Layout,
    config: &InstanceConfig,
    role: &Role,
    pod: &str,
) -> Result<ConfInput, ConfigError> {
    let segment_bytes = observe_segment_bytes(&layout.pgdata);
    let started = Started::read(layout);
    let tls = |name: &str| layout.tls().join(name).display().to_string();
    let archiving = config.store.is_some();
    let restore = |wanted: bool| if wanted { restore_command(layout) } else { String::new() };
    let standby = match role {
        Role::Primary { .. } | Role::Masking => None,
        Role::Standby { upstream: None, promotion, .. } => {
            Some(StandbyConf { is_about_to_end: promotion.is_some(), ..StandbyConf::default() })
        }
        Role::Standby { upstream: Some(upstream), receiver_name, .. } => Some(StandbyConf {
            primary_conninfo: render_receiver_conninfo(upstream, &layout.tls(), receiver_name, started.copies_slots),
            copies_slots: started.copies_slots,
            primary_slot_name: slot_name(pod),
            restore_command: restore(archiving),
            ..StandbyConf::default()
        }),
        Role::Following { conninfo, .. } => Some(StandbyConf {
            primary_conninfo: conninfo.clone(),
            restore_command: restore(config.source_server().is_none()),
            is_about_to_end: true,
            ..StandbyConf::default()
        }),
        Role::Recovery { target, archived, timeline } => {
            Some(StandbyConf {
                // PostgreSQL insists on a command; this one says that there is no such file.
                restore_command: if *archived { restore(true) } else { "/bin/false".to_owned() },
                recovery_target: Some(target.clone()),
                recovery_timeline: *timeline,
                is_about_to_end: true,
                ..StandbyConf::default()
            })
        }
    };
    let mut fitted = started.fit(config, segment_bytes);
    if let (Role::Recovery { archived: true, .. }, Some(room)) = (role, observe_room(layout.place_of_wal())) {
        fitted.extend(fit_replay(started.size, room, segment_bytes, &config.parameters));
    }
    fitted.extend(config.logs_json.then(|| ("log_line_prefix".to_owned(), JSON_PREFIX.to_owned())));
    fitted.extend(config.outside_replica.as_ref().map(|_| (VOTERS_SETTING.to_owned(), role.voters().render())));
    let major = observe_major(&layout.pgdata);
    fitted.extend(fit_summaries(config.wants_summaries, major));
    Ok(ConfInput {
        cluster: config.cluster.clone(),
        socket_dir: layout.socket_dir.display().to_string(),
        ssl_cert_file: tls("tls.crt"),
        ssl_key_file: tls("tls.key"),
        ssl_ca_file: tls(if config.has_client_ca { CLIENT_CA } else { "ca.crt" }),
        hba_file: layout.pgdata.join("pg_hba.conf").display().to_string(),
        ident_file: layout.pgdata.join("pg_ident.conf").display().to_string(),
        archive_command: match role {
            // It would be the archive of a cluster that it is about to leave. What it writes after its promotion stays
            // marked as ready and is archived once the new cluster runs.
            Role::Recovery { .. } if archiving => "/bin/false".to_owned(),
            _ if archiving => archive_command(layout),
            _ => String::new(),
        },
        synchronous_standby_names: role.standby_names(),
        // An agent that is killed can leave the folder empty. An unreadable folder may still hold retained segments.
        keeps_files: [list_names(&layout.kept_wal()), last_wal::list_all_segments(layout)]
            .iter()
            .any(|names| !names.as_ref().is_ok_and(Vec::is_empty)),
        parameters: with_wal_limits(config.parameters.clone(), observe_wal_room(layout), segment_bytes),
        segment_bytes,
        fitted,
        inherited: keep_inherited(&layout.pgdata).map_err(|(path, source)| ConfigError { path, source })?,
        slots: observe_slots(&layout.pgdata)
            .map_err(|source| ConfigError { path: layout.pgdata.join("pg_replslot"), source })?,
        extension_paths: merge_conf(&[&extensions::read_settings(&layout.extensions)]),
        major,
        standby_slots: match role {
            Role::Primary { .. } if started.copies_slots => started.standby_slots,
            _ => Vec::new(),
        },
        standby,
    })
}

/// Fixed when the data directory was made, by whomever. None where there is no control file to read.
pub(crate) fn observe_segment_bytes(pgdata: &Path) -> Option<u64> {
    parse_segment_bytes(&fs::read(pgdata.join("global/pg_control")).ok()?)
}

/// The major version that the data is of, which the server is then of as well; 0 where there is none yet.
pub(crate) fn observe_major(pgdata: &Path) -> u32 {
    read_text(&pgdata.join("PG_VERSION")).trim().parse().unwrap_or_default()
}

/// Writes the files that a running server reads again at a reload; true when one changed.
pub fn apply_config(layout: &Layout, config: &InstanceConfig, role: &Role, pod: &str) -> Result<bool, ConfigError> {
    let conf = render_conf(&build_conf_input(layout, config, role, pod)?);
    let mut changed = write_if_changed(&layout.pgdata.join("postgresql.conf"), &conf)?;
    let hba = match admits_clients(role) && !config.awaits_masking {
        true => render_hba(&config.hba, observe_major(&layout.pgdata), config.admitted()),
        false => render_closed_hba(config.admitted()),
    };
    changed |= write_if_changed(&layout.pgdata.join("pg_hba.conf"), &hba)?;
    changed |= write_if_changed(
        &layout.pgdata.join("pg_ident.conf"),
        &render_ident(&observe_os_user(&layout.passwd), observe_major(&layout.pgdata)),
    )?;
    Ok(changed)
}

/// Lets the agent log in as `role` until the next [`apply_config`]. True if the server has to reload for that.
pub fn admit_local_role(layout: &Layout, role: &str) -> Result<bool, ConfigError> {
    let (os_user, major) = (observe_os_user(&layout.passwd), observe_major(&layout.pgdata));
    let Some(line) = render_ident_line(&os_user, major, role) else { return Ok(false) };
    write_if_changed(&layout.pgdata.join("pg_ident.conf"), &(render_ident(&os_user, major) + &line))?;
    Ok(true)
}

fn admits_clients(role: &Role) -> bool {
    match role {
        Role::Primary { admits_clients, .. }
        | Role::Standby { admits_clients, .. }
        | Role::Following { admits_clients, .. } => *admits_clients,
        Role::Recovery { .. } | Role::Masking => true,
    }
}

/// Has subscribers of failover slots wait for those of the `voters`' slots that are in use, from the next [`apply_config`] of a primary on: what
/// a subscriber has, whoever is promoted must have as well. `slots` are those that are there, with whether they are in use.
pub fn note_standby_slots(layout: &Layout, voters: &VoterSet, slots: &[(String, bool)]) -> Result<(), ConfigError> {
    let started = Started::read(layout);
    if !started.copies_slots {
        return Ok(());
    }
    let names: Vec<String> = voters.voters.iter().map(|voter| slot_name(&voter.pod)).collect();
    let standby_slots = select_standby_slots(&names, slots);
    Started { standby_slots, ..started }.write(layout).map(|_| ())
}

/// Whether the running server takes part in the copying of failover slots.
#[must_use]
pub fn copies_slots(layout: &Layout) -> bool {
    Started::read(layout).copies_slots
}

/// Writes everything for a start in this role: also the signal file, and an empty postgresql.auto.conf, since whatever
/// ALTER SYSTEM left there would win over the register. A standby that was promoted runs already.
pub fn apply_start_config(layout: &Layout, config: &InstanceConfig, role: &Role, pod: &str) -> Result<(), ConfigError> {
    if postmaster(&layout.pgdata).is_none() {
        Started::observe(layout, config).write(layout)?;
    }
    apply_config(layout, config, role, pod)?;
    forget_altered_settings(layout)?;
    let wanted = match role {
        Role::Primary { .. } | Role::Masking => None,
        Role::Standby { .. } | Role::Following { .. } => Some("standby.signal"),
        Role::Recovery { .. } => Some("recovery.signal"),
    };
    apply_signal_file(&layout.pgdata, wanted)
}

/// Names of what ALTER SYSTEM has set.
#[must_use]
pub fn observe_altered_settings(layout: &Layout) -> Vec<String> {
    merge_conf(&[&read_text(&layout.pgdata.join("postgresql.auto.conf"))]).into_keys().collect()
}

/// Empties postgresql.auto.conf: what ALTER SYSTEM left there would win over the register. True when there was something.
pub fn forget_altered_settings(layout: &Layout) -> Result<bool, ConfigError> {
    let altered = observe_altered_settings(layout);
    if !altered.is_empty() {
        tracing::warn!(parameters = ?altered, "dropping what ALTER SYSTEM has set: set it in spec.postgresql.parameters");
    }
    write_if_changed(&layout.pgdata.join("postgresql.auto.conf"), "")
}

/// Leaves exactly this one of the signal files, or none.
pub fn apply_signal_file(pgdata: &Path, wanted: Option<&str>) -> Result<(), ConfigError> {
    for name in ["standby.signal", "recovery.signal"] {
        let path = pgdata.join(name);
        let done = path.try_exists().and_then(|is_there| match (wanted == Some(name), is_there) {
            (true, false) => fs::write(&path, ""),
            (false, true) => fs::remove_file(&path),
            _ => Ok(()),
        });
        done.map_err(|source| ConfigError { path, source })?;
    }
    sync_folder(pgdata).map_err(|source| ConfigError { path: pgdata.to_owned(), source })
}

fn write_if_changed(path: &Path, content: &str) -> Result<bool, ConfigError> {
    if fs::read(path).is_ok_and(|present| present == content.as_bytes()) {
        return Ok(false);
    }
    write_durably(path, content.as_bytes())
        .map(|()| true)
        .map_err(|source| ConfigError { path: path.to_owned(), source })
}

/// The name of the operating system user in the passwd file; `postgres` when it is not listed. Not by the C library: the
/// binary is static and must not load name service modules of the image.
#[must_use]
pub fn observe_os_user(passwd: &Path) -> String {
    let uid = nix::unistd::getuid().to_string();
    let text = fs::read_to_string(passwd).unwrap_or_default();
    let name = text.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid).then(|| name.to_owned())
    });
    name.unwrap_or_else(|| "postgres".to_owned())
}
