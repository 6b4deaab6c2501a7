//! The token of a planned move works once. A standby that is promoted with it, and a source that serves again in spite of it, both note
//! that in the source's archive. The first note wins.

use std::{sync::Arc, time::Duration};

use pgherd_backup::{
    notes::{NoteError, TokenUser, claim_token},
    store::ObjectStore,
};
use pgherd_core::{
    agent_api::{FollowerStage, TokenState},
    backup::record::ClusterLocation,
    postgres::demotion_token::DemotionToken,
};
use tokio::time::{sleep, timeout};

use super::{locate_source, record::Followed};
use crate::{
    base::causes::describe_chain,
    lease::holding::LeaseError,
    state::{agent::Agent, error::StepError},
};

/// Clients wait for the note, so the store gets no more time than this.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after the store has failed.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// The pause while it is not known whether the volume is to follow or to serve.
const POLL: Duration = Duration::from_millis(500);

/// Why this standby must not be promoted with a token that `user` has noted. None if it is that user itself.
pub(super) fn explain_used(agent: &Agent, user: &TokenUser) -> Option<String> {
    (*user != describe_self(agent)).then(|| match user {
        TokenUser::Standby { cluster, uid } => format!(
            "the token has already promoted the standby {cluster} (UID {uid}). Remove promote, and name the archive of that cluster in \
             spec.bootstrap.recovery.from"
        ),
        TokenUser::Source => "the source has taken the token back, in order to serve again. Remove promote, or demote the source again \
             and set its new token".to_owned(),
    })
}

/// Notes that this standby is promoted with the token. It fails only if another user was first: a standby needs no right to write there.
pub(super) async fn use_token(agent: &Agent, followed: &mut Followed, token: &DemotionToken) -> Result<(), StepError> {
    let source = locate_source(agent, Some(&token.system_id()))?.cluster;
    match claim(&source, token, &describe_self(agent)).await.map(|user| explain_used(agent, &user)) {
        Ok(None) => {}
        Ok(Some(why)) => {
            // An accepted token would count again while the store is unreachable.
            followed.demotion_token = None;
            followed.write(&agent.layout.pgdata)?;
            // Without renewals the operator gives the promotion up.
            agent.lease.disarm().map_err(LeaseError::Fencer)?;
            return Err(StepError::NotYet(why));
        }
        Err(error) => tracing::warn!(error, "failed to note in the source's archive that its token is used"),
    }
    Ok(())
}

/// Takes back the token of a demoted cluster that is to serve again, and shows what came of that.
pub async fn keep_withdrawing(agent: Arc<Agent>) {
    let mut configs = agent.config_changes();
    loop {
        let token = configs.borrow_and_update().former_token.clone();
        let state = match token {
            None => None,
            Some(token) if is_to_serve(&agent) => Some(withdraw(&agent, &token).await),
            Some(_) => {
                sleep(POLL).await;
                continue;
            }
        };
        let has_failed = matches!(state, Some(TokenState::Unknown(_)));
        agent.board.update(|status| status.token_state = state);
        tokio::select! {
            Ok(()) = configs.changed() => {}
            () = sleep(RETRY_AFTER), if has_failed => {}
            else => return,
        }
    }
}

/// A demoted cluster that returns as a standby leaves its token alone.
fn is_to_serve(agent: &Agent) -> bool {
    agent.config().standby.is_none()
        || agent.board.status().follower.is_some_and(|it| it.stage == FollowerStage::Promoted)
}

async fn withdraw(agent: &Agent, token: &DemotionToken) -> TokenState {
    let config = agent.config();
    let Some(store) = config.store.clone() else { return TokenState::Unknown("spec.backup is not set".to_owned()) };
    let archive = ClusterLocation { store, cluster: config.cluster.clone(), system_id: token.system_id() };
    match claim(&archive, token, &TokenUser::Source).await {
        Ok(TokenUser::Source) => TokenState::Withdrawn,
        Ok(TokenUser::Standby { cluster, .. }) => TokenState::UsedBy(cluster),
        Err(why) => TokenState::Unknown(why),
    }
}

fn describe_self(agent: &Agent) -> TokenUser {
    let config = agent.config();
    TokenUser::Standby { cluster: format!("{}/{}", config.namespace, config.cluster), uid: config.uid.clone() }
}

async fn claim(archive: &ClusterLocation, token: &DemotionToken, user: &TokenUser) -> Result<TokenUser, String> {
    let request = async {
        let store = ObjectStore::connect(&archive.store).await?.with_short_timeouts();
        claim_token(&store, archive, token, user).await
    };
    let answer = timeout(TIMEOUT, Box::pin(request)).await.map_err(|_| "the object store does not answer")?;
    answer.map_err(|error: NoteError| describe_chain(&error))
}
