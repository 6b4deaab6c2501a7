//! Whether this follower meets the target of `promote`. For a planned move it also checks the token, and has PostgreSQL replay it.

use pgherd_core::{
    agent_api::{FollowerStage, PromotionTarget, PromotionVerdict},
    cluster::standby::{
        following::ArchiveOutline,
        promotion_target::{has_replayed, judge_time, judge_time_at_break, judge_token},
    },
    postgres::demotion_token::DemotionToken,
};

use super::{
    finding::name_archived, locate_source, record::Followed, source_server::proof::judge_shutdown, token::explain_used,
};
use crate::state::{agent::Agent, error::StepError, source_watch::SourceWatch};

/// The way on when the end of the source's WAL can't be had.
const OR_ACCEPT_LOSS: &str = "To go on without the commits that may be missing, set promote.reached instead";

pub(super) async fn judge(
    agent: &Agent,
    followed: &mut Followed,
    watch: &mut SourceWatch,
    target: &PromotionTarget,
) -> Result<PromotionVerdict, StepError> {
    let is_following = followed.stage == FollowerStage::Following;
    let verdict = match target {
        PromotionTarget::Reached(time) => match watch.find_break(followed.reached.lsn).filter(|_| is_following) {
            Some(broken) => judge_time_at_break(*time, &followed.reached, &broken.to_string()),
            None => judge_time(*time, &followed.reached),
        },
        PromotionTarget::Shutdown(stop) => judge_shutdown(agent, followed, watch, stop).await?,
        PromotionTarget::DemotionToken(token) if is_following => judge_demotion_token(agent, followed, watch, token)?,
        PromotionTarget::DemotionToken(token)
            if followed.demotion_token.as_ref() == Some(token) && followed.reached.lsn >= token.end() =>
        {
            PromotionVerdict::Met
        }
        PromotionTarget::DemotionToken(_) => {
            PromotionVerdict::Pending("its data has left the source's history before the token".to_owned())
        }
    };
    Ok(match verdict {
        PromotionVerdict::Met if is_following && agent.server.sample().is_none() => {
            PromotionVerdict::Pending("PostgreSQL does not answer yet".to_owned())
        }
        verdict => verdict,
    })
}

/// A token that was accepted stays so while the store is unreachable, and also after a restart.
fn judge_demotion_token(
    agent: &Agent,
    followed: &mut Followed,
    watch: &SourceWatch,
    token: &DemotionToken,
) -> Result<PromotionVerdict, StepError> {
    let location = locate_source(agent, Some(&followed.system_id))?.cluster;
    let found = watch.found(&location).filter(|_| watch.is_recent());
    let verdict = match found {
        Some(Ok(look)) => match look.notes.find_user(token).and_then(|user| explain_used(agent, user)) {
            Some(why) => PromotionVerdict::Refused(why),
            None => judge_token(token, &followed.system_id, &followed.reached, &look.outline),
        },
        _ if followed.demotion_token.as_ref() == Some(token) => PromotionVerdict::Met,
        Some(Err(_)) => PromotionVerdict::Pending(format!(
            "the token can't be checked, because the source's archive can't be read. Repair what the condition Standby names. {OR_ACCEPT_LOSS}"
        )),
        None => PromotionVerdict::Pending("the token is being checked against the source's archive".to_owned()),
    };
    let accepted = (verdict == PromotionVerdict::Met).then(|| token.clone());
    if followed.demotion_token != accepted {
        followed.demotion_token.clone_from(&accepted);
        followed.write(&agent.layout.pgdata)?;
    }
    agent.archive.feed.set_last_segment(accepted.zip(agent.server.last_sample().map(|sample| sample.segment_bytes)));
    if verdict != PromotionVerdict::Met || has_replayed(token, &followed.reached) {
        return Ok(verdict);
    }
    if let Some(broken) = watch.find_break(followed.reached.lsn) {
        return Ok(PromotionVerdict::Pending(format!("{broken}. {OR_ACCEPT_LOSS}")));
    }
    let missing = found.and_then(|found| find_missing(&found.as_ref().ok()?.outline, followed, token));
    Ok(PromotionVerdict::Pending(match missing {
        Some(name) => format!(
            "the source's archive lacks the WAL segment {name}, which comes before the token. Check that \
             spec.bootstrap.recovery.from names the object store to which the source archived last, or put the segment back. {OR_ACCEPT_LOSS}"
        ),
        None => "the standby replays the WAL up to the token".to_owned(),
    }))
}

fn find_missing(outline: &ArchiveOutline, followed: &Followed, token: &DemotionToken) -> Option<String> {
    let absent = outline.find_absent(outline.segment_of(followed.reached.lsn));
    (absent < outline.segment_of(token.begin())).then(|| name_archived(outline, absent))
}
