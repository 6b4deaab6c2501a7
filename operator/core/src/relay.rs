//! Where a relay leads a new connection, and when it closes an existing one.
//!
//! A relay chooses among the endpoints of a Service as kube-proxy does. Unlike kube-proxy, it closes the connections to an endpoint that
//! has been replaced, because a lost node can't close them itself.

use std::{collections::BTreeMap, net::IpAddr};

/// The port of a relay's pod that leads to the poolers. PostgreSQL's usual port leads to the primary.
pub const POOLED_PORT: u16 = 6432;

/// The state of one pod behind a Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndpointState {
    /// It takes new connections.
    Ready,
    /// Its pod is being deleted, and still serves.
    Terminating,
    /// Its pod is not ready. It may still serve its clients, for example if its node has only lost the API server.
    NotReady,
    /// Its pod is not ready, and its address does not answer.
    Silent,
}

/// The pods behind one Service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoints(pub BTreeMap<IpAddr, EndpointState>);

impl Endpoints {
    /// The addresses that take new connections: the ready ones, or else those that are terminating.
    #[must_use]
    pub fn list_serving(&self) -> Vec<IpAddr> {
        let ready = self.list(EndpointState::Ready);
        if ready.is_empty() { self.list(EndpointState::Terminating) } else { ready }
    }

    /// The addresses whose connections would be closed if they did not answer.
    #[must_use]
    pub fn list_suspected(&self) -> Vec<IpAddr> {
        if self.has_ready() { self.list(EndpointState::NotReady) } else { Vec::new() }
    }

    /// Whether the connections to this address are to be closed. That helps only if their clients can connect to another one.
    #[must_use]
    pub fn is_replaced(&self, address: IpAddr) -> bool {
        self.has_ready() && self.0.get(&address).is_none_or(|state| *state == EndpointState::Silent)
    }

    fn has_ready(&self) -> bool {
        self.0.values().any(|state| *state == EndpointState::Ready)
    }

    fn list(&self, wanted: EndpointState) -> Vec<IpAddr> {
        self.0.iter().filter(|(_, state)| **state == wanted).map(|(address, _)| *address).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{EndpointState::*, *};

    fn at(number: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, number])
    }

    fn endpoints(states: &[EndpointState]) -> Endpoints {
        Endpoints((1..).map(at).zip(states.iter().copied()).collect())
    }

    #[test]
    fn new_connections_go_to_a_terminating_pod_only_if_none_is_ready() {
        assert_eq!(endpoints(&[Terminating, Ready, NotReady, Ready]).list_serving(), [at(2), at(4)]);
        assert_eq!(endpoints(&[NotReady, Terminating, Silent]).list_serving(), [at(2)]);
        assert!(endpoints(&[NotReady, Silent]).list_serving().is_empty());
    }

    #[test]
    fn connections_are_closed_only_if_their_pod_is_gone_or_silent_and_another_is_ready() {
        let all = endpoints(&[Ready, Terminating, NotReady, Silent]);
        assert_eq!([1, 2, 3, 4, 5].map(|number| all.is_replaced(at(number))), [false, false, false, true, true]);
        for states in [&[][..], &[Silent], &[Silent, Terminating, NotReady]] {
            assert!(!endpoints(states).is_replaced(at(1)), "{states:?}");
        }
    }

    #[test]
    fn a_pod_that_is_not_ready_is_tried_only_if_another_could_take_its_clients() {
        assert_eq!(endpoints(&[NotReady, Ready, Silent]).list_suspected(), [at(1)]);
        assert!(endpoints(&[NotReady, Terminating]).list_suspected().is_empty());
    }
}
