//! Copies the data that is not replicated while clients still write, and measures by how much that would lengthen the pause. It runs
//! beside the operator's calls.

use std::time::Duration;

use pgherd_core::moving::findings::tell;
use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::{Session, SqlError};
use tokio::time::Instant;

use crate::{
    MigrationError, connect_here,
    copy::views,
    final_sync::{self, Choice, Occasion, sequences},
    memory::{CutoverDryRun, DryRunMemory, Job, Remembered},
    servers::{
        barrier,
        link::{Link, READ_TIMEOUT},
        pair::Pair,
    },
};

/// Without a request, it runs for at most one part in so many of the time.
const REST_FACTOR: u32 = 50;
const SHORTEST_REST: Duration = Duration::from_secs(60);
/// With a request, a result holds for this long, plus twice as long as it took.
const FRESH: Duration = Duration::from_secs(10);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);

struct Work {
    admin: Session,
    links: Vec<Link>,
    /// Sessions with the databases' own settings, if this cluster follows.
    viewers: Vec<Session>,
    choice: Choice,
    limit: Duration,
    is_requested: bool,
}

/// None while it runs. With a request for a cutover, the result is a recent one. Otherwise the last one stands while the next one is made.
pub(crate) async fn perform_dry_run(
    pair: Pair<'_>,
    choice: Choice,
    is_requested: bool,
    memory: &mut DryRunMemory,
) -> Result<Option<CutoverDryRun>, SqlError> {
    let question = format!("{} {is_requested} {}", pair.we_lead, pair.plan.name_question());
    if memory.question != question {
        *memory = DryRunMemory { question, ..DryRunMemory::default() };
    }
    let is_fresh = memory.last.as_ref().is_some_and(|last| last.recall("").is_some());
    if !is_fresh && memory.job.is_none() {
        let mut viewers = Vec::new();
        for database in &pair.plan.databases {
            if !pair.we_lead {
                viewers.push(connect_here(pair.plan.server, &database.here, READ_TIMEOUT).await?);
            }
        }
        let (admin, links) = (pair.connect_leader().await?, pair.open_links().await?);
        let work = Work { admin, links, viewers, choice, limit: pair.extra_pause(), is_requested };
        memory.job = Some(Job::start(async move { work.run().await.map_err(|error| describe_chain(&error)) }));
    }
    if let Some((outcome, taken)) = Job::finish(&mut memory.job).await {
        let refuse = |why| CutoverDryRun {
            blockers: vec![format!("writes can't move, because the dry run has failed: {why}")],
            ..CutoverDryRun::default()
        };
        let dry_run = outcome.unwrap_or_else(refuse);
        let lasts = if is_requested { FRESH + 2 * taken } else { SHORTEST_REST.max(taken * REST_FACTOR) };
        memory.last = Some(Remembered::new(String::new(), dry_run, lasts));
    }
    let last = memory.last.as_ref().map(|last| last.answer.clone());
    // A blocker stays in the status until it is seen to be gone.
    Ok(last.filter(|last| !is_requested || memory.job.is_none() || !last.blockers.is_empty()))
}

impl Work {
    async fn run(self) -> Result<CutoverDryRun, MigrationError> {
        for link in &self.links {
            sequences::copy(&link.leader, &link.follower, &sequences::read(&link.follower).await?).await?;
        }
        let mut dry_run = self.measure().await?;
        // The first pass may have had more to send than the pause will.
        if dry_run.pause >= self.limit {
            dry_run = self.measure().await?;
        }
        let mut unfilled = Vec::new();
        for (link, own) in self.links.iter().zip(&self.viewers) {
            if self.is_requested {
                self.refresh_views(link, own).await?;
            }
            let is_wanted =
                |view: &String| self.choice.left_out_rows.iter().all(|name| !view.starts_with(&format!("{name} (")));
            unfilled.extend(views::list_unfilled(own).await?.into_iter().filter(is_wanted));
        }
        let what = "writes can't move, because these materialized views could not be filled (correct that, or list them in \
            spec.migration.leaveOut.rows)";
        tell(&mut dry_run.blockers, what, &unfilled);
        Ok(dry_run)
    }

    async fn measure(&self) -> Result<CutoverDryRun, MigrationError> {
        let began = Instant::now();
        let parts = final_sync::copy(&self.links, &self.choice, Occasion::DryRun).await?;
        Ok(CutoverDryRun { blockers: Vec::new(), pause: began.elapsed(), parts })
    }

    async fn refresh_views(&self, link: &Link, own: &Session) -> Result<(), MigrationError> {
        let mut filled = views::list_filled(&link.leader).await?;
        filled.retain(|view, _| !self.choice.left_out_rows.contains(view));
        if filled.is_empty() {
            return Ok(());
        }
        own.execute("SET client_connection_check_interval = '1s'").await?;
        // The rows that the source's refresh has read must be here first. A follower that is stuck blocks the cutover anyway.
        let active = "SELECT FROM pg_replication_slots WHERE active AND database = $1::text AND slot_name ~ '^pgherd_migration_'";
        if !self.admin.query(active, &[&link.leading_database]).await?.is_empty()
            && !barrier::pass(&self.admin, &[&link.leading_database], CATCH_UP_TIMEOUT).await?
        {
            return Err(MigrationError::Waits("this cluster does not catch up".to_owned()));
        }
        Ok(views::fill(own, filled).await?)
    }
}

/// The blocker if the pause would grow by `limit` or more. `parts` are all that lengthens it, with their names for people.
pub(crate) fn refuse_pause(pause: Duration, mut parts: Vec<(Duration, String)>, limit: Duration) -> Option<String> {
    if pause < limit {
        return None;
    }
    parts.sort_by_key(|(time, _)| std::cmp::Reverse(*time));
    let longest =
        Vec::from_iter(parts.into_iter().take(10).filter(|(time, _)| *time >= pause / 20).map(|(_, name)| name));
    Some(format!(
        "writes can't move, because the pause would be more than {} s longer (raise spec.migration.maxExtraPauseSeconds above \
         status.migration.extraPauseSeconds, or set leaveOut.rows or leaveOut.largeObjects): {}",
        limit.as_secs(),
        if longest.is_empty() { "many small tables".to_owned() } else { longest.join("; ") }
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_lengthens_the_pause_noticeably_is_named() {
        let seconds = Duration::from_secs;
        let parts = vec![
            (Duration::from_millis(5), "tiny".to_owned()),
            (seconds(3), "small".to_owned()),
            (seconds(9), "large".to_owned()),
        ];
        assert!(
            refuse_pause(seconds(12), parts.clone(), seconds(10)).is_some_and(|why| why.ends_with("): large; small"))
        );
        assert_eq!(refuse_pause(seconds(12), parts, seconds(13)), None);
    }
}
