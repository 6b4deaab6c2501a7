//! The parts of the benchmark: what each does to the clusters, and which figures it reports.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use clap::ValueEnum;
use nix::sys::signal::Signal;
use tokio::time::{Instant, sleep};

use crate::{
    clusters::{create_all, mend, spoil, wait_at_rest},
    error::Result,
    fake_nodes::database::Loss,
    fleet::{Cluster, Fleet, Seen, Tally},
    losses::{lose_all, lose_in_turn, lose_zone, report_reactions},
    meter::{observe_processors, observe_requests, report_memory},
    operator::{Operator, Route},
    report::Report,
};

const LOST_AT_ONCE: usize = 50;
/// Primaries that are lost to see how the operator reacts beside another trouble.
const PROBES: usize = 10;

/// In the order in which they run.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    /// the clusters are made (in every run)
    Create,
    /// nothing happens
    Rest,
    /// primaries release their Leases
    Released,
    /// primaries fall silent
    Silent,
    /// 50 primaries, or half of all, fall silent at once
    Many,
    /// one pod of each cluster falls silent, and every third of them is a primary
    Zone,
    /// the leader is stopped, and its successor killed
    Leader,
    /// the leader is killed, and three primaries fall silent at the same moment
    Together,
    /// one object can't be read, a new leader starts, and other primaries release their Leases
    Unreadable,
    /// the API server answers late, and primaries release their Leases
    Slow,
}

struct Bench<'a> {
    fleet: &'a Fleet,
    report: &'a mut Report,
    operator: Operator,
}

pub(crate) async fn measure(fleet: &Fleet, report: &mut Report) -> Result<()> {
    let mut bench = Bench { fleet, report, operator: Operator::start(fleet, 0, Route::Direct).await? };
    let chosen = &fleet.args.parts;
    for part in Part::value_variants() {
        if *part == Part::Create || chosen.is_empty() || chosen.contains(part) {
            bench.measure(*part).await?;
        }
    }
    Ok(())
}

impl<'a> Bench<'a> {
    async fn measure(&mut self, part: Part) -> Result<()> {
        let fleet = self.fleet;
        if let Some(value) = part.to_possible_value() {
            self.report.begin(value.get_name(), &value.get_help().map(ToString::to_string).unwrap_or_default());
        }
        if part == Part::Slow {
            // Only now, so that no other part pays for the relay.
            self.operator.replace(fleet, Signal::SIGTERM, Route::Relayed).await?;
        }
        if part != Part::Create {
            wait_at_rest(fleet, &fleet.clusters).await?;
        }
        for cluster in &fleet.clusters {
            cluster.seen().tally = Tally::default();
        }
        let pid = self.operator.pid;
        let before = observe_processors(fleet, Some(pid))?;
        let losses = fleet.args.losses.unwrap_or(fleet.clusters.len().clamp(3, 100));
        let outcome = match part {
            Part::Create => self.create().await,
            Part::Rest => self.rest().await,
            Part::Released => self.lose(&fleet.clusters, losses, Loss::Released).await,
            Part::Silent => self.lose(&fleet.clusters, losses, Loss::Silent).await,
            Part::Many => self.lose_many().await,
            Part::Zone => lose_zone(&fleet.clusters).await.map(|reactions| report_reactions(self.report, &reactions)),
            Part::Leader => self.change_leaders().await,
            Part::Together => self.lose_with_leader().await,
            Part::Unreadable => self.spoil_one().await,
            Part::Slow => self.slow_down().await,
        };
        // Also after a failure: they say who had the processors.
        let after = observe_processors(fleet, (self.operator.pid == pid).then_some(pid));
        let reported = after.map(|after| after.report_since(&before, "millicores", self.report));
        if part != Part::Create {
            self.report_others();
        }
        outcome.and(reported).and(self.report_health())
    }

    async fn create(&mut self) -> Result<()> {
        let began = Instant::now();
        let outcome = create_all(self.fleet).await;
        let ready = self.fleet.clusters.iter().filter(|cluster| cluster.is_settled());
        self.report.count("clusters that are Ready", ready.count() as u64);
        self.report.time("time", began.elapsed());
        outcome
    }

    async fn rest(&mut self) -> Result<()> {
        let began = Instant::now();
        let before = observe_requests(self.fleet).await?;
        sleep(Duration::from_secs(self.fleet.args.rest_seconds)).await;
        observe_requests(self.fleet).await?.report_since(&before, "a second", self.report);
        let asked: u64 = self.fleet.clusters.iter().map(|cluster| cluster.seen().tally.requests).sum();
        self.report.add("requests to agents", asked as f64 / began.elapsed().as_secs_f64(), "a second");
        Ok(())
    }

    async fn lose(&mut self, clusters: &[Arc<Cluster>], count: usize, loss: Loss) -> Result<()> {
        report_reactions(self.report, &lose_in_turn(self.fleet, clusters, count, loss).await?);
        Ok(())
    }

    async fn lose_many(&mut self) -> Result<()> {
        let reactions = lose_all(self.victims(LOST_AT_ONCE), Loss::Silent, Duration::ZERO).await?;
        report_reactions(self.report, &reactions);
        Ok(())
    }

    async fn change_leaders(&mut self) -> Result<()> {
        self.change_leader(Signal::SIGTERM).await?;
        wait_at_rest(self.fleet, &self.fleet.clusters).await?;
        self.change_leader(Signal::SIGKILL).await?;
        // What a new leader does to the clusters shows only after it has asked them.
        wait_at_rest(self.fleet, &self.fleet.clusters).await
    }

    async fn change_leader(&mut self, signal: Signal) -> Result<()> {
        let took = self.operator.replace(self.fleet, signal, Route::Direct).await?;
        self.report.time(&format!("before {signal}: the successor reads all objects"), took.standing_by);
        self.report.time(&format!("from {signal} until it leads"), took.leading);
        self.report.time(&format!("from {signal} until it has asked every agent"), took.in_hand);
        Ok(())
    }

    async fn lose_with_leader(&mut self) -> Result<()> {
        let (fleet, started_at) = (self.fleet, Instant::now());
        // The first, the middle and the last one, so that the order of a new leader's list does not matter.
        let victims: Vec<_> =
            fleet.clusters.iter().step_by((fleet.clusters.len().saturating_sub(1) / 2).max(1)).cloned().collect();
        let successor = self.operator.start_successor(fleet, Route::Direct).await?;
        let (took, reactions) = tokio::try_join!(
            self.operator.hand_over(fleet, Signal::SIGKILL, successor, started_at),
            lose_all(&victims, Loss::Silent, Duration::ZERO)
        )?;
        self.report.time("until the successor leads", took.leading);
        report_reactions(self.report, &reactions);
        Ok(())
    }

    async fn spoil_one(&mut self) -> Result<()> {
        let (spoilt, victims) = (&self.fleet.clusters[0], self.victims(PROBES));
        spoilt.seen().tally.is_victim = true;
        spoil(self.fleet, spoilt).await?;
        // A new one meets the object in a list, which could fail as a whole.
        self.change_leader(Signal::SIGTERM).await?;
        self.lose(victims, victims.len(), Loss::Released).await?;
        mend(self.fleet, spoilt).await
    }

    async fn slow_down(&mut self) -> Result<()> {
        let (fleet, victims) = (self.fleet, self.victims(PROBES));
        self.report.time("added to each answer", Duration::from_millis(fleet.args.slow_ms));
        fleet.is_api_slow.store(true, Relaxed);
        // Queues need time to build up.
        sleep(Duration::from_secs(fleet.args.rest_seconds) / 2).await;
        let outcome = self.lose(victims, victims.len(), Loss::Released).await;
        fleet.is_api_slow.store(false, Relaxed);
        outcome
    }

    /// The last clusters; at most half, so that there are others.
    fn victims(&self, most: usize) -> &'a [Arc<Cluster>] {
        let all = &self.fleet.clusters;
        &all[all.len() - most.min(all.len() / 2)..]
    }

    /// What became of the clusters to which nothing was done.
    fn report_others(&mut self) {
        let others = || self.fleet.clusters.iter().map(|cluster| cluster.seen()).filter(|seen| !seen.tally.is_victim);
        let Some(unasked) = others().map(|seen| seen.longest_unasked()).max() else { return };
        let count = |counts: fn(&Seen) -> bool| others().filter(|seen| counts(seen)).count() as u64;
        self.report.count("untouched clusters: with a failover", count(|seen| seen.tally.sealed_at.is_some()));
        self.report.count("untouched clusters: not Ready for a time", count(|seen| seen.tally.was_unready));
        self.report.time("untouched clusters: longest without a request to an agent", unasked);
    }

    fn report_health(&mut self) -> Result<()> {
        let troubles = [
            ("errors of the fake nodes", self.fleet.errors.swap(0, Relaxed)),
            ("renewals later than the fencing time", self.fleet.late_renewals.swap(0, Relaxed)),
            ("leads that this operator has lost so far", self.operator.count_lost_leads()?),
        ];
        for (name, count) in troubles.into_iter().filter(|(_, count)| *count > 0) {
            self.report.count(name, count);
        }
        report_memory(self.operator.pid, self.report)
    }
}
