//! Before the source stops, its standby must replay WAL that the source has just written. No comparison of the two specs can show that
//! they mean the same archive.

use std::{
    convert::Infallible,
    time::{Duration, Instant},
};

use futures::future::join_all;
use pgherd_crds::v1alpha1::postgres_cluster::MemberStatus;
use pgherd_loader::entry_id::Position;

use crate::{
    api::CLUSTERS,
    error::{Error, Result},
    exec::{Instance, PROGRAM, Server, describe_failure, failed_to_run},
    json::Fields,
    objects::{Cluster, Text},
    session::Session,
    terminal,
    wait::{self, Step},
};

/// A standby that advances may take as long as it needs. One that stands still gets this time.
const STANDSTILL: Duration = Duration::from_secs(60);

/// Commits a transaction that changes nothing, and has its segment archived at once.
const WRITE: &str = "SET synchronous_commit = local;
    SELECT json_build_object('lsn', pg_current_wal_insert_lsn(), 'transaction', pg_current_xact_id());
    DO 'BEGIN PERFORM pg_switch_wal(); END'";

/// Waits until the standby has replayed the source's newest WAL. `primary` is the source's, if the user may run SQL there.
pub(super) async fn prove_replay(
    session: &Session,
    source: &Cluster,
    primary: Option<Instance<'_>>,
    standby: &Cluster,
) -> Result<()> {
    let proof = async { await_replay(session, source, standby.name(), find_goal(source, primary).await?).await };
    tokio::select! {
        proven = proof => proven,
        never = announce_wal(session, standby) => match never {},
    }
}

/// An idle standby asks its store seldom, so its instances are told that WAL is coming. This only saves time, so the proof never waits for it.
async fn announce_wal(session: &Session, standby: &Cluster) -> Infallible {
    let tell = async |member: &MemberStatus| {
        let program = Instance { session, pod: &member.pod }.start(&[PROGRAM, "expect-wal"], None)?;
        let output = program.wait_with_output().await.map_err(failed_to_run)?;
        if output.status.success() { Ok(()) } else { Err(Error::Failed(describe_failure(&output))) }
    };
    let answers = join_all(standby.status.members.iter().map(tell)).await;
    // The status shows the instance that is furthest ahead, so one instance is enough.
    if !answers.iter().any(Result::is_ok)
        && let Some(Err(error)) = answers.first()
    {
        let name = standby.name();
        terminal::warn(&format!("{name} could not be told to expect new WAL, so it may notice it later: {error}"));
    }
    std::future::pending().await
}

/// The position that the standby must pass. If the user may not run SQL on the primary, it is the last one that the source has archived.
async fn find_goal(source: &Cluster, primary: Option<Instance<'_>>) -> Result<Position> {
    let goal = match primary {
        Some(primary) => Position::parse(primary.query("postgres", WRITE, &[]).await?.text("lsn")),
        None => source.status.backup.as_ref().and_then(|window| Position::parse(window.latest_lsn.text())),
    };
    let name = source.name();
    goal.ok_or_else(|| Error::Refused(format!("the source {name} does not show how far its archive reaches, so it keeps serving. Run kubectl pgherd explain {name} there.")))
}

/// Waits until the standby has replayed the source's WAL at `goal`.
async fn await_replay(session: &Session, source: &Cluster, standby: &str, goal: Position) -> Result<()> {
    let (mut position, mut since) = (None, Instant::now());
    let judge = async |standby: &Cluster| {
        if find_position(standby) != position {
            (position, since) = (find_position(standby), Instant::now());
        }
        judge_replay(source, standby, goal, since.elapsed())
    };
    wait::follow(session, CLUSTERS, standby, judge).await.map(drop)
}

fn find_position(standby: &Cluster) -> Option<Position> {
    Position::parse(standby.standby().reached_lsn.text())
}

fn judge_replay(source: &Cluster, standby: &Cluster, goal: Position, standstill: Duration) -> Result<Step> {
    let name = standby.name();
    // After a restore in place, the abandoned timeline has higher positions than the source.
    let is_on_timeline = standby.standby().timeline == source.status.timeline;
    if is_on_timeline && find_position(standby) > Some(goal) {
        return Ok(Step::Done(format!("{name} has the source's newest WAL")));
    }
    if standstill < STANDSTILL {
        return Ok(Step::Going(format!("waiting until {name} has the source's newest WAL")));
    }
    Err(Error::Refused(format!(
        "{name} does not get the WAL that its source has written at {goal}, so the source keeps serving. Check that the source archives, \
         and that spec.bootstrap.recovery.from names its present object store."
    )))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn only_a_standby_that_passes_the_goal_on_the_timeline_of_its_source_is_proven() {
        let judge = |timeline: u32, lsn: &str, standstill| {
            let standby = json!({"status": {"standby": {"timeline": timeline, "reachedLsn": lsn}}});
            judge_replay(
                typed(&json!({"status": {"timeline": 2}})),
                typed(&standby),
                Position::parse("0/9000028").unwrap(),
                standstill,
            )
        };
        assert!(matches!(judge(2, "0/10000000", Duration::ZERO), Ok(Step::Done(_))));
        for (timeline, lsn) in [(2, "0/9000000"), (1, "0/10000000"), (2, "")] {
            assert!(matches!(judge(timeline, lsn, Duration::ZERO), Ok(Step::Going(_))));
            assert!(matches!(judge(timeline, lsn, STANDSTILL), Err(Error::Refused(_))));
        }
    }
}
