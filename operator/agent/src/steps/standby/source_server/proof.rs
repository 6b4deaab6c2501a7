//! Collects the facts for [`pgherd_core::cluster::standby::shutdown_proof`].

use std::{io, time::Duration};

use pgherd_core::{
    agent_api::{FollowerStage, PromotionVerdict},
    cluster::standby::shutdown_proof::{judge_hosts, judge_wal},
    postgres::shutdown::Shutdown,
};
use tokio::time::Instant;

use super::read_server;
use crate::{
    base::file_work,
    postgres::{config::observe_segment_bytes, shutdown_record::observe_shutdown_end},
    state::{agent::Agent, error::StepError, source_watch::SourceWatch},
    volume::followed::Followed,
};

/// The answers of the hosts count for so long. The promotion itself always asks them again.
const ANSWERS_HOLD: Duration = Duration::from_secs(2);

pub(in crate::steps::standby) async fn judge_shutdown(
    agent: &Agent,
    followed: &Followed,
    watch: &mut SourceWatch,
    stop: &Shutdown,
) -> Result<PromotionVerdict, StepError> {
    let own = match followed.stage {
        FollowerStage::Following => judge_data(agent, followed, stop).await?,
        _ if followed.shutdown.as_ref() == Some(stop) => PromotionVerdict::Met,
        _ => PromotionVerdict::Pending("its data has left the source's history before that stop".to_owned()),
    };
    if own != PromotionVerdict::Met {
        return Ok(own);
    }
    if let Some((_, verdict)) = watch.hosts.as_ref().filter(|(at, _)| at.elapsed() < ANSWERS_HOLD) {
        return Ok(verdict.clone());
    }
    let verdict = match read_server(agent) {
        Ok(server) => judge_hosts(&followed.reached, &server.observe_hosts().await),
        Err(error) => PromotionVerdict::Pending(format!("the source's hosts can't be asked, because {error}")),
    };
    Ok(watch.hosts.insert((Instant::now(), verdict)).1.clone())
}

async fn judge_data(agent: &Agent, followed: &Followed, stop: &Shutdown) -> Result<PromotionVerdict, StepError> {
    let (pgdata, wanted) = (agent.layout.pgdata.clone(), stop.clone());
    let read = move || {
        observe_shutdown_end(&pgdata, &wanted, observe_segment_bytes(&pgdata).ok_or(io::ErrorKind::InvalidData)?)
    };
    let end = file_work::run(read).await.map_err(io::Error::other).flatten();
    let end =
        end.map_err(|source| StepError::Files { action: "read", path: agent.layout.pgdata.join("pg_wal"), source })?;
    let readiness = agent.board.status().follower.and_then(|follower| follower.readiness);
    Ok(match (judge_wal(stop, &followed.system_id, &followed.reached, end), readiness) {
        (PromotionVerdict::Met, None) => {
            PromotionVerdict::Pending("the standby checks what its promotion would break".to_owned())
        }
        (PromotionVerdict::Met, Some(found)) if !found.blockers.is_empty() => PromotionVerdict::Refused(format!(
            "the standby is not ready to take over: {}",
            found.blockers.join(". Also, ")
        )),
        (verdict, _) => verdict,
    })
}
