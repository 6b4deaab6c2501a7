//! The condition BackupHealthy and the last backup: from the primary's look at the store, and from the cluster's Backup objects.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    agent_api::{ArchiveScan, BackupVerdict, EarlierDatabase},
    message::render_command,
    stored_time::believe,
};
use pgherd_crds::{
    Backup, Reason,
    consent::Consent,
    reasons::Urgency,
    v1alpha1::{
        backup::BackupPhase,
        conditions::{ARCHIVING, BACKUP_HEALTHY, COMPLETED, READY},
        postgres_cluster::LastBackup,
    },
};

use super::{
    conditions::is_archiving_pending,
    input::StatusInput,
    late_backups::find_stalled,
    schedules::find_next_run,
    window::{find_place, find_reason, list_own, restorable_window},
};
use crate::{
    condition::{Draft, Status},
    postgres_cluster::validate::EmptyStart,
};

/// For so long WAL may fail to reach the store before that is no hiccup any more.
const HICCUP: SignedDuration = SignedDuration::from_mins(10);
/// A cluster may wait so long for its first scheduled backup before somebody should make one.
const FIRST_BACKUP_WITHIN: SignedDuration = SignedDuration::from_hours(25);
/// The value of [`Consent::EarlierDatabase`].
const DISMISS: &str = "dismiss";
/// Reasons that only a look at the store gives or ends.
const OF_A_LOOK: [Reason; 4] = [Reason::BackupGone, Reason::WalMissing, Reason::WalDamaged, Reason::EarlierDatabase];

/// When it was made, and its name. A copy of a Backup object was created after it was completed. A Backup that was made in the future
/// counts as the oldest, or else it would hide all later ones.
fn age(backup: &Backup, now: Timestamp) -> (Option<Timestamp>, Option<&String>) {
    let mut conditions = backup.status.iter().flat_map(|status| &status.conditions);
    let completed = conditions.find(|it| it.type_ == COMPLETED).and_then(|it| it.last_transition_time.parse().ok());
    let created = backup.metadata.creation_timestamp.as_ref().map(|time| time.0);
    (created.into_iter().chain(completed).min().and_then(|made| believe(made, now)), backup.metadata.name.as_ref())
}

/// The newest restorable backup; what was published stays where the Backup is gone and the store still has a backup.
pub(super) fn last_backup(input: &StatusInput<'_>) -> Option<LastBackup> {
    let restorable = list_own(input).filter_map(|(backup, status)| {
        let good = status.phase == Some(BackupPhase::Completed) && status.restorable == Some(true);
        let completed_at = status.completed_at.clone().filter(|_| good)?;
        Some((age(backup, input.now.wall), LastBackup { name: backup.metadata.name.clone()?, completed_at }))
    });
    let newest = restorable.max_by_key(|(age, _)| *age).map(|(_, last)| last);
    let stays = |known: &&LastBackup| {
        input.observed.backups.iter().all(|backup| backup.metadata.name.as_ref() != Some(&known.name))
            && find_look(input).is_none_or(|look| look.newest.is_some())
    };
    newest.or_else(|| input.cluster.status.last_backup.as_ref().filter(stays).cloned())
}

/// When the last backup was completed, for the alert on its age. If that time is in the future, the time at which its Backup was made
/// stands in. If no time can be believed, the backup counts as very old.
pub(super) fn find_completion(input: &StatusInput<'_>, last: &LastBackup) -> Option<Timestamp> {
    let now = input.now.wall;
    let backup = input.observed.backups.iter().find(|backup| backup.metadata.name.as_ref() == Some(&last.name));
    let completed = believe(last.completed_at.parse().ok()?, now).or_else(|| age(backup?, now).0);
    Some(completed.unwrap_or(Timestamp::UNIX_EPOCH))
}

/// Whether a backup recovers to the end of the archive, the newest one went well, and new WAL reaches the store.
pub(super) fn backup_healthy(input: &StatusInput<'_>) -> Draft {
    let draft = |status: Status, reason: Reason, message: String| Draft::new(BACKUP_HEALTHY, status, reason, message);
    if input.cluster.store.is_none() {
        return draft(
            Status::Unknown,
            Reason::NotConfigured,
            "no object store is configured: there are no backups".to_owned(),
        );
    }
    if let Some(why) = find_lasting_failure(input) {
        return draft(Status::False, Reason::NotArchiving, format!("new changes can't be restored: {why}"));
    }
    let look = find_look(input);
    let has_resumed = input.cluster.resume.is_some() && input.cluster.status.recovery.is_some();
    let is_dismissed =
        has_resumed || input.cluster.empty_start == EmptyStart::Requested || input.earlier_database == Some(DISMISS);
    let lasts = |reason: Reason| OF_A_LOOK.contains(&reason) && !(is_dismissed && reason == Reason::EarlierDatabase);
    let is_of_a_look = |reason: &str| Reason::parse(reason).is_some_and(lasts);
    if let Some(known) = input.published(BACKUP_HEALTHY).filter(|known| look.is_none() && is_of_a_look(&known.reason)) {
        return Draft::kept(known);
    }
    if let Some((reason, message)) = look.and_then(|look| find_loss(input, look)).or_else(|| find_bad_newest(input)) {
        return draft(Status::False, reason, message);
    }
    if let Some(folders) = input.holder_status().map(|status| &status.health.tablespaces).filter(|it| !it.is_empty()) {
        let message = format!(
            "the database has a tablespace in {}. New backups can only be restored by hand, and no replica can be built",
            folders.join(" and in ")
        );
        return draft(Status::False, Reason::TablespaceFound, message);
    }
    if let Some(message) = find_stalled(input) {
        return draft(Status::False, Reason::BackupStalled, message);
    }
    let has_window = restorable_window(input).is_some_and(|window| window.earliest_backup.is_some());
    if !is_dismissed && let Some(earlier) = look.and_then(|look| look.earlier.as_ref()) {
        return draft(has_window.into(), Reason::EarlierDatabase, describe_earlier(input, earlier));
    }
    if has_window {
        return draft(Status::True, Reason::Restorable, "status.backup shows what can be restored".to_owned());
    }
    if let Some(error) = input.holder_status().and_then(|status| status.archive.window_error.as_ref()) {
        return draft(Status::False, Reason::WindowUnknown, format!("what can be restored is not known: {error}"));
    }
    if is_archiving_pending(input) {
        return draft(
            Status::False,
            Reason::ArchivingPending,
            "backups begin when the instances have restarted".to_owned(),
        );
    }
    if look.is_none() && may_have_earlier_backups(input) {
        let message = "the backups in the object store are listed when the first primary serves".to_owned();
        return draft(Status::Unknown, Reason::Bootstrapping, message);
    }
    match find_coming_backup(input) {
        Some(coming) => draft(Status::False, Reason::FirstBackupPending, format!("{}; {coming}", explain_none(input))),
        None => draft(Status::False, Reason::NoBackup, explain_none(input)),
    }
}

/// A new cluster may have the backups of a lost one, and no Backup object tells of those.
fn may_have_earlier_backups(input: &StatusInput<'_>) -> bool {
    let has_database = input.cluster.status.system_id.is_some()
        || input.observed.register().is_some_and(|register| register.system_id.is_some());
    let was_unknown = input.published(BACKUP_HEALTHY).is_some_and(|known| known.reason == Reason::Bootstrapping);
    let asks_store = input.cluster.resume.is_some() || matches!(input.cluster.empty_start, EmptyStart::Guarded(_));
    asks_store && (!has_database || was_unknown)
}

fn describe_earlier(input: &StatusInput<'_>, EarlierDatabase { system_id, last_backup }: &EarlierDatabase) -> String {
    let own = input.observed.register().and_then(|register| register.system_id.as_deref());
    let end = own
        .and_then(EarlierDatabase::reported_until)
        .map_or("within a day".to_owned(), |end| format!("at about {end}"));
    let mut message = format!(
        "this database is new, and the object store holds backups of an earlier one of this name, the newest of {last_backup}. To get \
         that data back, create a cluster by spec.bootstrap.recovery with systemId \"{system_id}\". A cluster with \
         spec.backup.restoreOnCreate does that by itself. If you wanted an empty database, do nothing: this report ends {end}"
    );
    if let Some(value) = input.earlier_database {
        message.push_str(&format!(
            ". The annotation {} is {value:?}, but its only value is {DISMISS}",
            Consent::EarlierDatabase.key()
        ));
    }
    let command = Consent::EarlierDatabase.offer(DISMISS).render_command(&input.cluster.name, &input.cluster.namespace);
    format!("{message}. To end it now, annotate the cluster{}", render_command(command))
}

/// Why the first backup will be there without anybody's help.
fn find_coming_backup(input: &StatusInput<'_>) -> Option<String> {
    let is_running = |backup: &&Backup| {
        backup.status.as_ref().is_none_or(|status| {
            let has_ended = matches!(status.phase, Some(BackupPhase::Completed | BackupPhase::Failed));
            !has_ended && find_reason(status).is_none_or(|reason| reason.help().urgency != Urgency::NeedsYou)
        })
    };
    // The primary finds a completed backup with its next look at the object store.
    let just_completed = list_own(input).filter_map(|(backup, status)| {
        let at = status.completed_at.as_ref()?.parse::<Timestamp>().ok()?;
        (input.now.wall.duration_since(at).abs() < HICCUP).then_some(&**backup)
    });
    let backups = input.observed.backups.iter().map(|backup| &**backup).filter(is_running).chain(just_completed);
    if let Some(name) = backups.filter_map(|backup| backup.metadata.name.as_ref()).min() {
        return Some(format!("the Backup {name} is under way"));
    }
    let (at, schedule) =
        find_next_run(input).filter(|(at, _)| at.duration_since(input.now.wall) < FIRST_BACKUP_WITHIN)?;
    Some(format!("pgherd makes the first one as soon as it can, and the BackupSchedule {schedule} runs at {at}"))
}

/// The primary's last look, if that was at the present place.
fn find_look<'a>(input: &'a StatusInput<'_>) -> Option<&'a ArchiveScan> {
    let look = input.holder_status().filter(|status| status.is_primary)?.archive.look.as_ref()?;
    (look.place == find_place(input)?).then_some(look)
}

/// What the store has lost of the newest backup or of the WAL behind it.
fn find_loss(input: &StatusInput<'_>, look: &ArchiveScan) -> Option<(Reason, String)> {
    let (reason, what) = match &look.newest {
        Some(BackupVerdict::Gone(why)) => (Reason::BackupGone, format!("the newest backup is not restorable: {why}")),
        Some(BackupVerdict::WalMissing { broken: Some(why), .. }) => {
            let message = format!(
                "no backup recovers to the present, because {why}. Earlier times can still be restored. Make a full backup"
            );
            return Some((Reason::WalDamaged, message));
        }
        Some(BackupVerdict::WalMissing { files, .. }) => {
            (Reason::WalMissing, format!("no backup recovers to the present: the archive lacks {}", files.first()?))
        }
        None if had_backups(input) => (Reason::BackupGone, format!("the backups are gone from {}", look.place)),
        _ => return None,
    };
    Some((reason, format!("{what}; make a full backup, and check the bucket's lifecycle rules")))
}

/// An earlier look found one of the Backups in this place. That a Backup is complete is not enough: it may be newer than the look.
fn had_backups(input: &StatusInput<'_>) -> bool {
    let shown = input.cluster.status.backup.as_ref().and_then(|window| window.earliest_backup.as_ref());
    let was_gone = input.published(BACKUP_HEALTHY).is_some_and(|known| known.reason == Reason::BackupGone);
    list_own(input).filter_map(|(_, status)| status.id.as_ref()).any(|id| was_gone || Some(id) == shown)
}

/// What is wrong with the newest Backup that has ended.
fn find_bad_newest(input: &StatusInput<'_>) -> Option<(Reason, String)> {
    let ended = list_own(input).filter(|(_, status)| {
        matches!(status.phase, Some(BackupPhase::Completed | BackupPhase::Failed))
            && find_reason(status) != Some(Reason::Copied)
    });
    let (newest, status) = ended.max_by_key(|(backup, _)| age(backup, input.now.wall))?;
    let name = newest.metadata.name.as_deref().filter(|_| status.restorable != Some(true))?;
    if let Some(error) = &status.error {
        return Some((Reason::BackupFailed, format!("the newest backup, {name}, failed: {error}")));
    }
    // A Job completes its backup before the condition Ready says so.
    if let Some(why) = &status.by_hand_reason {
        return Some((Reason::NotRestorable, format!("the newest backup, {name}: restorable by hand only: {why}")));
    }
    let ready = status.conditions.iter().find(|condition| condition.type_ == READY);
    let why = ready.map_or("it is not restorable", |ready| &ready.message);
    let reason = find_reason(status).filter(|reason| *reason == Reason::BackupGone).unwrap_or(Reason::NotRestorable);
    Some((reason, format!("the newest backup, {name}: {why}")))
}

fn explain_none(input: &StatusInput<'_>) -> String {
    if list_own(input).any(|(_, status)| status.restorable == Some(true)) {
        return "a backup is complete, and has yet to be found in the object store with the WAL behind it".to_owned();
    }
    match input.observed.backups.iter().filter(|backup| backup.status.is_some()).count() - list_own(input).count() {
        0 => "there is no backup yet".to_owned(),
        others => format!(
            "there is no backup of the present data in this object store yet; {others} Backup(s) are in another store, or of data that a \
             restore or a new cluster has replaced"
        ),
    }
}

/// Why WAL does not reach the store, once that does not pass by itself.
fn find_lasting_failure(input: &StatusInput<'_>) -> Option<String> {
    let archive = &input.holder_status().filter(|status| status.is_primary)?.archive;
    let error = archive.last_error.as_ref()?;
    if archive.refused {
        return Some(format!("the archive refuses its WAL: {error}"));
    }
    let known = input.cluster.status.conditions.iter().find(|condition| condition.type_ == ARCHIVING)?;
    let since = known.last_transition_time.parse::<Timestamp>().ok().filter(|_| known.status == Status::False)?;
    let lasts = input.now.wall.duration_since(since) >= HICCUP;
    lasts.then(|| format!("no WAL has reached the object store since {}: {error}", known.last_transition_time))
}
