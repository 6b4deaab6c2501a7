//! `restore`: checks the time, and lets the user choose between a new cluster and the same one.

mod beside;
mod in_place;

use jiff::{Timestamp, Zoned, tz::TimeZone};
use serde_json::Value;

use super::require_store;
use crate::{
    api::CLUSTERS,
    cli::Restore,
    error::{Error, Result},
    json::Fields,
    session::Session,
    terminal, time,
};

pub(crate) async fn run(session: &Session, call: &Restore) -> Result<i32> {
    let (change, now) = (&call.change, session.now());
    let target = time::parse_target(&call.to, &now)?;
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    require_store(&cluster)?;
    let introduction = introduce(&cluster, target, &now)?;
    if !change.dry_run {
        introduction.iter().try_for_each(|line| session.say(line))?;
    }
    if call.in_place {
        return in_place::run(session, change, &cluster, target).await;
    }
    let name = call.into.clone().unwrap_or_else(|| beside::name_copy(&change.name, target, &now));
    let copy = beside::prepare(session, &cluster, &name, target).await?;
    if change.dry_run {
        return session.print_object(&copy);
    }
    session.api.require("create", CLUSTERS, "").await?;
    if !terminal::can_ask() || change.yes || change.confirm.is_some() || call.into.is_some() {
        terminal::confirm(change, &format!("The new cluster {name} gets the data.")).await?;
        return beside::run(session, &copy).await;
    }
    terminal::warn(&format!("  1  beside it, as {name}: clients notice nothing"));
    terminal::warn("  2  in place: an outage, and later writes are lost");
    match terminal::ask("Which? [1]").await?.as_str() {
        "" | "1" => beside::run(session, &copy).await,
        "2" => in_place::run(session, change, &cluster, target).await,
        _ => Err(terminal::declined()),
    }
}

/// Says what can be restored, and how the time was understood. The operator judges the window's end, which moves.
fn introduce(cluster: &Value, target: Timestamp, now: &Zoned) -> Result<Vec<String>> {
    let (name, window) = (cluster.name(), cluster.at("status.backup"));
    // The window learns of a new backup a moment later.
    if window["backups"] == 0 && cluster.at("status.lastBackup").is_null() {
        return Err(Error::Refused(format!("{name} has no backup, so there is nothing to restore.")));
    }
    let mut lines = Vec::new();
    if let Some(earliest) = window.time("earliestTime") {
        // An older backup can reach a time before a gap.
        if target < earliest && window.items("gaps").is_empty() {
            let first = Timestamp::from_second(earliest.as_second() + 1).unwrap_or(earliest);
            return Err(Error::Refused(format!("{name} can go back only as far as {}.", time::second(first, now))));
        }
        let latest = window.time("latestTime").unwrap_or(earliest).max(earliest);
        let window = time::window(earliest, latest, now);
        lines.push(format!("{name} can go back to any moment from {window}, perhaps later."));
    }
    let (local, utc) = (time::second(target, now), time::second(target, &now.with_time_zone(TimeZone::UTC)));
    lines.push(match local == utc {
        true => format!("The target is {utc} UTC."),
        false => format!("{local} in {} is {utc} UTC.", now.time_zone().iana_name().unwrap_or("your time zone")),
    });
    Ok(lines)
}

/// The last line of a restore. `request` is the path of the part of the spec that asked for it.
fn describe_result(cluster: &Value, request: &str, now: &Zoned) -> String {
    match cluster.at(request).time("target.time") {
        Some(target) => format!("{} has what was committed by {}", cluster.name(), time::second(target, now)),
        None => format!("{} is restored", cluster.name()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screens::tests::{cluster, now};

    #[test]
    fn the_target_is_shown_in_both_zones_and_refused_before_the_first_backup() {
        let introduce = |target: &str| introduce(&cluster(), target.parse().unwrap(), &now());
        assert_eq!(introduce("2026-12-18T01:50:00Z").unwrap()[1], "02:50:00 in Europe/Berlin is 01:50:00 UTC.");
        let refusal = introduce("2026-12-18T01:44:15Z").unwrap_err();
        assert_eq!(refusal.to_string(), "Refused: old can go back only as far as 02:44:16.");
    }

    #[test]
    fn a_cluster_without_a_backup_gets_no_copy() {
        let cluster = serde_json::json!({"metadata": {"name": "one"}, "status": {"backup": {"backups": 0}}});
        let refusal = introduce(&cluster, now().timestamp(), &now()).unwrap_err();
        assert_eq!(refusal.to_string(), "Refused: one has no backup, so there is nothing to restore.");
    }
}
