//! Finds the connections whose other end acknowledges nothing.
//!
//! The kernel sends no keepalives while it has data to deliver, and then gives up only after 15 minutes. `TCP_USER_TIMEOUT` would shorten
//! that, but it also closes a connection whose other end is alive and only reads slowly. Such an end answers each probe, so this module
//! counts the packets that have got no answer.

use std::{collections::BTreeMap, time::Duration};

/// So many packets in a row must have been lost. One or two are ordinary on a busy network.
const LOST_PACKETS: u32 = 3;

/// Remembers since when each connection has had packets without an answer.
#[derive(Debug)]
pub struct Silence<Connection>(BTreeMap<Connection, Unanswered>);

#[derive(Clone, Copy, Debug)]
struct Unanswered {
    since: Duration,
    packets: u32,
}

impl<Connection> Default for Silence<Connection> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<Connection: Copy + Ord> Silence<Connection> {
    /// Takes the number of unanswered packets of each connection, and returns the connections that have been silent for `limit`.
    pub fn find_dead(
        &mut self,
        unanswered: impl IntoIterator<Item = (Connection, u32)>,
        now: Duration,
        limit: Duration,
    ) -> Vec<Connection> {
        let note = |(connection, packets): (Connection, u32)| {
            // An answer sets the kernel's count back.
            let before = self.0.get(&connection).filter(|before| before.packets <= packets);
            (connection, Unanswered { since: before.map_or(now, |before| before.since), packets })
        };
        self.0 = unanswered.into_iter().filter(|(_, packets)| *packets > 0).map(note).collect();
        let is_dead = |known: &Unanswered| known.packets >= LOST_PACKETS && now.saturating_sub(known.since) >= limit;
        self.0.iter().filter(|(_, known)| is_dead(known)).map(|(connection, _)| *connection).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which a connection with these counts, one each ten seconds, is found dead.
    fn find_end(counts: &[u32]) -> Option<u64> {
        let (mut silence, limit) = (Silence::default(), Duration::from_secs(25));
        let mut samples = (0..).step_by(10).zip(counts);
        let end =
            samples.find(|(at, count)| !silence.find_dead([((), **count)], Duration::from_secs(*at), limit).is_empty());
        end.map(|(at, _)| at)
    }

    #[test]
    fn a_connection_is_dead_only_after_an_unbroken_silence() {
        assert_eq!(find_end(&[0, 2, 5, 6, 7, 7]), Some(40));
        assert_eq!(find_end(&[0; 100]), None, "a slow reader answers every probe");
        assert_eq!(find_end(&[1; 100]), None, "a probe happens to be under way each time");
        assert_eq!(find_end(&[4, 5, 6, 3, 5, 6, 0, 4]), None, "an answer came in between");
    }
}
