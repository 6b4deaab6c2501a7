//! The flags of `pgherd restore`.

use std::{
    collections::BTreeMap,
    error::Error,
    path::{Path, PathBuf},
};

use clap::Args;
use pgherd_agent::postgres::binaries::Binaries;
use pgherd_backup::restore::{TablespacePlaces, list_tablespaces};
use pgherd_core::{
    agent_api::RecoveryTarget,
    backup::{record::BackupRecord, windows::PARALLELISM},
};

use super::LocationArgs;

/// Flags of `pgherd restore`.
#[derive(Clone, Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "each one is a flag of the command")]
pub struct RestoreArgs {
    #[command(flatten)]
    pub location: LocationArgs,
    /// The data directory: absent, empty, or what an interrupted restore of the same backup has left.
    #[arg(long, value_name = "DIR")]
    pub target: PathBuf,
    /// PostgreSQL's pg_combinebackup of the backup's major version, which an incremental backup needs; looked for beside the
    /// installed server by default.
    #[arg(long, value_name = "FILE")]
    pub pg_combinebackup: Option<PathBuf>,
    /// The most requests to the object store at the same time. Memory may allow fewer.
    #[arg(long, value_name = "NUMBER", value_parser = parse_parallelism)]
    pub parallelism: Option<u32>,
    /// Puts tablespaces below pg_tblspc of the data directory.
    #[arg(long, conflicts_with = "tablespace")]
    pub tablespaces_in_place: bool,
    /// OID=DIR: puts a tablespace there. May be given again.
    #[arg(long, value_name = "OID=DIR")]
    pub tablespace: Vec<String>,
    /// Recover up to this time, such as 2026-11-22T02:00:00Z or '2026-11-22 02:00:00+00'.
    #[arg(long, group = "until")]
    pub target_time: Option<String>,
    /// Recover up to and including the first WAL record that begins at or after this position.
    #[arg(long, group = "until")]
    pub target_lsn: Option<String>,
    /// Recover up to this restore point.
    #[arg(long, group = "until")]
    pub target_name: Option<String>,
    /// Recover to the end of the archive.
    #[arg(long, group = "until")]
    pub target_latest: bool,
    /// End recovery as soon as the backup is consistent.
    #[arg(long, group = "until")]
    pub target_immediate: bool,
    /// Follow the history of this timeline. By default that is the timeline that was being written at --target-time, or else the newest.
    #[arg(long, value_name = "NUMBER", requires = "until", value_parser = parse_timeline)]
    pub target_timeline: Option<u32>,
    /// Restore even if pgherd finds a break in the WAL, or does not find the target there. PostgreSQL still opens only if it reaches
    /// the target.
    #[arg(long, requires = "until")]
    pub let_postgres_try: bool,
    /// Restore an incremental backup that is not trusted. The refusal prints the value.
    #[arg(long, value_name = "LOSS", value_delimiter = ',')]
    pub accept_loss: Vec<String>,
}

fn parse_parallelism(text: &str) -> Result<u32, String> {
    let number = text.parse().ok().filter(|number| PARALLELISM.contains(number));
    number.ok_or_else(|| format!("give a number from {} to {}", PARALLELISM.start(), PARALLELISM.end()))
}

/// The names of backups and WAL files have the timeline in hexadecimal, with leading zeros.
fn parse_timeline(text: &str) -> Result<u32, &'static str> {
    let number = text.parse().ok().filter(|_| !text.trim_start_matches('+').starts_with('0'));
    number.ok_or("give a decimal number from 1 on; 00000010 in the name of a file is timeline 16")
}

impl RestoreArgs {
    /// The program for a chain of backups of this major version, if there is one.
    #[must_use]
    pub fn find_combine(&self, major: u32) -> Option<PathBuf> {
        const NAME: &str = "pg_combinebackup";
        let packaged = [format!("/usr/lib/postgresql/{major}/bin"), format!("/usr/pgsql-{major}/bin")];
        let packaged = packaged.into_iter().map(|folder| Path::new(&folder).join(NAME)).find(|path| path.is_file());
        let beside_server = || Some(Binaries::observe().ok()?.program(NAME));
        self.pg_combinebackup.clone().or(packaged).or_else(beside_server)
    }

    /// Where tablespaces go.
    ///
    /// # Errors
    /// When a mapping is not OID=DIR.
    pub fn places(&self) -> Result<TablespacePlaces, Box<dyn Error>> {
        if self.tablespaces_in_place {
            return Ok(TablespacePlaces::InPlace);
        }
        let mut places = BTreeMap::new();
        for mapping in &self.tablespace {
            let (oid, place) = mapping
                .split_once('=')
                .filter(|(oid, _)| oid.parse::<u32>().is_ok())
                .ok_or_else(|| format!("\"{mapping}\" does not have the form OID=DIR"))?;
            if places.insert(oid.to_owned(), PathBuf::from(place)).is_some() {
                return Err(format!("--tablespace names the OID {oid} twice").into());
            }
        }
        Ok(if places.is_empty() { TablespacePlaces::Refuse } else { TablespacePlaces::At(places) })
    }

    /// Names on standard error each --tablespace that the backup has no use for.
    pub(crate) fn warn_of_tablespaces(&self, record: &BackupRecord) {
        let oids = self.tablespace.iter().filter_map(|mapping| Some(mapping.split_once('=')?.0));
        for oid in oids.filter(|oid| list_tablespaces(record).all(|archive| archive.name != *oid)) {
            eprintln!(
                "pgherd: warning: --tablespace {oid} has no effect: the backup {} has no such tablespace",
                record.id
            );
        }
    }

    /// Where recovery is to end; `None` leaves the directory as the backup has it.
    ///
    /// # Errors
    /// When a value cannot stand in a configuration file, or is no position.
    pub fn recovery_target(&self) -> Result<Option<RecoveryTarget>, Box<dyn Error>> {
        let target = match self {
            Self { target_time: Some(time), .. } => RecoveryTarget::Time(time.clone()),
            Self { target_lsn: Some(lsn), .. } => RecoveryTarget::Lsn(lsn.parse()?),
            Self { target_name: Some(name), .. } => RecoveryTarget::Name(name.clone()),
            Self { target_immediate: true, .. } => RecoveryTarget::Immediate,
            Self { target_latest: true, .. } => RecoveryTarget::Latest,
            _ => return Ok(None),
        };
        match &target {
            RecoveryTarget::Name(name) if name.contains(['\n', '\r', '\0']) => {
                Err("a target must not have line breaks".into())
            }
            _ => Ok(Some(target)),
        }
    }
}
