//! A follower whose source is a running server instead of an archive. That server is somebody's production, so the follower leaves no
//! slot there, bounds the WAL that it holds, and copies the server a second time only on request.
//!
//! | file | what it does |
//! |---|---|
//! | `copy` | makes the first data |
//! | `link` | finds and checks the source's primary, and keeps a temporary slot there |
//! | `follow` | points PostgreSQL's WAL receiver at that primary |
//! | `readiness` | finds what a promotion would break or change |
//! | `proof` | judges `promote.controlData` |
//! | `clients` | finds the clients that a promotion would lock out |
//! | `former` | asks the source's hosts after the promotion |

pub mod clients;
pub(super) mod copy;
pub(super) mod follow;
pub mod former;
pub mod link;
pub(super) mod proof;
pub mod readiness;

use pgherd_core::agent_api::{Trouble, TroubleKind};

use super::follow::show_trouble;
use crate::{
    base::layout::slot_name,
    postgres::{
        source_server::{SourceError, SourceServer},
        sql::SqlError,
    },
    state::{agent::Agent, error::StepError},
};

/// The beginning of the names of the temporary slots.
const SLOT_PREFIX: &str = "pgherd_follower";

/// Why the operator gets no answer about the source.
#[derive(Debug, thiserror::Error)]
pub enum QuestionError {
    #[error("this instance is not the primary")]
    NotPrimary,
    #[error("this instance does not follow a running server")]
    NotFollowing,
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error(transparent)]
    Files(#[from] StepError),
    #[error("failed to compare the passwords")]
    Comparison(#[from] tokio::task::JoinError),
}

fn read_server(agent: &Agent) -> Result<SourceServer, SourceError> {
    let config = agent.config();
    let server = config.source_server().ok_or_else(|| SourceError::Secret("the spec no longer names it".to_owned()))?;
    SourceServer::read(&server.secret_dir, &agent.layout, &slot_name(&agent.identity.pod))
}

/// Never returns in any other cluster.
async fn await_source_server(agent: &Agent) {
    if agent.config_changes().wait_for(|config| config.source_server().is_some()).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// The manifest from before the move may have been applied again, over the volumes with the newest data.
pub(super) fn refuse_member(agent: &Agent) -> StepError {
    let message = "its volume holds the database of an earlier cluster, which may have commits that the source lacks. To go on with that \
        database, delete this PostgresCluster, keep its volumes, and apply it without spec.bootstrap. To copy the source instead, delete \
        the volumes too";
    refuse(agent, Trouble { kind: TroubleKind::PromotedData, message: message.to_owned() })
}

fn refuse(agent: &Agent, trouble: Trouble) -> StepError {
    show_trouble(agent, Some(trouble.clone()));
    StepError::Plan { what: "this instance does not follow the source", why: trouble.message }
}
