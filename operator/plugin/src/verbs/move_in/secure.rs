//! Makes the stopped source a replica of the new cluster. Unlike a fence, that also holds when the source starts again.

use std::time::Duration;

use pgherd_core::postgres::{shutdown::Shutdown, standby_minimums::Minimums};
use pgherd_loader::entry_id::Position;
use serde_json::{Value, json};

use super::{
    Move, clients,
    source::{self, MARK, STANDBY_SIGNAL},
    stage::{MoveStage, Names, decide_stage},
    switch::{Replay, WRITE, read_control_data},
};
use crate::{
    api::CLUSTERS,
    diagnosis::{State, find_state},
    error::{Error, Result},
    exec::{Server, failed_to_run},
    json::Fields,
    objects::{Cluster, Text},
    request::build_excerpt,
    verbs::gitops::{find_gitops, print_for_git},
    wait::{self, Step},
};

/// CloudNativePG needs several reconciles for the demotion, and each may wait for a probe.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);
const REPLAYED: &str =
    "SELECT json_build_object('lsn', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() END,
    'isStreaming', EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'))";
const SETTINGS: &str = "SELECT json_object_agg(name, setting) FROM pg_settings WHERE starts_with(name, 'max_')";

pub(super) async fn run(moving: &Move<'_>) -> Result<()> {
    let mut new = moving.get_new().await?;
    if find_state(&new) != State::Writes {
        let judge = async |new: &Cluster| match find_state(new) {
            State::Writes => Ok(Step::Done(format!("{} takes writes", new.name()))),
            State::Stopped => Err(Error::Refused(format!("{} is stopped. Raise its spec.instances first", new.name()))),
            _ => Ok(Step::Going(format!("waiting until {} takes writes", new.name()))),
        };
        new = wait::follow(moving.session, CLUSTERS, &moving.names.new, judge).await?;
    }
    let old = moving.get_old().await?;
    if !source::is_replica_of(&old, &moving.names.new) {
        wait::limit(moving.session, demote(moving, &old, &new)).await?;
    }
    await_replay(moving, &new).await?;
    let unmark = |old: &Value| Ok(source::read_mark(old).map(|_| json!({"metadata": {"annotations": {MARK: null}}})));
    print_rest(moving, &moving.update_old(unmark).await?, &new).await
}

async fn demote(moving: &Move<'_>, old: &Value, new: &Cluster) -> Result<()> {
    let (names, control_data) = (&moving.names, read_control_data(moving, old).await?);
    check_unchanged(&control_data, new)?;
    let settings = moving.reach(new.status.primary.text()).query("postgres", SETTINGS, &[]).await?;
    let raised = list_raised(&control_data, &settings);
    let build = |old: &Value| match decide_stage(names, old, Some(new))? {
        MoveStage::Promoted => Ok(Some(source::build_demotion(old, names, &raised))),
        _ => Ok(None),
    };
    moving.update_old(build).await?;
    moving.session.say_step(&format!("{} is declared a replica of {}", names.old, names.new))
}

/// A source that has run since the promotion may have commits of its own.
fn check_unchanged(control_data: &str, new: &Cluster) -> Result<()> {
    let (stop, proven) = (
        control_data.parse::<Shutdown>().ok(),
        new.promote().and_then(|it| it.control_data.text().parse::<Shutdown>().ok()),
    );
    match stop {
        Some(stop) if stop.system_id == new.status.system_id.text() && proven.as_ref().is_none_or(|it| *it == stop) => {
            Ok(())
        }
        _ => Err(Error::Refused(format!(
            "the source is not where {} has taken over, so it may have commits of its own. It stays fenced",
            new.name()
        ))),
    }
}

/// A replica replays nothing while one of these settings is lower than on its primary.
fn list_raised(control_data: &str, settings: &Value) -> Vec<(&'static str, u64)> {
    let needed = |name: &str| settings.text(name).parse::<u64>().ok();
    let present = Minimums::parse(control_data);
    present.iter().filter_map(|(name, value)| Some((name, needed(name).filter(|needed| *needed > value)?))).collect()
}

/// A replica can stream and call itself healthy without replaying. So it must pass a commit that is made now.
async fn await_replay(moving: &Move<'_>, new: &Cluster) -> Result<()> {
    let Names { old: name, new: new_name, .. } = &moving.names;
    let written =
        wait::limit(moving.session, moving.reach(new.status.primary.text()).query("postgres", WRITE, &[])).await?;
    let (goal, mut replay) = (Position::parse(written.text("lsn")), Replay::new());
    let judge = async |old: &Value| {
        let (reached, waiting_for) = match observe_replay(moving, old).await {
            Ok(answer) if answer["isStreaming"] == true => {
                (Position::parse(answer.text("lsn")), "it does not replay".to_owned())
            }
            Ok(_) => (None, "it does not stream".to_owned()),
            Err(error @ Error::Forbidden(_)) => return Err(error),
            Err(error) => (None, error.to_string()),
        };
        match reached {
            _ if reached > goal => Ok(Step::Done(format!("{name} replays the commits of {new_name}"))),
            _ if replay.note(reached) < STALL_TIMEOUT => Ok(Step::Going(format!("waiting until {name} replays"))),
            _ => Err(Error::Failed(format!(
                "{name} has not caught up: {}. Read the logs of CloudNativePG's operator, and of the pod {}.",
                waiting_for.trim_end_matches('.'),
                old.text("status.currentPrimary")
            ))),
        }
    };
    wait::follow(moving.session, source::CLUSTERS, name, judge).await.map(drop)
}

async fn observe_replay(moving: &Move<'_>, old: &Value) -> Result<Value> {
    let instance = moving.reach(source::find_primary(old)?);
    if !source::is_fenced(old) {
        return instance.query("postgres", REPLAYED, &[]).await;
    }
    // CloudNativePG lifts the fence itself, unless a restart of the pod has demoted the instance before its operator could.
    if !source::is_being_demoted(old)
        && source::read_mark(old).is_some()
        && source::is_replica_of(old, &moving.names.new)
    {
        let search = instance.start(&["test", "-e", STANDBY_SIGNAL], None)?;
        if search.wait_with_output().await.map_err(failed_to_run)?.status.success() {
            moving.session.api.patch_as(source::CLUSTERS, old, source::build_release()).await?;
        }
    }
    Err(Error::Failed("it is still fenced".to_owned()))
}

async fn print_rest(moving: &Move<'_>, old: &Value, new: &Cluster) -> Result<()> {
    let (session, Names { old: old_name, new: new_name, .. }) = (moving.session, &moving.names);
    print_for_git(session, old, &source::select_changes(old))?;
    let shape = match find_gitops(&new.json) {
        Some(_) => json!({"spec": {"bootstrap": null, "outsideReplica": null}}),
        None => json!({"apiVersion": null, "kind": null, "metadata": {"name": null, "namespace": null}, "spec": null}),
    };
    print_for_git(session, &new.json, &build_excerpt(&shape, &new.json))?;
    for sentence in clients::describe(moving, old).await {
        session.say(&sentence)?;
    }
    session.say(&format!("The move is complete. Keep spec.bootstrap of {new_name} until you have deleted {old_name}."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn only_the_settings_that_are_lower_on_the_source_are_raised() {
        let control = "max_connections setting: 200\nmax_wal_senders setting: 10\nmax_worker_processes setting: 32\n";
        let settings = json!({"max_connections": "100", "max_wal_senders": "20", "max_worker_processes": "32"});
        assert_eq!(list_raised(control, &settings), [("max_wal_senders", 20)]);
    }

    #[test]
    fn a_source_that_has_run_since_the_promotion_is_not_demoted() {
        let stop = "Database system identifier: 7\nDatabase cluster state: shut down\nLatest checkpoint location: 0/28\n\
            Latest checkpoint's TimeLineID: 1\n";
        let mut new = crate::request::Request::Promote(crate::request::PromotionTarget::ControlData(stop.to_owned()))
            .build_patch(typed(&Value::Null));
        new["status"] = json!({"systemId": "7"});
        check_unchanged(stop, typed(&new)).unwrap();
        for (was, is) in [("0/28", "0/A0"), ("shut down", "in production"), (": 7", ": 8")] {
            assert!(check_unchanged(&stop.replace(was, is), typed(&new)).is_err(), "{is}");
        }
    }
}
