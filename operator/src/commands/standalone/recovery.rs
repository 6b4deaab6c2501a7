//! What makes PostgreSQL recover from the archive after a restore by hand: recovery.signal and settings. Writes no secret: the
//! location names folders only.

use std::{
    error::Error,
    fs::{self, File},
    io::Write,
    path::Path,
};

use async_trait::async_trait;
use pgherd_backup::{
    catalog::read_record,
    recovery_plan::{ProvenRecovery, RecoveryQuestion},
    restore::LastStep,
    store::ObjectStore,
};
use pgherd_core::{
    agent_api::{RecoveryTarget, WalJudge},
    backup::{cloud::Cloud, record::BackupLocation},
    postgres::{conf::render_recovery, quote::quote_conf_value, timeline::TimelineId},
};

use super::{RestoreArgs, planned_end::EndCheck};

/// Name of the file in the data directory that `pgherd fetch-wal` reads.
const LOCATION_FILE: &str = "pgherd-location.json";
/// Overrides what the source's postgresql.conf may say: the target of an earlier recovery, or the delay of a standby. It must come before
/// the real target, because PostgreSQL refuses even an empty target after another one.
const NO_INHERITED_SETTINGS: &str = "recovery_target = ''\nrecovery_target_lsn = ''\nrecovery_target_name = ''\n\
    recovery_target_time = ''\nrecovery_target_xid = ''\nrecovery_target_inclusive = 'on'\nrecovery_min_apply_delay = '0'\n";

/// What the planner is asked. A restore by hand has a place for tablespaces.
pub(super) fn ask(target: RecoveryTarget, args: &RestoreArgs) -> RecoveryQuestion {
    let question = RecoveryQuestion::new(target, jiff::Timestamp::now());
    let judge = WalJudge::of_option(args.let_postgres_try);
    let (timeline, accepted_losses) = (args.target_timeline.map(TimelineId), args.accept_loss.clone());
    RecoveryQuestion { timeline, judge, tablespaces: true, accepted_losses, ..question }
}

/// Makes the restored directory ready for its recovery, before it counts as complete.
pub(super) struct Preparation<'a> {
    pub(super) store: &'a ObjectStore,
    pub(super) plan: Option<&'a ProvenRecovery>,
    pub(super) parallelism: Option<u32>,
}

#[async_trait]
impl LastStep for Preparation<'_> {
    async fn take(&self, data: &Path) -> Result<(), Box<dyn Error + Send + Sync>> {
        if let Some(plan) = self.plan {
            plan.prepare(self.store, data).await?;
            EndCheck::write(data, plan, self.parallelism)?;
        }
        write_recovery(data, self.plan)
    }
}

/// Takes the source's own role away from the directory; with a target, has PostgreSQL recover to it and then promote.
fn write_recovery(data: &Path, plan: Option<&ProvenRecovery>) -> Result<(), Box<dyn Error + Send + Sync>> {
    // An interrupted attempt with a target may have left the second file.
    for signal in ["standby.signal", "recovery.signal"].map(|name| data.join(name)) {
        if signal.exists() {
            fs::remove_file(signal)?;
        }
    }
    let Some(plan) = plan else { return Ok(()) };
    let program = std::env::current_exe()?;
    let mut location = plan.location.clone();
    // PostgreSQL runs the command in the data directory.
    let absolute = |path: &str| fs::canonicalize(path).map(|path| path.display().to_string());
    if !location.cluster.store.credentials_dir.is_empty() {
        location.cluster.store.credentials_dir = absolute(&location.cluster.store.credentials_dir)?;
    }
    if let Some(Cloud::Azure { identity: Some(identity), .. }) = &mut location.cluster.store.cloud {
        // The kubelet renews a token by changing a link, so the path must keep that link.
        identity.token_file = std::path::absolute(&identity.token_file)?.display().to_string();
    }
    location.cluster.store.ca_file = location.cluster.store.ca_file.as_deref().map(absolute).transpose()?;
    if let Some(encryption) = &mut location.cluster.store.encryption {
        encryption.identity_file = encryption.identity_file.as_deref().map(absolute).transpose()?;
    }
    fs::write(data.join(LOCATION_FILE), serde_json::to_vec_pretty(&location)?)?;
    let path = data.join("postgresql.auto.conf");
    let before = if path.exists() { fs::read(&path)? } else { Vec::new() };
    let mut settings = File::create(path)?;
    // A source that was itself restored by hand still has the target of that recovery.
    for line in before.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.starts_with(b"recovery_target")) {
        settings.write_all(line)?;
    }
    settings.write_all(render_settings(&program.display().to_string(), plan).as_bytes())?;
    settings.sync_all()?;
    fs::write(data.join("recovery.signal"), "")?;
    Ok(())
}

/// PostgreSQL takes an absent segment for the end of the archive, and opens. That would silently give old data if retention has deleted the
/// WAL since the restore. Retention deletes the backup first, so its absence tells. PostgreSQL calls this from the data directory.
pub(super) async fn validate_not_pruned(store: &ObjectStore, location: &BackupLocation) -> Result<(), Box<dyn Error>> {
    let id = &location.backup_id;
    let is_recovering = !id.is_empty() && Path::new("recovery.signal").exists();
    if is_recovering && read_record(store, &location.cluster, id).await?.is_none() {
        let advice =
            format!("restore a newer backup, or empty backupId in {LOCATION_FILE} to accept the WAL that is left");
        return Err(
            format!("the backup {id} was deleted during this recovery, and perhaps its WAL too: {advice}").into()
        );
    }
    Ok(())
}

fn render_settings(program: &str, plan: &ProvenRecovery) -> String {
    let along = if plan.ends_with_backup {
        format!("--timeline {} --until {}", plan.timeline.0, plan.backup.stop_lsn)
    } else {
        format!("--timeline {}", plan.history.timeline.0)
    };
    let command = format!("\"{program}\" fetch-wal --location {LOCATION_FILE} {along} \"%f\" \"%p\"");
    let recovery = render_recovery(&plan.target, Some(plan.timeline));
    format!("{NO_INHERITED_SETTINGS}restore_command = {}\n{recovery}", quote_conf_value(&command))
}
