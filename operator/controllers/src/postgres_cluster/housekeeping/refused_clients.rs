//! Tells whoever watches a cluster that a client was refused for coming without TLS: the client itself reads only "no encryption", which does not
//! say what to do.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kube::runtime::events::EventType;
use pgherd_core::agent_api::PlainRefusals;

use super::{HousekeepingInput, HousekeepingTask};
use crate::postgres_cluster::apply::Applied;

/// One Event in this time.
const PAUSE_MS: u64 = 60_000;

/// Remembers what it has told, by the pod's UID.
#[derive(Debug, Default)]
pub(super) struct TellRefusedClients {
    counts: BTreeMap<String, u64>,
    told_at_ms: Option<u64>,
}

impl TellRefusedClients {
    /// The newest refusal that nobody was told of.
    fn find_news<'a>(&mut self, seen: &[(&str, &'a PlainRefusals)], now_ms: u64) -> Option<&'a str> {
        if self.told_at_ms.is_some_and(|at| now_ms.saturating_sub(at) < PAUSE_MS) {
            return None;
        }
        let news = seen.iter().find(|(pod, refusals)| refusals.count > self.counts.get(*pod).copied().unwrap_or(0));
        let last = news.map(|(_, refusals)| refusals.last.as_str());
        self.counts = seen.iter().map(|(pod, refusals)| ((*pod).to_owned(), refusals.count)).collect();
        if last.is_some() {
            self.told_at_ms = Some(now_ms);
        }
        last
    }
}

#[async_trait]
impl HousekeepingTask for TellRefusedClients {
    /// Publishes an Event where there is something new.
    async fn run(&mut self, input: HousekeepingInput<'_>, _: &mut Applied) {
        let HousekeepingInput { context, cluster, observed, now, .. } = input;
        let seen: Vec<(&str, &PlainRefusals)> =
            observed.pods.iter().filter_map(|pod| Some((pod.uid.as_str(), &pod.status()?.plain_refusals))).collect();
        let Some(client) = self.find_news(&seen, now.monotonic_ms) else { return };
        let note = format!(
            "refused a client without TLS ({client}): set sslmode=require in the client, or allow such connections with spec.tls.mode: Optional"
        );
        context.recorder.publish(&cluster.reference, EventType::Warning, "PlainConnectionRefused", "Connect", &note);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_refusal_is_told_once_and_not_more_often_than_anybody_reads() {
        let refusals = |count, last: &str| PlainRefusals { count, last: last.to_owned() };
        let mut memory = TellRefusedClients::default();
        let (none, one, two) = (refusals(0, ""), refusals(1, "a"), refusals(2, "b"));
        assert_eq!(memory.find_news(&[("x", &none)], 0), None);
        assert_eq!(memory.find_news(&[("x", &one)], 1_000), Some("a"));
        assert_eq!(memory.find_news(&[("x", &two)], 2_000), None, "too soon");
        assert_eq!(memory.find_news(&[("x", &two)], 70_000), Some("b"));
        assert_eq!(memory.find_news(&[("x", &two)], 140_000), None, "told already");
    }
}
