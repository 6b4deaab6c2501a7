//! postgresql.conf, rendered whole at every start: fixed settings, the user's parameters, and what the role needs.
//! Later lines win in PostgreSQL, so the fixed ones stand last. Writes no file.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{
    inherited::OWN_HEADER,
    parameters::{WAL_LEVEL, check_parameter},
    quote::quote_conf_value,
    version::VersionLayout,
    wal_size::fitting_sizes,
};
use crate::{agent_api::RecoveryTarget, postgres::timeline::TimelineId};

/// What a standby (or a recovering server) needs; none of it on a primary.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StandbyConf {
    /// `primary_conninfo`; empty follows nobody.
    pub primary_conninfo: String,
    /// `primary_slot_name`; empty for none.
    pub primary_slot_name: String,
    /// `restore_command`; empty for none.
    pub restore_command: String,
    /// Where recovery stops and promotes; None for a standby.
    pub recovery_target: Option<RecoveryTarget>,
    /// Whose history a recovery to a target follows; None for the newest one there is.
    pub recovery_timeline: Option<TimelineId>,
    /// The recovery is to a target, or is about to be ended by a promotion.
    pub is_about_to_end: bool,
    /// It keeps copies of the primary's failover slots ([`super::logical_slots`]); `primary_conninfo` then names a database.
    pub copies_slots: bool,
}

/// What one instance's postgresql.conf is rendered from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfInput {
    /// Becomes `cluster_name`: shown in process titles.
    pub cluster: String,
    /// Folder of the unix socket.
    pub socket_dir: String,
    /// `ssl_cert_file`.
    pub ssl_cert_file: String,
    /// `ssl_key_file`.
    pub ssl_key_file: String,
    /// `ssl_ca_file`.
    pub ssl_ca_file: String,
    /// `hba_file`.
    pub hba_file: String,
    /// `ident_file`.
    pub ident_file: String,
    /// `archive_command`. Empty when nothing is archived: then `/bin/true`, so that a store can be added without a
    /// restart.
    pub archive_command: String,
    /// `synchronous_standby_names` by [`crate::cluster::quorum::synchronous_standby_names`].
    pub synchronous_standby_names: String,
    /// Files of pg_wal have another name elsewhere: none may be written anew as another segment.
    pub keeps_files: bool,
    /// The user's parameters, validated.
    pub parameters: BTreeMap<String, String>,
    /// Bytes per WAL segment; None where that is not known.
    pub segment_bytes: Option<u64>,
    /// What fits the instance, by [`super::fitting::fit_defaults`].
    pub fitted: BTreeMap<String, String>,
    /// What the data was made with, by [`super::inherited::inherit`].
    pub inherited: BTreeMap<String, String>,
    /// The settings by which PostgreSQL finds the files of extension images.
    pub extension_paths: BTreeMap<String, String>,
    /// The major version of the data.
    pub major: u32,
    /// The replication slots that are there.
    pub slots: KeptSlots,
    /// The slots of standbys that must have a change before a subscriber gets it, by [`super::logical_slots::select_standby_slots`].
    pub standby_slots: Vec<String>,
    /// Set on a standby and while recovering.
    pub standby: Option<StandbyConf>,
}

/// The replication slots in a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeptSlots {
    /// How many.
    pub count: u32,
    /// One of them is logical.
    pub any_logical: bool,
}

/// A replica and its primary give each other up after so many seconds of silence. The failover's times rest on it. Subscriptions and
/// logical consumers have PostgreSQL's timeouts, or the user's.
pub const REPLICA_TIMEOUT_SECONDS: u64 = 5;

/// What every instance runs with, whatever the user says.
pub(super) const FIXED: &[(&str, &str)] = &[
    ("listen_addresses", "*"),
    ("port", "5432"),
    ("fsync", "on"),
    ("full_page_writes", "on"),
    ("wal_log_hints", "on"),
    ("synchronous_commit", "on"),
    ("data_sync_retry", "off"),
    // A crashed server comes back through its agent, behind the register; never by itself.
    ("restart_after_crash", "off"),
    ("hot_standby", "on"),
    ("archive_mode", "on"),
    ("recovery_target_timeline", "latest"),
    ("wal_receiver_status_interval", "1s"),
    ("wal_retrieve_retry_interval", "500ms"),
    ("ssl", "on"),
    ("ssl_min_protocol_version", "TLSv1.2"),
    ("password_encryption", "scram-sha-256"),
    // The agent reads the log for a few messages.
    ("lc_messages", "C"),
    ("log_destination", "stderr"),
    ("logging_collector", "off"),
];

/// What holds unless the user says otherwise.
const DEFAULTS: &[(&str, &str)] = &[
    ("wal_level", "replica"),
    ("max_wal_senders", "20"),
    ("max_replication_slots", "20"),
    ("log_line_prefix", "%m [%p] %q%u@%d/%a "),
    ("tcp_keepalives_idle", "10"),
    ("tcp_keepalives_interval", "5"),
    ("tcp_keepalives_count", "3"),
    // A start after a crash would otherwise open and flush each file, which takes a minute for 100,000 files.
    ("recovery_init_sync_method", "syncfs"),
];

/// A process that notes which blocks the WAL changes, for incremental backups (PostgreSQL 17 and later).
/// While it is on, the end of a recovery waits for the summaries up to there (`CleanupAfterArchiveRecovery` in `xlog.c`), which
/// was seen to take 12 to 25 s: a promotion goes without.
pub const SUMMARIZE_WAL: &str = "summarize_wal";

/// The default of a cluster whose schedule asks for incremental backups. An older PostgreSQL does not start with it.
#[must_use]
pub fn fit_summaries(wants_summaries: bool, major: u32) -> Option<(String, String)> {
    (wants_summaries && major >= 17).then(|| (SUMMARIZE_WAL.to_owned(), "on".to_owned()))
}

/// A copy holds its source's logical subscriptions. With none of these it runs none of them, even once it has left recovery: they would
/// take the source's replication slots at the publishers and move them on, and the source would never see what it missed.
pub const SUBSCRIPTION_WORKERS: &str = "max_logical_replication_workers";

/// Renders the whole file. A user's parameter that [`super::parameters::validate_parameters`] refuses is left out.
#[must_use]
pub fn render_conf(input: &ConfInput) -> String {
    let allowed = input.parameters.iter().filter(|(name, value)| check_parameter(name, value).is_ok());
    let user: BTreeMap<String, &str> =
        allowed.map(|(name, value)| (name.to_ascii_lowercase(), value.as_str())).collect();
    let mut text = format!("{OWN_HEADER}\n\n# Defaults\n");
    for (name, value) in DEFAULTS.iter().filter(|(name, _)| !user.contains_key(*name)) {
        set(&mut text, name, value);
    }
    // Without an archive, a segment that is ended early only takes room.
    if !input.archive_command.is_empty() && !user.contains_key("archive_timeout") {
        set(&mut text, "archive_timeout", "60s");
    }
    let sizes = input.segment_bytes.into_iter().flat_map(fitting_sizes);
    for (name, value) in sizes.filter(|(name, _)| !user.contains_key(*name)) {
        set(&mut text, name, &value);
    }
    text.push_str("\n# By the instance's memory and volume\n");
    for (name, value) in input.fitted.iter().filter(|(name, _)| !user.contains_key(*name)) {
        set(&mut text, name, value);
    }
    text.push_str("\n# As the data was made\n");
    for (name, value) in input.inherited.iter().filter(|(name, _)| !user.contains_key(*name)) {
        set(&mut text, name, value);
    }
    text.push_str("\n# spec.postgresql.parameters\n");
    for (name, value) in &user {
        set(&mut text, name, value);
    }
    text.push_str("\n# Fixed\n");
    for (name, value) in FIXED {
        set(&mut text, name, value);
    }
    for (name, value) in &input.extension_paths {
        set(&mut text, name, value);
    }
    let archive_command = if input.archive_command.is_empty() { "/bin/true" } else { &input.archive_command };
    for (name, value) in [
        ("cluster_name", input.cluster.as_str()),
        ("unix_socket_directories", &input.socket_dir),
        ("hba_file", &input.hba_file),
        ("ident_file", &input.ident_file),
        ("ssl_cert_file", &input.ssl_cert_file),
        ("ssl_key_file", &input.ssl_key_file),
        ("ssl_ca_file", &input.ssl_ca_file),
        ("archive_command", archive_command),
        ("synchronous_standby_names", &input.synchronous_standby_names),
    ] {
        set(&mut text, name, value);
    }
    if input.keeps_files {
        set(&mut text, "wal_recycle", "off");
    }
    render_for_slots(&mut text, input);
    text.push_str("\n# Role\n");
    if input.standby.is_some() {
        render_isolation(&mut text, &user);
        // No subscription runs on a standby, so this reaches only its WAL receiver.
        set(&mut text, "wal_receiver_timeout", &format!("{REPLICA_TIMEOUT_SECONDS}s"));
    }
    let standby = input.standby.clone().unwrap_or_default();
    if standby.is_about_to_end && (user.contains_key(SUMMARIZE_WAL) || input.fitted.contains_key(SUMMARIZE_WAL)) {
        set(&mut text, SUMMARIZE_WAL, "off");
    }
    render_standby(&mut text, &standby);
    // PostgreSQL 16 does not start with it.
    if !input.standby_slots.is_empty() {
        set(&mut text, "synchronized_standby_slots", &input.standby_slots.join(","));
    }
    text
}

/// PostgreSQL does not start with less than its slots need, whatever the user has lowered meanwhile.
fn render_for_slots(text: &mut String, input: &ConfInput) {
    if input.slots.any_logical && !VersionLayout::nearest(input.major).decodes_at_replica_level {
        set(text, WAL_LEVEL, "logical");
    }
    let slots = find_configured(&input.parameters, "max_replication_slots").and_then(|slots| slots.parse().ok());
    if slots.is_some_and(|slots: u32| slots < input.slots.count) {
        set(text, "max_replication_slots", &input.slots.count.to_string());
    }
}

/// No standby can serialize: each query on it would fail by this default (PostgreSQL, "Hot Standby", caveats). The next level can.
fn render_isolation(text: &mut String, user: &BTreeMap<String, &str>) {
    let name = "default_transaction_isolation";
    if user.get(name).is_some_and(|level| level.eq_ignore_ascii_case("serializable")) {
        set(text, name, "repeatable read");
    }
}

/// What [`render_conf`] sets a parameter to: the fixed value, the user's or the default; None where PostgreSQL's own holds.
pub(crate) fn find_configured<'a>(parameters: &'a BTreeMap<String, String>, name: &str) -> Option<&'a str> {
    let of = |table: &'static [(&str, &str)]| table.iter().find(|(known, _)| *known == name).map(|(_, value)| *value);
    let user = parameters.iter().find(|(given, _)| given.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str());
    of(FIXED).or(user).or_else(|| of(DEFAULTS))
}

/// The lines that depend on the role. Written on a primary too, empty: nothing of an earlier role may be left over.
fn render_standby(text: &mut String, standby: &StandbyConf) {
    set(text, "primary_conninfo", &standby.primary_conninfo);
    set(text, "primary_slot_name", &standby.primary_slot_name);
    set(text, "restore_command", &standby.restore_command);
    if standby.copies_slots {
        set(text, "sync_replication_slots", "on");
        // The primary must not remove rows of the catalogue that a copied slot still needs.
        set(text, "hot_standby_feedback", "on");
    }
    let Some(target) = &standby.recovery_target else {
        return;
    };
    text.push_str(&render_recovery(target, standby.recovery_timeline));
    set(text, SUBSCRIPTION_WORKERS, "0");
}

/// The settings of a recovery to a target, along the history of a timeline, after which the server promotes itself. Without a timeline it is
/// the newest one; for the end of the backup that of the backup, which may lie on a branch that was left.
#[must_use]
pub fn render_recovery(target: &RecoveryTarget, timeline: Option<TimelineId>) -> String {
    let mut text = String::new();
    set(&mut text, "recovery_target_action", "promote");
    let timeline = timeline.map(|timeline| timeline.0.to_string());
    if let Some(timeline) = timeline.or_else(|| (*target == RecoveryTarget::Immediate).then(|| "current".to_owned())) {
        set(&mut text, "recovery_target_timeline", &timeline);
    }
    match target {
        RecoveryTarget::Latest => {}
        RecoveryTarget::Immediate => set(&mut text, "recovery_target", "immediate"),
        RecoveryTarget::Time(time) => set(&mut text, "recovery_target_time", &render_target_time(time)),
        RecoveryTarget::Lsn(lsn) => set(&mut text, "recovery_target_lsn", &lsn.to_string()),
        RecoveryTarget::Name(name) => set(&mut text, "recovery_target_name", name),
    }
    text
}

/// A time for `recovery_target_time`, which takes an offset from UTC but neither the `Z` of RFC 3339 nor any other name of a
/// zone. What is no time stays as it is, for PostgreSQL to refuse.
fn render_target_time(time: &str) -> String {
    time.parse::<Timestamp>().map_or_else(|_| time.to_owned(), |time| time.to_string().replace('Z', "+00"))
}

pub(super) fn set(text: &mut String, name: &str, value: &str) {
    text.push_str(name);
    text.push_str(" = ");
    text.push_str(&quote_conf_value(value));
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn fixed_settings_stand_after_the_users_and_defaults_yield() {
        let given = parameters(&[("max_slot_wal_keep_size", "1GB"), ("work_mem", "16MB"), ("fsync", "off")]);
        let text = render_conf(&ConfInput { parameters: given, ..ConfInput::default() });
        assert!(text.contains("work_mem = '16MB'\n"));
        assert_eq!(text.matches("max_slot_wal_keep_size").count(), 1);
        assert!(text.contains("max_slot_wal_keep_size = '1GB'\n"));
        assert!(text.contains("fsync = 'on'\n") && !text.contains("fsync = 'off'"));
        assert!(text.contains("archive_command = '/bin/true'\n"));
        assert!(text.find("work_mem") < text.find("restart_after_crash"));
    }

    #[test]
    fn files_that_are_kept_are_not_recycled_whatever_the_user_says() {
        let given = parameters(&[("wal_recycle", "on")]);
        let render =
            |keeps_files| render_conf(&ConfInput { keeps_files, parameters: given.clone(), ..ConfInput::default() });
        let text = render(true);
        assert!(text.rfind("wal_recycle = 'off'") > text.rfind("wal_recycle = 'on'"), "the last one holds");
        assert!(!render(false).contains("wal_recycle = 'off'"));
    }

    #[test]
    fn a_promotion_waits_for_no_summaries() {
        let render = |is_about_to_end, given: &[(&str, &str)]| {
            let standby = Some(StandbyConf { is_about_to_end, ..StandbyConf::default() });
            render_conf(&ConfInput { standby, parameters: parameters(given), ..ConfInput::default() })
        };
        let on = [("summarize_wal", "on")];
        assert!(!render(false, &on).contains("summarize_wal = 'off'"));
        let text = render(true, &on);
        assert!(text.rfind("summarize_wal = 'off'") > text.rfind("summarize_wal = 'on'"), "the last one holds");
        assert!(!render(true, &[]).contains("summarize_wal"), "PostgreSQL 16 does not start with it");
    }

    #[test]
    fn a_schedule_turns_summaries_on_unless_the_user_the_version_or_a_promotion_forbids_it() {
        let last_value = |major, is_about_to_end, given: &[(&str, &str)]| {
            let standby = Some(StandbyConf { is_about_to_end, ..StandbyConf::default() });
            let fitted = fit_summaries(true, major).into_iter().collect();
            let text =
                render_conf(&ConfInput { standby, fitted, parameters: parameters(given), ..ConfInput::default() });
            text.lines().filter_map(|line| line.strip_prefix("summarize_wal = ")).next_back().map(str::to_owned)
        };
        assert_eq!(last_value(17, false, &[]).unwrap(), "'on'");
        assert_eq!(last_value(17, false, &[("summarize_wal", "off")]).unwrap(), "'off'");
        assert_eq!(last_value(17, true, &[]).unwrap(), "'off'");
        assert_eq!(last_value(16, true, &[]), None);
    }

    #[test]
    fn long_queries_on_a_replica_are_the_users_to_allow() {
        let given = parameters(&[("hot_standby_feedback", "on"), ("max_standby_streaming_delay", "1h")]);
        let standby = Some(StandbyConf::default());
        let text = render_conf(&ConfInput { standby, parameters: given, ..ConfInput::default() });
        for line in ["hot_standby_feedback = 'on'\n", "max_standby_streaming_delay = '1h'\n"] {
            let (name, _) = line.split_once(' ').unwrap();
            assert!(text.contains(line) && text.matches(name).count() == 1, "{text}");
        }
    }

    #[test]
    fn a_value_cannot_smuggle_in_another_line() {
        let given = parameters(&[("application_name", "x'\nfsync = off\n#")]);
        let text = render_conf(&ConfInput { parameters: given, ..ConfInput::default() });
        assert!(text.contains("application_name = 'x''\\nfsync = off\\n#'\n"), "{text}");
        assert!(text.lines().all(|line| line != "fsync = off"));
    }

    #[test]
    fn the_log_is_read_in_one_language() {
        assert!(render_conf(&ConfInput::default()).contains("lc_messages = 'C'\n"));
    }

    #[test]
    fn what_the_data_was_made_with_holds_unless_the_user_says_otherwise() {
        let inherited = parameters(&[("default_text_search_config", "pg_catalog.english"), ("timezone", "UTC")]);
        let given = parameters(&[("TimeZone", "Europe/Berlin")]);
        let text = render_conf(&ConfInput { inherited, parameters: given, ..ConfInput::default() });
        assert!(text.contains("default_text_search_config = 'pg_catalog.english'\n"));
        assert!(text.contains("timezone = 'Europe/Berlin'\n") && !text.contains("UTC"), "{text}");
    }

    #[test]
    fn what_fits_the_instance_yields_to_what_the_data_had_and_the_user_says() {
        let fitted = parameters(&[("shared_buffers", "1GB"), ("work_mem", "9MB"), ("random_page_cost", "1.1")]);
        let (inherited, given) = (parameters(&[("work_mem", "17MB")]), parameters(&[("Shared_Buffers", "2GB")]));
        let text = render_conf(&ConfInput { fitted, inherited, parameters: given, ..ConfInput::default() });
        assert!(text.contains("shared_buffers = '2GB'\n") && !text.contains("'1GB'"), "{text}");
        assert!(text.find("work_mem = '17MB'") > text.find("work_mem = '9MB'"), "the last one holds");
        assert!(text.contains("random_page_cost = '1.1'\n"));
    }

    #[test]
    fn slots_that_are_there_have_what_they_need() {
        let render = |count, any_logical| {
            render_conf(&ConfInput { slots: KeptSlots { count, any_logical }, ..ConfInput::default() })
        };
        let text = render(21, true);
        assert!(text.rfind("wal_level = 'logical'") > text.rfind("wal_level = 'replica'"), "the last one holds");
        assert!(text.rfind("max_replication_slots = '21'") > text.rfind("max_replication_slots = '20'"));
        let text = render(20, false);
        assert!(!text.contains("logical'") && text.matches("max_replication_slots").count() == 1);
    }

    #[test]
    fn failover_slots_are_copied_by_standbys_and_waited_for_by_primaries() {
        let standby = Some(StandbyConf { copies_slots: true, ..StandbyConf::default() });
        let text = render_conf(&ConfInput { standby, ..ConfInput::default() });
        assert!(text.contains("sync_replication_slots = 'on'\nhot_standby_feedback = 'on'\n"), "{text}");
        let standby_slots = vec!["pgherd_c_1".to_owned(), "pgherd_c_2".to_owned()];
        let text = render_conf(&ConfInput { standby_slots, ..ConfInput::default() });
        assert!(text.contains("synchronized_standby_slots = 'pgherd_c_1,pgherd_c_2'\n"));
        let text = render_conf(&ConfInput::default());
        assert!(!text.contains("sync_replication") && !text.contains("synchronized"), "PostgreSQL 16 knows neither");
    }

    #[test]
    fn a_standby_is_not_asked_to_serialize() {
        let given = parameters(&[("default_transaction_isolation", "Serializable")]);
        let render = |standby| render_conf(&ConfInput { parameters: given.clone(), standby, ..ConfInput::default() });
        assert!(render(Some(StandbyConf::default())).contains("default_transaction_isolation = 'repeatable read'\n"));
        assert!(!render(None).contains("repeatable read"));
    }

    #[test]
    fn the_end_of_a_backup_is_reached_without_the_newest_timeline() {
        let follows = |target: &RecoveryTarget, timeline: Option<u32>| {
            let text = render_recovery(target, timeline.map(TimelineId));
            text.lines().find_map(|line| line.strip_prefix("recovery_target_timeline = ").map(str::to_owned))
        };
        assert_eq!(follows(&RecoveryTarget::Immediate, None).as_deref(), Some("'current'"));
        assert_eq!(follows(&RecoveryTarget::Immediate, Some(3)).as_deref(), Some("'3'"));
        assert_eq!(follows(&RecoveryTarget::Latest, None), None);
        let standby = StandbyConf { recovery_target: Some(RecoveryTarget::Immediate), ..StandbyConf::default() };
        let text = render_conf(&ConfInput { standby: Some(standby), ..ConfInput::default() });
        let (latest, own) = ("recovery_target_timeline = 'latest'", "recovery_target_timeline = 'current'");
        assert!(text.contains(latest) && text.rfind(own) > text.rfind(latest), "the last one holds");
    }

    #[test]
    fn a_recovery_has_its_target_and_a_standby_has_none() {
        let target = Some(RecoveryTarget::Time("2026-11-22T02:00:00Z".to_owned()));
        let standby =
            StandbyConf { restore_command: "x %f".to_owned(), recovery_target: target, ..StandbyConf::default() };
        let text = render_conf(&ConfInput { standby: Some(standby), ..ConfInput::default() });
        assert!(text.contains("recovery_target_time = '2026-11-22T02:00:00+00'\n"));
        assert_eq!(render_target_time("2026-11-22T02:00:00.25+02:00"), "2026-11-22T00:00:00.25+00");
        assert_eq!(render_target_time("2026-11-22 02:00"), "2026-11-22 02:00");
        assert!(text.contains("recovery_target_action = 'promote'\n"));
        assert!(text.contains("max_logical_replication_workers = '0'\n"), "the source's subscriptions rest");
        let text = render_conf(&ConfInput { standby: Some(StandbyConf::default()), ..ConfInput::default() });
        assert!(!text.contains("recovery_target_action") && !text.contains(SUBSCRIPTION_WORKERS));
    }

    #[test]
    fn large_segments_have_room_unless_the_user_says_otherwise() {
        let render = |segment_bytes, given: &[(&str, &str)]| {
            render_conf(&ConfInput { segment_bytes, parameters: parameters(given), ..ConfInput::default() })
        };
        assert!(render(Some(64 << 20), &[]).contains("min_wal_size = '320MB'\n"));
        let given = render(Some(64 << 20), &[("Min_WAL_Size", "1GB")]);
        assert!(given.contains("min_wal_size = '1GB'\n") && !given.contains("320MB"));
        assert!(!render(Some(16 << 20), &[]).contains("_wal_size") && !render(None, &[]).contains("_wal_size"));
    }
}
