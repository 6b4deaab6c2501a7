//! `restore`: checks the time, and lets the user choose between a new cluster and the same one.

pub(super) mod beside;
mod deleted;
mod in_place;

use jiff::{Timestamp, Zoned, tz::TimeZone};
use pgherd_crds::v1alpha1::{
    conditions::{ARCHIVING, PRIMARY_AVAILABLE},
    postgres_cluster::Target,
};
use pgherd_loader::entry_id::EntryId;

use super::{
    backups::{find_other_place, list_backups},
    require_store,
};
use crate::{
    api::CLUSTERS,
    cli::Restore,
    error::{Error, Result},
    objects::{Cluster, Text},
    request::Goal,
    session::Session,
    terminal, time,
};

pub(crate) async fn run(session: &Session, call: &Restore) -> Result<i32> {
    let (change, now) = (&call.change, session.now());
    let goal = parse_goal(call, &now)?;
    let cluster = match session.api.get(CLUSTERS, &change.name).await {
        Err(Error::NotFound(why)) => return Err(deleted::explain(session, call, goal, why).await),
        outcome => outcome?,
    };
    require_store(&cluster)?;
    if call.to.trim().eq_ignore_ascii_case("now") {
        require_newest_commits(&cluster)?;
    }
    let introduction = match introduce(&cluster, goal, &now) {
        Err(Error::Refused(why)) => {
            return Err(Error::Refused(why + &name_earlier_store(session, &cluster, goal).await?));
        }
        outcome => outcome?,
    };
    if !change.dry_run {
        introduction.iter().try_for_each(|line| session.say(line))?;
    }
    if call.in_place {
        return in_place::run(session, change, &cluster, goal).await;
    }
    let name = call
        .into
        .clone()
        .unwrap_or_else(|| beside::name_copy(&change.name, goal.time.unwrap_or(now.timestamp()), &now));
    let copy = beside::choose_judge(beside::prepare(session, &cluster, &name, goal).await?, call);
    if change.dry_run {
        return session.print_object(&copy);
    }
    session.api.require("create", CLUSTERS, "").await?;
    let is_only_for_copy = call.into.is_some() || call.let_postgres_try;
    if !terminal::can_ask() || change.yes || change.confirm.is_some() || is_only_for_copy {
        terminal::confirm(change, &format!("The new cluster {name} gets the data.")).await?;
        return beside::run(session, &change.name, &copy).await;
    }
    terminal::warn(&format!("  1  beside it, as {name}: clients notice nothing"));
    terminal::warn("  2  in place: an outage, and later writes are lost");
    match terminal::ask("Which? [1]").await?.as_str() {
        "" | "1" => beside::run(session, &change.name, &copy).await,
        "2" => in_place::run(session, change, &cluster, goal).await,
        _ => Err(terminal::declined()),
    }
}

/// A further sentence for a refusal, if a backup from before the target is in a store that the cluster has left.
async fn name_earlier_store(session: &Session, cluster: &Cluster, goal: Goal) -> Result<String> {
    let backups = match list_backups(session, cluster.name()).await {
        // The refusal holds without this hint.
        Err(Error::Forbidden(_)) => Vec::new(),
        outcome => outcome?,
    };
    let is_early = |at| goal.time.is_none_or(|target| at <= target);
    let mut early = backups
        .iter()
        .rev()
        .filter(|it| it.status.restorable == Some(true) && it.status.completed_at.time().is_some_and(is_early));
    let found = early.find_map(|backup| Some((backup.name(), find_other_place(cluster, backup)?)));
    Ok(found.map_or_else(String::new, |(name, place)| {
        format!(" The older Backup {name} is in the earlier store {place}. Name that store in spec.bootstrap.recovery of a new cluster.")
    }))
}

/// The operator has a primary archive its newest WAL before a restore. Without that, the archive may end long before now.
fn require_newest_commits(cluster: &Cluster) -> Result<()> {
    let why = match (cluster.condition(PRIMARY_AVAILABLE, "True"), cluster.condition(ARCHIVING, "False")) {
        (Some(_), None) => return Ok(()),
        (None, _) => "has no primary that could archive its newest commits",
        (_, Some(_)) => "can't archive its newest commits",
    };
    Err(Error::Refused(format!("{} {why}. To restore all that the archive has, use --to latest.", cluster.name())))
}

fn parse_goal(call: &Restore, now: &Zoned) -> Result<Goal> {
    match (call.to.parse::<EntryId>(), call.timeline) {
        (Ok(id), None) => Ok(Goal::before(id)),
        (Ok(id), Some(_)) => Err(Error::WrongCall(format!("The id {id} has its own timeline. Leave out --timeline."))),
        (Err(_), timeline) => {
            let is_latest = ["latest", "now"].contains(&call.to.trim().to_lowercase().as_str());
            let time = if is_latest { None } else { Some(time::parse_target(&call.to, now)?) };
            Ok(Goal { time, position: None, timeline })
        }
    }
}

/// Says what can be restored, and how the time was understood. The operator judges the window's end, which moves.
fn introduce(cluster: &Cluster, goal: Goal, now: &Zoned) -> Result<Vec<String>> {
    let (name, window) = (cluster.name(), cluster.status.backup.clone().unwrap_or_default());
    // The window learns of a new backup a moment later.
    if window.backups == Some(0) && cluster.status.last_backup.is_none() {
        return Err(Error::Refused(format!("{name} has no backup, so there is nothing to restore.")));
    }
    let mut lines = Vec::new();
    if let Some(earliest) = window.earliest_time.time() {
        // An older backup can reach a time before a gap, or on an abandoned timeline.
        if let Some(target) =
            goal.time.filter(|target| *target < earliest && goal.timeline.is_none() && window.gaps.is_empty())
        {
            let first = Timestamp::from_second(earliest.as_second() + 1).unwrap_or(earliest);
            let (target, first) = (time::in_full(target, now), time::in_full(first, now));
            return Err(Error::Refused(format!(
                "the target is {target}, but {name} can go back only as far as {first}."
            )));
        }
        let latest = window.latest_time.time().unwrap_or(earliest).max(earliest);
        let window = time::window(earliest, latest, now);
        lines.push(format!(
            "{name} can go back to any moment from {window}, and to later ones once their WAL is archived."
        ));
    }
    let Some(target) = goal.time else {
        lines.push(match goal.position {
            Some(position) => format!("The target is the WAL position {position}."),
            None => "The target is the end of the archive.".to_owned(),
        });
        return Ok(lines);
    };
    let (local, utc) = (time::second(target, now), time::second(target, &now.with_time_zone(TimeZone::UTC)));
    lines.push(match local == utc {
        true => format!("The target is {utc} UTC."),
        false => format!("{local} in {} is {utc} UTC.", now.time_zone().iana_name().unwrap_or("your time zone")),
    });
    Ok(lines)
}

/// What the status says about the end of a restore, in place or into a new cluster.
struct RestoreEnd<'a> {
    source_timeline: Option<u32>,
    last_transaction: Option<Timestamp>,
    differences: &'a [String],
}

/// The line that ends a restore of the cluster `name`.
fn describe_result(name: &str, target: Option<&Target>, result: &RestoreEnd<'_>, now: &Zoned) -> String {
    let mut text = match (target.and_then(|it| it.time.time()), target.and_then(|it| it.lsn.given())) {
        (Some(target), _) => format!("{name} has what was committed by {}", time::second(target, now)),
        (None, Some(position)) => format!("{name} has what was committed up to {position}"),
        (None, None) => format!("{name} has all that was archived"),
    };
    text.extend(result.source_timeline.map(|timeline| format!(" on timeline {timeline}")));
    text.extend(result.last_transaction.map(|last| format!("; its last commit is from {}", time::in_full(last, now))));
    text.extend(result.differences.iter().map(|difference| format!(". Note: {difference}")));
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, now, set},
    };

    #[test]
    fn the_target_is_shown_in_both_zones_and_refused_before_the_first_backup() {
        let introduce =
            |target: &str| introduce(typed(&cluster()), Goal { time: target.parse().ok(), ..Goal::default() }, &now());
        assert_eq!(introduce("2026-12-18T01:50:00Z").unwrap()[1], "02:50:00 in Europe/Berlin is 01:50:00 UTC.");
        assert_eq!(introduce("latest").unwrap()[1], "The target is the end of the archive.");
        let refusal = introduce("2026-12-17T09:21:00Z").unwrap_err().to_string();
        assert_eq!(
            refusal,
            "Refused: the target is 2026-12-17 10:21:00 CET, but old can go back only as far as 2026-12-18 02:44:16 CET."
        );
    }

    #[test]
    fn the_result_names_the_timeline_the_last_commit_and_what_is_wrong_with_the_data() {
        let mut cluster = cluster();
        cluster["status"]["restore"] = serde_json::json!({"sourceTimeline": 1, "lastTransaction": "2026-12-18 01:50:52.5+00", "differences": ["d is invalid"]});
        assert_eq!(
            in_place::describe_end(typed(&cluster), &now()),
            "old has all that was archived on timeline 1; its last commit is from 2026-12-18 02:50:52.5 CET. Note: d is invalid"
        );
    }

    #[test]
    fn now_is_refused_unless_the_source_can_archive_its_newest_commits() {
        require_newest_commits(typed(&cluster())).unwrap();
        for condition in ["PrimaryAvailable=False Hibernated", "Archiving=False ArchiveFailing"] {
            let refusal = require_newest_commits(typed(&set(cluster(), condition, 1, ""))).unwrap_err().to_string();
            assert!(refusal.ends_with("use --to latest."), "{refusal}");
        }
    }

    #[test]
    fn a_cluster_without_a_backup_gets_no_copy() {
        let cluster = serde_json::json!({"metadata": {"name": "one"}, "status": {"backup": {"backups": 0}}});
        let refusal = introduce(typed(&cluster), Goal::default(), &now()).unwrap_err();
        assert_eq!(refusal.to_string(), "Refused: one has no backup, so there is nothing to restore.");
    }
}
