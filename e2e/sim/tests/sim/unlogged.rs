//! An unlogged table with rows, and the restart in place that keeps them (I27). The agent finds such rows by their files, so its report
//! is restated here.

use std::{sync::Arc, time::Duration};

use pgherd_core::agent_api::UnloggedReport;
use tokio::time::sleep;

use crate::{
    changes::Change,
    changes_tests::find_line,
    default_mode_tests::{cluster, play},
    faults::{Fault, Planned, Whom},
    incidents::plan,
    run::{Mode, Report, Scenario},
    stateful_set::DEFAULT_CLASS,
    world::World,
};

/// The words in the trace when a recovery deletes the rows.
pub(crate) const EMPTIED: &str = "the unlogged table is emptied";

/// Which agents report the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reporter {
    All,
    /// The present pod of the primary says nothing, like an agent of 0.12.0.
    NotThePrimary,
}

/// Gives this instance the rows, and keeps the reports of all instances current from now on.
pub(crate) fn fill_unlogged_table(world: &Arc<World>, ordinal: u32, reporter: Reporter) {
    let Some(primary) = world.running().into_iter().find(|it| it.pod == format!("shop-{ordinal}")) else { return };
    if let Some(server) = primary.server() {
        server.with(|data| data.has_unlogged_rows = true);
    }
    let (world, silent) = (Arc::clone(world), (reporter == Reporter::NotThePrimary).then(|| primary.uid.clone()));
    tokio::spawn(async move {
        while !world.is_stopping() {
            for instance in world.running() {
                let relations = vec!["app.public.cache".to_owned()];
                let has_rows = instance.server().is_some_and(|server| server.with(|data| data.has_unlogged_rows));
                let used = if has_rows { relations.clone() } else { Vec::new() };
                let report =
                    (silent.as_ref() != Some(&instance.uid)).then_some(UnloggedReport::Found { relations, used });
                instance.agent.board.update(|status| status.health.unlogged = report);
            }
            sleep(Duration::from_secs(2)).await;
        }
    });
}

/// Two thirds of the draws that change the spec have such rows, so that restarts in place meet all kinds of faults.
pub(crate) fn draw_unlogged_rows(seed: u64, faults: &[Planned]) -> Option<Planned> {
    let changes = faults.iter().any(|planned| matches!(planned.fault, Fault::Change(_) | Fault::ChangeAndUndo(_)));
    (changes && seed % 3 != 1).then(|| plan(Fault::UnloggedRows(Reporter::All), 0, 0))
}

fn play_with_rows(mode: Mode, instances: u32, reporter: Reporter, faults: &[Planned]) -> Report {
    let faults = [&[plan(Fault::UnloggedRows(reporter), 0, 0)], faults].concat();
    play(Scenario { mode, ..cluster(instances, faults) })
}

fn keeps_rows(report: &Report) -> bool {
    find_line(report, EMPTIED).is_none() && find_line(report, "took over from").is_none()
}

#[test]
fn a_rollout_that_keeps_the_volume_keeps_the_unlogged_rows() {
    let changes = [Change::Parameter, Change::Image("other/postgres:17"), Change::WalVolume(DEFAULT_CLASS)];
    for (mode, instances) in [(Mode::Preferred, 2), (Mode::Required, 2), (Mode::Preferred, 3), (Mode::Off, 3)] {
        for change in changes {
            let report = play_with_rows(mode, instances, Reporter::All, &[plan(Fault::Change(change), 5, 1)]);
            assert!(keeps_rows(&report) && report.terms == 2 && report.remarks.is_empty(), "{report}");
            assert_eq!(find_line(&report, "is not on the primary's history"), None, "{report}");
        }
    }
}

#[test]
fn a_primary_that_does_not_report_its_rows_keeps_them_too() {
    for (mode, instances) in [(Mode::Required, 2), (Mode::Preferred, 3)] {
        let change = plan(Fault::Change(Change::Image("other/postgres:17")), 5, 1);
        let report = play_with_rows(mode, instances, Reporter::NotThePrimary, &[change]);
        assert!(keeps_rows(&report) && report.terms == 2, "{report}");
    }
}

#[test]
fn an_operator_may_die_at_any_write_of_a_restart_in_place() {
    for (n, before) in (1..=12).flat_map(|n| [(2 * n, true), (2 * n + 1, false)]) {
        let change = plan(Fault::Change(Change::Image("other/postgres:17")), 5, 1);
        let report = play_with_rows(
            Mode::Preferred,
            2,
            Reporter::All,
            &[change, plan(Fault::OperatorDies { n, before }, 15, 40)],
        );
        assert!(keeps_rows(&report), "{report}");
    }
}

#[test]
fn a_replica_takes_over_a_minute_after_the_new_pod_of_the_primary_has_found_no_node() {
    let faults = [plan(Fault::Change(Change::Image("other/postgres:17")), 5, 1), plan(Fault::NoNodeForPrimary, 0, 200)];
    let report = play_with_rows(Mode::Preferred, 2, Reporter::All, &faults);
    assert!((60..80).contains(&report.longest_gap.as_secs()) && report.lost_until.is_none(), "{report}");
    assert!(find_line(&report, "with empty unlogged tables").is_some(), "{report}");
}

#[test]
fn no_failover_drain_or_requested_switchover_waits_for_the_rows_and_each_reports_them() {
    let class = Fault::Change(Change::StorageClass("fast"));
    for fault in [Fault::DeletePod(Whom::Primary), Fault::Drain(Whom::Primary), Fault::Switchover(None), class] {
        let report = play_with_rows(Mode::Preferred, 3, Reporter::All, &[plan(fault, 5, 15)]);
        assert!(report.longest_gap < Duration::from_secs(10), "{report}");
        assert!(find_line(&report, "with empty unlogged tables").is_some(), "{report}");
    }
}
