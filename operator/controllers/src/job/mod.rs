//! What all Jobs have in common, whatever they do: what they are made of, what keeps one from starting, and how its work
//! ended. The pod may hold more containers than it was made with: what counts is the one that does the work.

pub mod build;
pub mod create;
pub mod end;
pub mod finished;
pub mod last_run;
pub mod outdated;
pub mod start;
pub mod store_job;

use k8s_openapi::api::batch::v1::Job;
use serde::de::DeserializeOwned;

use self::build::Needs;
use crate::job_api::backup::config::{CONFIG_DIR, CONFIG_FILE};

/// What Jobs of one kind have in common. None has a deadline, because its work grows with the database. Each request to the store, and
/// each longer step, is given up when it stops advancing.
#[derive(Clone, Copy, Debug)]
pub struct JobKind {
    /// Value of the label `app.kubernetes.io/name` on the Job and its pod.
    pub app: &'static str,
    /// The subcommand that does the work, and the name of its container.
    pub command: &'static str,
    pub needs: Needs,
    /// Annotation of the pod with the configuration as JSON, which the pod sees as a file: so it can't differ from the Job, needs no object of
    /// its own, and names no secret.
    pub config: &'static str,
    pub config_dir: &'static str,
    pub config_file: &'static str,
}

/// Makes a backup. Its limit of memory permits the widest window, and also the parent's manifest of an incremental backup, which has 140
/// bytes for each of perhaps millions of files. What is not used costs nothing.
pub const BACKUP: JobKind = JobKind {
    app: pgherd_crds::names::BACKUP_APP,
    command: "backup",
    needs: Needs { cpu: "100m", max_cpu: "2", memory: "128Mi", max_memory: "1Gi" },
    config: "pgherd.dev/backup-config",
    config_dir: CONFIG_DIR,
    config_file: CONFIG_FILE,
};
/// Deletes the backups beyond a schedule's retention.
pub const RETENTION: JobKind = JobKind {
    app: "pgherd-retention",
    command: "prune",
    needs: Needs { cpu: "50m", max_cpu: "1", memory: "64Mi", max_memory: "256Mi" },
    config: "pgherd.dev/job-config",
    config_dir: "/etc/pgherd/job",
    config_file: "job.json",
};
/// Deletes the data of one backup.
pub const DELETION: JobKind = JobKind { app: "pgherd-deletion", ..RETENTION };
/// Restores a backup and looks whether it is good.
pub const VERIFICATION: JobKind = JobKind { app: "pgherd-verification", command: "verify", ..RETENTION };
/// Reads a backup and the WAL after it, and restores nothing. Like [`MIRROR`], it holds WAL files in memory whole.
pub const READ_BACK: JobKind = JobKind { needs: MIRROR.needs, ..VERIFICATION };
/// Restores a backup and dumps it.
pub const DUMP: JobKind = JobKind { app: "pgherd-dump", command: "dump", ..RETENTION };
/// Copies backups and WAL into the second store. It holds a WAL file in memory whole, and that can have 1 GiB.
pub const MIRROR: JobKind = JobKind {
    app: "pgherd-mirror",
    command: "mirror",
    needs: Needs { max_memory: "1536Mi", ..BACKUP.needs },
    ..RETENTION
};

const KINDS: [JobKind; 6] = [BACKUP, RETENTION, DELETION, VERIFICATION, DUMP, MIRROR];

/// What a Job of this kind was told.
pub fn parse_config<Config: DeserializeOwned>(kind: JobKind, job: &Job) -> Option<Config> {
    let annotations = job.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref()?;
    serde_json::from_str(annotations.get(kind.config)?).ok()
}
