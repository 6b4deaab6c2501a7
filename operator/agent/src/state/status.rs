//! Turns samples and the local state into what the status shows. Shows only what was observed: a server that does not
//! answer is shown as down, not as it last was.

use std::collections::BTreeMap;

use pgherd_backup::wal::find_origin;
use pgherd_core::{
    agent_api::{AppliedQuorum, Defect, Receiver, Replayed, SlotState, VolumeContent},
    cluster::slowness::find_stall,
    postgres::{
        outdated::find_outdated,
        timeline::{TimelineHistory, TimelineId},
    },
};

use crate::{
    base::{layout::Layout, status_board::Board},
    postgres::{
        config::{Role, copies_slots, observe_altered_settings},
        own_access::OwnAccess,
        probe::{ReceiverSample, Sample},
        slot_files::{observe_copies, observe_logical_slots},
    },
    state::agent::Agent,
    volume::{folders::may_exist, inherited::read_text, local_state::LocalState, observe_scarcity, wal_dir},
};

/// The history of the WAL that a running server holds.
#[must_use]
pub fn observe_history(layout: &Layout, sample: &Sample) -> Option<TimelineHistory> {
    let named = sample.wal_file.as_deref().and_then(|name| wal_dir::parse_segment_name(name, sample.segment_bytes));
    let timeline = match named {
        Some((timeline, _)) => timeline,
        None => wal_dir::timeline_at(&layout.pgdata, sample.received, sample.segment_bytes)?,
    };
    (timeline > TimelineId(0)).then(|| wal_dir::observe_history(&layout.pgdata, timeline))
}

/// None while the data directory is being made, because it has the origin of its source until then.
#[must_use]
pub fn observe_origin(layout: &Layout, timeline: TimelineId) -> Option<String> {
    let text = read_text(&layout.pgdata.join("pg_wal").join(format!("{timeline}.history")));
    find_origin(&text).filter(|_| !may_exist(&layout.building_marker())).map(str::to_owned)
}

pub fn show_sample(agent: &Agent, sample: &Sample) {
    let history = observe_history(&agent.layout, sample);
    if let Some((term, history)) = agent.lease.led_term().zip(history.as_ref()) {
        let is_stalled = find_stall(agent.board.status().slowness).is_some();
        agent.server.note_mark(term, agent.lease.known_mark(), history, sample, is_stalled);
    }
    let receiver = sample.receiver.as_ref().map(|receiver| build_receiver(agent, receiver));
    let (quorum, late_replicas) = (agent.server.quorum(), agent.server.note_lateness(sample));
    if late_replicas != agent.board.status().health.late_replicas {
        tracing::info!(members = ?late_replicas, "the list of replicas that take too long to flush WAL has changed");
    }
    let altered = observe_altered_settings(&agent.layout);
    let outdated = find_outdated(
        &sample.pending_restart,
        &sample.sizes,
        &agent.config().parameters,
        sample.server_version / 10_000,
    );
    // Only what the server runs with is shown: the names in its own setting are those that were written.
    let in_effect = !sample.in_recovery && sample.synchronous_standby_names == quorum.names && quorum.barrier.is_some();
    let applied = in_effect.then(|| AppliedQuorum {
        voters: quorum.members.clone(),
        acks: quorum.acks,
        barrier_passed: quorum.passed,
    });
    let scarce = observe_scarcity(&agent.layout, sample.segment_bytes, agent.board.status().volume_nearly_full);
    // Files are read before the board is locked: a disk that hangs must not block the tasks that report it.
    let logical_slots = if sample.in_recovery { Ok(Vec::new()) } else { observe_logical_slots(&agent.layout.pgdata) };
    let slots = observe_slot_states(&agent.layout, sample);
    let origin =
        history.as_ref().filter(|_| !sample.in_recovery).and_then(|it| observe_origin(&agent.layout, it.timeline));
    let refuses_clients = agent.server.role().is_some_and(|role| role.is_closed_standby());
    let replayed = sample.next_xid.zip(sample.last_commit.max(sample.checkpoint_at));
    agent.board.update(|status| {
        // These figures change all the time on a replica that is not sealed.
        let is_sealed = status.sealed_term > status.term;
        status.health.replayed = replayed.filter(|_| is_sealed).map(|(next_xid, time)| Replayed { next_xid, time });
        status.volume_nearly_full = scarce;
        status.refuses_clients = refuses_clients || sample.lockout.is_some();
        status.health.lockout = sample.lockout;
        (status.postgres_up, status.health.is_wal_destroyed) = (true, false);
        status.is_primary = !sample.in_recovery;
        status.admits_clients = !sample.in_recovery && agent.server.admission.is_open(sample.generation);
        status.server_version = (sample.lockout.is_none() && !matches!(sample.access, OwnAccess::Refused(_)))
            .then_some(sample.server_version);
        status.system_id = Some(sample.system_id.clone());
        status.received_lsn = sample.received;
        status.replayed_lsn = sample.replayed;
        status.history = history;
        status.archive.origin = origin;
        status.receiver = receiver;
        status.silence = agent.server.silence();
        status.standbys.clone_from(&sample.standbys);
        status.health.late_replicas = late_replicas;
        status.health.commits_await_checkpointer =
            sample.has_waiting_commits && sample.synchronous_standby_names.is_empty();
        status.applied_quorum = applied;
        status.altered_parameters = altered;
        status.health.slots = slots;
        // The last list stays while the files can't be read.
        if let Ok(names) = logical_slots {
            status.logical_slots = names;
        }
        status.plain_refusals = agent.server.postgres.log().plain_refusals();
        (status.pending_restart, status.raised_parameters) = (outdated.restart, outdated.raised);
        status.cancelled_waits = if sample.in_recovery { 0 } else { agent.server.postgres.log().cancelled_waits() };
    });
}

fn observe_slot_states(layout: &Layout, sample: &Sample) -> Option<BTreeMap<String, SlotState>> {
    let Some(mut slots) = sample.logical_slots.clone() else {
        // A replica can admit no session for long after a restart. A rollout must still learn that a switchover keeps the slots.
        return observe_copies(&layout.pgdata).filter(|_| sample.in_recovery);
    };
    if !slots.is_empty() && !copies_slots(layout) {
        slots
            .values_mut()
            .filter(|state| **state == SlotState::Failover)
            .for_each(|state| *state = SlotState::NotCopied);
    }
    Some(slots)
}

/// Shows which configuration is in force, whether the server answers or not.
pub fn show_config(agent: &Agent) {
    let config = agent.config();
    let revision = Some(config.revision.clone()).filter(|revision| !revision.is_empty());
    agent.board.update(|status| (status.config, status.awaits_masking) = (revision, config.awaits_masking));
    agent.board.update_resume(|resume| resume.is_configured = config.resume.is_some());
}

/// Shows that the server does not answer. What is known of its data stays.
pub fn show_silence(board: &Board) {
    board.update(|status| {
        status.postgres_up = false;
        status.health.lockout = None;
        status.is_primary = false;
        status.admits_clients = false;
        status.receiver = None;
        status.silence = None;
        status.standbys.clear();
        status.health.late_replicas.clear();
        status.health.commits_await_checkpointer = false;
        status.applied_quorum = None;
        status.pending_restart.clear();
        status.raised_parameters.clear();
        status.altered_parameters.clear();
        status.logical_slots.clear();
        status.health.slots = None;
    });
}

/// Shows what a complete data directory knows of itself.
pub fn show_local(board: &Board, local: Option<&LocalState>, system_id: Option<&str>) {
    show_content(board, VolumeContent::Data, local, system_id);
}

/// Shows what the volume holds, and what is known of its data.
pub fn show_content(board: &Board, content: VolumeContent, local: Option<&LocalState>, system_id: Option<&str>) {
    board.update(|status| {
        status.member = local.map(|local| local.member.clone());
        status.content = Some(content);
        status.has_no_data = !matches!(content, VolumeContent::Data | VolumeContent::Unusable(Defect::OtherVersion));
        status.term = local.map(|local| local.term).unwrap_or_default();
        status.sealed_term = local.map(|local| local.sealed_term).unwrap_or_default();
        status.system_id = system_id.map(str::to_owned);
        if local.is_none() {
            status.history = None;
        }
    });
}

fn build_receiver(agent: &Agent, receiver: &ReceiverSample) -> Receiver {
    let configured = match agent.server.role() {
        Some(Role::Standby { upstream: Some(upstream), .. })
            if receiver.host.is_empty() || upstream.host == receiver.host =>
        {
            Some(upstream.pod)
        }
        _ => None,
    };
    let first_label = || receiver.host.split('.').next().unwrap_or_default().to_owned();
    Receiver {
        streaming: receiver.streaming,
        silent_ms: receiver.silent_ms,
        upstream: configured.unwrap_or_else(first_label),
    }
}
