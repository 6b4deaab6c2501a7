//! Failover: when the holder is suspected, and which single step comes next. Level-triggered: everything follows from
//! the register and from what answers now, so that any replica of the operator can go on where another one stopped.

pub mod admission;
pub mod catch_up;
pub mod changes;
pub mod discarded;
mod divergence;
pub mod election;
pub mod failover;
pub mod failsafe;
pub mod force;
pub mod former_primary;
pub mod gate;
pub mod in_place;
pub mod lag;
pub mod mark;
pub mod observation;
pub mod preferred;
pub mod promotions;
pub mod quorum;
pub mod rebuild;
pub mod register;
pub mod removal;
pub mod restore;
pub mod retirement;
pub mod rollback;
pub mod rollout;
pub mod slowness;
pub mod standby;
pub mod state;
pub mod suspicion;
pub mod switchover;
pub mod transitions;
pub mod upgrade;
pub mod used_restores;
pub mod view;
pub mod wal_rate;
mod witnesses;
