//! Where the primary role stands, as one value instead of the register's separate fields.

use super::register::Register;

/// The state of the primary role. Where several would apply, the later one in this list counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleState {
    /// The register names no holder: the cluster is new, or its register was lost.
    Unheld,
    /// The holder has the role, and nobody has asked for it.
    Held,
    /// The holder is asked to stop. It may still serve.
    HandingOver,
    /// The holder has said that its PostgreSQL is down.
    Released,
    /// A failover has begun, and nobody has claimed the next term yet.
    Sealing,
}

impl RoleState {
    /// Nobody may serve in the register's term any more.
    #[must_use]
    pub fn is_term_over(self) -> bool {
        matches!(self, Self::Released | Self::Sealing)
    }

    /// The term is over, or the holder is asked to end it.
    #[must_use]
    pub fn is_moving(self) -> bool {
        self == Self::HandingOver || self.is_term_over()
    }
}

impl Register {
    /// The state of the primary role.
    #[must_use]
    pub fn state(&self) -> RoleState {
        if self.is_sealing() {
            RoleState::Sealing
        } else if self.released {
            RoleState::Released
        } else if self.handover.is_some() {
            RoleState::HandingOver
        } else if self.holder.is_some() {
            RoleState::Held
        } else {
            RoleState::Unheld
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::register::{Handover, Holder, Term};

    #[test]
    fn each_step_of_a_switchover_outranks_the_steps_before_it() {
        let describe =
            |register: &Register| (register.state(), register.state().is_moving(), register.state().is_term_over());
        let mut register = Register::default();
        assert_eq!(describe(&register), (RoleState::Unheld, false, false));
        register.holder = Some(Holder::default());
        assert_eq!(describe(&register), (RoleState::Held, false, false));
        register.handover = Some(Handover { target: None, reason: String::new(), demotion: None });
        assert_eq!(describe(&register), (RoleState::HandingOver, true, false));
        register.released = true;
        assert_eq!(describe(&register), (RoleState::Released, true, true));
        register.seal_term = Term(1);
        assert_eq!(describe(&register), (RoleState::Sealing, true, true));
    }
}
