//! A data directory's way to the next version: a new one is made beside it, takes over its files by links, and then its place.
//! [`crate::volume::upgrade`] says what an interruption leaves.

use std::{
    ffi::{OsStr, OsString},
    fs::{self, DirBuilder, File},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use pgherd_core::{
    cluster::register::{MemberId, Term},
    postgres::{amount::is_same_value, conf_file::merge_conf, session_settings::Login, version::VersionLayout},
};

use super::{
    UpgradeError,
    dry_run::{DryRunFailure, perform_dry_run},
    finish::{finish, observe_pending},
    install_user::validate_install_user,
    notes::{Note, read_warnings},
    old_programs,
    refusal::{describe_refusal, read_reports},
    replica_files,
    server::PrivateServer,
    size::Size,
};
use crate::{
    base::causes::describe_chain,
    postgres::{
        binaries::{Binaries, ProgramError},
        config::observe_major,
        control::{ControlError, find_field},
        slot_files::observe_logical_slots,
        sql::SUPERUSER,
    },
    volume::{
        inherited::{copy_inherited, read_text},
        local_state::LocalState,
        upgrade::Volume,
        upgrade_record::Record,
    },
};

/// pg_upgrade keeps the logical slots of this version and later ones, and drops others without a word.
const KEEPS_SLOTS: u32 = 17;

/// Where, and with what.
#[derive(Clone, Debug)]
pub struct Upgrade {
    pub volume: Volume,
    /// A folder for unix sockets and settings, with the former version's programs.
    pub folder: PathBuf,
    /// Programs of the next version.
    pub binaries: Binaries,
}

impl Upgrade {
    /// Has pg_upgrade look at the data of a server that runs, and makes a dry run of the upgrade. Nothing of it stays.
    ///
    /// # Errors
    /// What is in the way.
    pub async fn check(&self, spare_memory: Option<u64>) -> Result<(), UpgradeError> {
        self.validate_slots()?;
        self.validate_next_version().await?;
        validate_install_user(&self.volume.data).await?;
        let _lock = self.volume.lock(File::try_lock_shared)?;
        self.volume.settle()?;
        self.make_next().await?;
        let looked = self.check_with_next(spare_memory).await;
        self.volume.settle()?;
        looked
    }

    async fn check_with_next(&self, spare_memory: Option<u64>) -> Result<(), UpgradeError> {
        self.run_pg_upgrade(&["--check".into()], UpgradeError::Refused).await?;
        let skipped = match Note::Stopped.read(&self.folder) {
            Some(why) => Some(why),
            None => self.dry_run_with_note(spare_memory).await?,
        };
        let note = skipped.map(|why| format!("the upgrade had no dry run, because {why}"));
        self.write_note(Note::Skipped, &note.unwrap_or_default())
    }

    /// Returns why the dry run was skipped. One that has yielded, or whose container was killed, is not repeated in this pod.
    async fn dry_run_with_note(&self, spare_memory: Option<u64>) -> Result<Option<String>, UpgradeError> {
        self.write_note(Note::Stopped, "an earlier dry run was interrupted")?;
        let outcome = self.dry_run_until_sure(spare_memory).await;
        let stopped = if let Ok(Err(DryRunFailure::Yielded(shortage))) = &outcome { shortage.explain() } else { "" };
        self.write_note(Note::Stopped, stopped)?;
        match outcome? {
            Ok(()) => Ok(None),
            Err(DryRunFailure::Yielded(shortage)) => Ok(Some(shortage.explain().to_owned())),
            Err(DryRunFailure::Skipped(why)) => Ok(Some(why)),
            Err(DryRunFailure::Refused { why, .. }) => Err(UpgradeError::DryRun(why)),
        }
    }

    /// pg_upgrade dumps a server without clients, but the dry run can meet a schema that is being changed. Such an error does not
    /// come a second time.
    async fn dry_run_until_sure(&self, spare_memory: Option<u64>) -> Result<Result<(), DryRunFailure>, UpgradeError> {
        let (data, next) = (&self.volume.data, self.server(&self.volume.next));
        let first = match perform_dry_run(data, &next, spare_memory).await? {
            Err(DryRunFailure::Refused { error, .. }) => error,
            outcome => return Ok(outcome),
        };
        self.volume.settle()?;
        self.make_next().await?;
        Ok(match perform_dry_run(data, &next, spare_memory).await? {
            Err(DryRunFailure::Refused { error, .. }) if error != first => {
                Err(DryRunFailure::Skipped("the schemas kept changing meanwhile".to_owned()))
            }
            outcome => outcome,
        })
    }

    fn write_note(&self, note: Note, text: &str) -> Result<(), UpgradeError> {
        note.write(&self.folder, text).map_err(UpgradeError::file("write a note into", &self.folder))
    }

    /// Upgrades the data of a server that was stopped cleanly. Afterwards the data directory is `member`, was promoted in `term`, and keeps WAL in these `slots`.
    ///
    /// # Errors
    /// What is in the way. The data directory is then the old one, or the new one with work pending.
    pub async fn perform(&self, member: MemberId, term: Term, slots: &[String]) -> Result<(), UpgradeError> {
        self.validate_slots()?;
        let _lock = self.volume.lock(File::try_lock)?;
        self.volume.settle()?;
        let done = self.attempt(member, term, slots).await;
        self.volume.settle()?;
        done
    }

    async fn attempt(&self, member: MemberId, term: Term, slots: &[String]) -> Result<(), UpgradeError> {
        let Volume { data, next, .. } = &self.volume;
        // The old server is started below, and ends elsewhere then.
        let stopped_at = replica_files::read_end(data);
        self.make_next().await?;
        let upgraded_from = Some(find_field(&self.read_control()?, "Database system identifier")?.to_owned());
        let programs = Binaries::at(old_programs::bin(&self.folder));
        let old = PrivateServer { binaries: &programs, ..self.server(data) };
        // Without a command nothing is archived, but no WAL that the archive lacks is removed.
        let options = old.configure("archive_mode = on\n")?;
        // In pg_upgrade's mode: autovacuum must not change files that the replicas keep.
        old.start(&format!("-b {options}")).await?;
        let pending = observe_pending(&old, slots).await;
        let size = Size::observe(async |database| old.connect(database).await).await;
        old.stop().await?;
        let record = Record { pending: Some(pending?), warnings: read_warnings(&self.folder), ..Record::default() };
        let size = size?;
        let [old_locks, new_locks] = [data, next].map(|folder| size.render_lock_option(observe_major(folder)));
        let more = [format!("--old-options={options} {old_locks}").into(), format!("--new-options={new_locks}").into()];
        self.run_pg_upgrade(&more, UpgradeError::Failed).await?;
        copy_inherited(data, next).map_err(UpgradeError::file("copy settings to", next))?;
        if let Err(error) = stopped_at.and_then(|at| replica_files::keep(next, at)) {
            println!("replicas will need a whole copy: {error}");
        }
        // After the replicas' archive: they get this work as WAL.
        record.write(next)?;
        let local =
            LocalState { term, was_primary: true, promoted_term: term, upgraded_from, ..LocalState::new(member) };
        self.volume.commit(&local)?;
        let finished = finish(&self.server(next)).await;
        if let Err(error) = &finished {
            // A full volume has room again once the old directory is gone.
            self.volume.settle()?;
            Record { failure: Some(describe_chain(error)), ..record }.write(data)?;
        }
        finished
    }

    fn server<'a>(&'a self, data: &'a Path) -> PrivateServer<'a> {
        PrivateServer { data, folder: &self.folder, binaries: &self.binaries }
    }

    /// pgherd must know the next version, and that version must know the user's parameters.
    async fn validate_next_version(&self) -> Result<(), UpgradeError> {
        let Some(major) = self.binaries.observe_major().await? else { return Ok(()) };
        validate_settings(major, &read_text(&self.volume.data.join("postgresql.conf")))
    }

    fn validate_slots(&self) -> Result<(), UpgradeError> {
        let slots = observe_logical_slots(&self.volume.data);
        let slots = slots.map_err(UpgradeError::file("read the replication slots of", &self.volume.data))?;
        if slots.is_empty() || observe_major(&self.volume.data) >= KEEPS_SLOTS {
            return Ok(());
        }
        Err(UpgradeError::LogicalSlots(slots.join(", ")))
    }

    /// An empty data directory, as like the one there is as pg_upgrade demands. Encodings and locales it copies itself.
    async fn make_next(&self) -> Result<(), UpgradeError> {
        // First, since an agent looks at the lock only where it sees this folder.
        let next = &self.volume.next;
        DirBuilder::new().mode(0o700).create(next).map_err(UpgradeError::file("make", next))?;
        let control = self.read_control()?;
        let segment_bytes = find_field(&control, "Bytes per WAL segment")?;
        let segment_bytes: u64 = segment_bytes.parse().map_err(|_| ControlError::Field("Bytes per WAL segment"))?;
        let has_checksums = find_field(&control, "Data page checksum version")? != "0";
        let mut arguments = vec![option("pgdata", next), format!("--wal-segsize={}", segment_bytes >> 20).into()];
        let fixed = ["--username", SUPERUSER, "--auth=trust", "--encoding=UTF8", "--locale=C.UTF-8", "--no-sync"];
        arguments.extend(fixed.map(OsString::from));
        if has_checksums {
            arguments.push("--data-checksums".into());
        } else if self.run("initdb", &["--help".into()]).await?.contains("--no-data-checksums") {
            // They are the default since version 18.
            arguments.push("--no-data-checksums".into());
        }
        self.binaries.run_initdb(&arguments).await?;
        let path = next.join("postgresql.conf");
        let settings = self.server(&self.volume.data).render_settings();
        fs::write(&path, settings).map_err(UpgradeError::file("write", &path))
    }

    fn read_control(&self) -> Result<String, UpgradeError> {
        let program = old_programs::bin(&self.folder).join("pg_controldata");
        let output = std::process::Command::new(&program).arg(&self.volume.data).output();
        let output = output.map_err(UpgradeError::file("run", &program))?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    async fn run_pg_upgrade(&self, more: &[OsString], failure: fn(String) -> UpgradeError) -> Result<(), UpgradeError> {
        let program = self.binaries.program("pg_upgrade");
        let mut arguments = vec![
            "--link".into(),
            // It writes again after its own sync, so `Volume::commit` syncs instead.
            "--no-sync".into(),
            "--jobs=2".into(),
            format!("--username={SUPERUSER}").into(),
            option("old-bindir", &old_programs::bin(&self.folder)),
            option("new-bindir", program.parent().unwrap_or(Path::new("/"))),
            option("old-datadir", &self.volume.data),
            option("new-datadir", &self.volume.next),
            option("socketdir", &self.folder),
        ];
        arguments.extend(more.iter().cloned());
        let arguments: Vec<&OsStr> = arguments.iter().map(OsString::as_os_str).collect();
        let options = Login::Superuser { major: Some(observe_major(&self.volume.data)) }.render_options(&[]);
        // It writes scripts into the folder that it is started in.
        let output =
            self.binaries.output_in(&self.folder, "pg_upgrade", &arguments, &[("PGOPTIONS", &options)]).await?;
        if output.status.success() {
            return Ok(());
        }
        let printed = [output.stdout, output.stderr].concat();
        let mut reports = Vec::new();
        read_reports(&self.volume.next.join("pg_upgrade_output.d"), &mut reports);
        Err(failure(describe_refusal(&String::from_utf8_lossy(&printed), &reports)))
    }

    async fn run(&self, program: &str, arguments: &[OsString]) -> Result<String, UpgradeError> {
        let arguments: Vec<&OsStr> = arguments.iter().map(OsString::as_os_str).collect();
        Ok(self.binaries.run(program, &arguments, &[]).await?)
    }
}

fn option(name: &str, value: &Path) -> OsString {
    let mut option = OsString::from(format!("--{name}="));
    option.push(value);
    option
}

/// From this major version on, `standard_conforming_strings` is always on.
const ONLY_STANDARD_STRINGS: u32 = 19;

/// Whether this major version takes the settings in the text of a `postgresql.conf`.
fn validate_settings(major: u32, conf: &str) -> Result<(), UpgradeError> {
    let (layout, settings) = (VersionLayout::of(major).map_err(ProgramError::UnknownVersion)?, merge_conf(&[conf]));
    if let Some(&(name, advice)) = layout.removed_parameters.iter().find(|(name, _)| settings.contains_key(*name)) {
        return Err(UpgradeError::RemovedParameter { major, name, advice });
    }
    let uses_old_syntax =
        settings.get("standard_conforming_strings").is_some_and(|value| is_same_value(value, "off", None));
    if uses_old_syntax && major >= ONLY_STANDARD_STRINGS {
        return Err(UpgradeError::OldStringSyntax(major));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_postgresql_19_does_not_take_are_refused_before_the_upgrade() {
        for conf in ["standard_conforming_strings = off", "standard_conforming_strings = 'false'", "io_workers = 3"] {
            assert!(validate_settings(18, conf).is_ok(), "{conf}");
            let said = validate_settings(19, conf).unwrap_err().to_string();
            assert!(
                said.contains(conf.split(' ').next().unwrap()) && said.contains("spec.postgresql.parameters"),
                "{said}"
            );
        }
        assert!(validate_settings(19, "standard_conforming_strings = on").is_ok());
    }
}
