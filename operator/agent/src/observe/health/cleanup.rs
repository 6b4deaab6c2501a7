//! Reports on the primary that transaction IDs are running out, and what keeps PostgreSQL from reusing them or from removing WAL.
//! It only reads, so it uses no transaction ID itself. Its report has no figures, so it changes only when something happens (I9).

mod holders;

use pgherd_core::agent_api::Wraparound;
use tokio::time::Instant;

use self::holders::{Standstills, observe_holders};
use super::{TIMEOUT, await_next_check};
use crate::{
    base::causes::describe_chain,
    postgres::sql::{Session, SqlError},
    state::agent::Agent,
};

/// PostgreSQL assigns no transaction ID once a database has this age (`SetTransactionIdLimit`).
const STOP_AGE: i32 = i32::MAX - 3_000_000;
/// The warning begins halfway, as the alert does.
const WARNING_AGE: i32 = 1 << 30;
/// If autovacuum is set to begin later than that, it gets this many IDs to finish.
const VACUUM_MARGIN: i32 = 100_000_000;

/// PostgreSQL ignores a database whose deletion was interrupted, which has the connection limit -2.
const AGES: &str = "SELECT datname::text, age(datfrozenxid), current_setting('autovacuum_freeze_max_age')::int, \
    mxid_age(datminmxid), current_setting('autovacuum_multixact_freeze_max_age')::int \
    FROM pg_database WHERE datconnlimit <> -2 ORDER BY 2 DESC, 1";

/// How many IDs were assigned since the oldest one of a database, and at which age autovacuum freezes it.
#[derive(Clone, Copy)]
struct Age {
    now: i32,
    vacuum_at: i32,
}

impl Age {
    fn is_alarming(self) -> bool {
        self.now >= WARNING_AGE.max(self.vacuum_at.saturating_add(VACUUM_MARGIN))
    }
}

fn decide_wraparound(database: String, transactions: Age, multixacts: Age) -> Option<Wraparound> {
    let is_near = transactions.is_alarming() || multixacts.is_alarming();
    is_near.then_some(Wraparound { database, is_reached: transactions.now >= STOP_AGE })
}

#[derive(Clone, Default, PartialEq)]
struct Report {
    wraparound: Option<Wraparound>,
    blockers: Vec<String>,
}

/// Never ends.
pub(super) async fn keep_reporting(agent: &Agent) {
    let (mut standstills, shown) = (Standstills::default(), agent.board.status().health);
    let mut reported = Report { wraparound: shown.wraparound, blockers: shown.cleanup_blockers };
    loop {
        let is_primary = agent.board.status().is_primary;
        let found = if is_primary { observe(agent, &mut standstills).await } else { Ok(Report::default()) };
        match found {
            Ok(report) if report == reported => {}
            Ok(report) => {
                reported = report.clone();
                agent.board.update(|status| {
                    (status.health.wraparound, status.health.cleanup_blockers) = (report.wraparound, report.blockers);
                });
            }
            Err(error) => tracing::warn!(error = %describe_chain(&error), "failed to read the age of transaction IDs"),
        }
        // A promotion and a repair should both show within seconds.
        let soon = !is_primary || reported != Report::default();
        await_next_check(agent, &agent.server.postgres.log().clues.wraparound, soon).await;
    }
}

async fn observe(agent: &Agent, standstills: &mut Standstills) -> Result<Report, SqlError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let wraparound = session.query(AGES, &[]).await?.iter().find_map(|row| {
        let age = |column: usize| Age { now: row.get(column), vacuum_at: row.get(column + 1) };
        decide_wraparound(row.get(0), age(1), age(3))
    });
    Ok(Report { wraparound, blockers: standstills.name_blockers(observe_holders(&session).await?, Instant::now()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_begins_halfway_unless_autovacuum_is_set_to_begin_later() {
        let millions = |now: i32, vacuum_at: i32| Age { now: now * 1_000_000, vacuum_at: vacuum_at * 1_000_000 };
        let judge = |transactions, multixacts| {
            decide_wraparound(String::new(), transactions, multixacts).map(|it| it.is_reached)
        };
        let young = millions(0, 400);
        assert_eq!([1_000, 1_100, 2_145].map(|age| judge(millions(age, 200), young)), [None, Some(false), Some(true)]);
        assert_eq!([2_050, 2_100].map(|age| judge(millions(age, 2_000), young)), [None, Some(false)]);
        assert_eq!(judge(young, millions(2_145, 400)), Some(false), "most writes need no multixact");
    }
}
