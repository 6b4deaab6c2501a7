//! Carries out what [`crate::decide::decide_local`] decided, one step at a time. Each step reads the register again
//! before it changes anything that can't be taken back, and may be cut off at any point: the next decision starts from
//! what is then there.

pub mod bootstrap;
pub mod build_replica;
pub mod catch_up;
pub mod content;
pub mod data_dir;
pub mod demote;
mod destroyed_wal;
mod download;
pub mod failing;
pub mod follow;
pub mod former_data;
mod gate;
mod housekeeping;
pub mod hung;
pub mod in_place;
pub mod lead;
pub mod lower;
pub mod origin;
mod own_access;
pub mod promote;
pub mod rebuild;
mod recycled_wal;
pub mod reindex;
pub mod rejoin;
mod relink;
pub mod replace;
pub mod replay_end;
pub(crate) mod room;
pub mod seal;
mod stale_hints;
pub mod standby;
pub mod stop;
pub(crate) mod subscriptions;
pub mod unreadable;
pub mod upgrade;
pub mod upstream;
pub(crate) mod used_restores;

use pgherd_core::{agent_api::Phase, cluster::register::Register};

use crate::{
    decide::LocalStep,
    state::{agent::Agent, error::StepError},
};

/// Carries out one step. After an error the same step will be decided again.
pub async fn execute(agent: &Agent, register: &Register, step: LocalStep) -> Result<(), StepError> {
    if register.term >= agent.board.status().sealed_term {
        catch_up::end(agent).await;
    }
    if former_data::settle(agent, register).await? {
        agent.wake.notify_one();
        return Ok(());
    }
    if !matches!(step, LocalStep::StartPrimary | LocalStep::KeepPrimary) {
        agent.server.housekeeping.lock().await.is_data_new =
            matches!(step, LocalStep::Bootstrap | LocalStep::Restore(_));
    }
    match step {
        LocalStep::Wait(why) => {
            stop::show_waiting(agent, &why);
            Ok(())
        }
        LocalStep::Fail(why) => {
            agent.board.set_phase(Phase::Failed, why);
            Ok(())
        }
        LocalStep::StopNow(why) => {
            stop::stop_now(agent, &why).await;
            Ok(())
        }
        LocalStep::Release(why) => stop::release(agent, register.term, &why).await,
        LocalStep::HandOver(why) => stop::hand_over(agent, register.term, &why).await,
        LocalStep::Bootstrap => {
            let source = agent.config().bootstrap.clone();
            Box::pin(bootstrap::bootstrap(agent, register, source)).await
        }
        LocalStep::Demote => Box::pin(demote::demote(agent, register)).await,
        LocalStep::CopySource => Box::pin(standby::copy::copy_source(agent)).await,
        LocalStep::Follow => Box::pin(standby::follow::follow(agent)).await,
        LocalStep::Adopt { system_id } => Box::pin(standby::adopt::adopt(agent, &system_id)).await,
        LocalStep::TakeOver => Box::pin(standby::take_over::take_over(agent, register)).await,
        LocalStep::Join { upstream } => Box::pin(standby::join::join(agent, register, &upstream)).await,
        LocalStep::Restore(checked) => Box::pin(in_place::restore(agent, register, &checked)).await,
        LocalStep::Upgrade(version) => Box::pin(upgrade::upgrade(agent, register, version)).await,
        LocalStep::StartPrimary => lead::start(agent, register).await,
        LocalStep::ContinueTimeline => lead::continue_timeline(agent, register).await,
        LocalStep::KeepPrimary => lead::keep(agent, register).await,
        LocalStep::Promote => promote::promote(agent, register).await,
        LocalStep::StartStandby { upstream } => follow::start(agent, register, upstream.as_deref()).await,
        LocalStep::SetUpstream { upstream } => follow::set_upstream(agent, register, upstream.as_deref()).await,
        LocalStep::KeepReplica { upstream } => follow::keep(agent, register, &upstream).await,
        LocalStep::BuildReplica { upstream } => Box::pin(build_replica::build(agent, register, &upstream)).await,
        LocalStep::Rejoin { upstream } => Box::pin(rejoin::rejoin(agent, register, &upstream)).await,
        LocalStep::Seal => seal::promise(agent, register.seal_term).await.map(drop),
    }
}
