//! Being primary: starting again in the term that was already led, and keeping settings, roles, slots and the synchronous
//! standbys as the register and the configuration want them.

use std::{collections::BTreeSet, time::Duration};

use pgherd_core::{
    agent_api::{Phase, Standby},
    cluster::standby::stream::VoterSlots,
    cluster::{
        quorum::synchronous_standby_names,
        register::{MemberId, Register, Term},
    },
    postgres::{content::WalPoint, timeline::TimelineId},
};

use super::{data_dir::read_local, follow, gate, housekeeping, own_access};
use crate::{
    base::{clock::Boottime, file_work::remove_stale, layout::slot_name},
    features::upgrade::replica_files::ARCHIVE,
    leadership::{
        admission::{former_primary, indexes::opens_at_once},
        keep::renew,
    },
    postgres::{
        config::{Role, note_standby_slots},
        error::PostgresError,
        interface::TIMEOUT,
        probe::Sample,
        sql::SqlError,
    },
    state::{
        agent::Agent,
        error::StepError,
        server::{QuorumProgress, Server},
    },
    volume::{is_wal_volume_scarce, local_state::LocalState},
};

/// Crash recovery counts as a stall after this many milliseconds. With the default timeout of stalls, a healthy replica takes over after a minute.
const RECOVERY_TIMEOUT_MS: u64 = 50_000;
/// How long a change of the synchronous standbys is given to reach every process, before the barrier is taken.
const SETTLE: Duration = Duration::from_secs(1);

/// What the server is to be as primary under this register; `admits_clients` is what its admission says.
#[must_use]
pub fn primary_role(register: &Register, admits_clients: bool) -> Role {
    let set = register.quorum_to_apply();
    let slots = BTreeSet::from_iter(set.voters.iter().map(|voter| slot_name(&voter.pod)));
    let voters = VoterSlots { acks: set.acks as usize, slots: slots.into_iter().collect() };
    Role::Primary { synchronous_standby_names: synchronous_standby_names(set, register.term), voters, admits_clients }
}

/// Starts the server as primary of the term that this data directory was promoted in. The register is renewed first: the
/// compare-and-swap is what proves that nobody else was chosen meanwhile.
pub async fn start(agent: &Agent, register: &Register) -> Result<(), StepError> {
    let pass = gate::pass_stopped(agent, register).await?;
    renew(agent, register.term).await?;
    let local = read_local(&agent.layout)?;
    if local.promoted_term < register.term {
        LocalState { term: register.term, promoted_term: register.term, ..local }.write(&agent.layout.pgdata)?;
    }
    agent.lease.lead(&pass, Boottime::now().plus_millis(RECOVERY_TIMEOUT_MS));
    former_primary::note_leading(&agent.layout)?;
    note_quorum(&agent.server, register);
    let is_open = opens_at_once(agent, register);
    let role = primary_role(register, is_open);
    agent.server.postgres.start(&role).await?;
    agent.server.admission.begin(agent.server.postgres.generation(), || is_open);
    agent.server.set_role(Some(role));
    agent.board.set_phase(Phase::Starting, "PostgreSQL starts as primary");
    Ok(())
}

/// Begins a term on the timeline of the last one, if this is the data that was stopped cleanly there. Other data goes through a recovery
/// and a promotion.
pub async fn continue_timeline(agent: &Agent, register: &Register) -> Result<(), StepError> {
    let control = agent.server.postgres.control().await?;
    let end = Some(WalPoint::before_record(control.timeline, control.checkpoint));
    let known_end = agent.lease.known_mark().flushed;
    // Data that pg_upgrade has just made is on its first timeline, as a new database is. No other server has written that.
    let is_new = known_end.is_none() && register.timeline.is_none() && control.timeline == TimelineId(1);
    if control.shut_down_as_primary && (end == known_end || is_new) {
        start(agent, register).await
    } else {
        follow::start(agent, register, None).await
    }
}

/// Remembers which synchronous standbys are in the configuration from now on.
pub fn note_quorum(server: &Server, register: &Register) {
    let set = register.quorum_to_apply();
    let members: Vec<MemberId> = set.voters.iter().map(|voter| voter.member.clone()).collect();
    let names = synchronous_standby_names(set, register.term);
    server.update_quorum(|progress| {
        *progress =
            QuorumProgress { names, members, acks: set.acks, since: Boottime::now(), barrier: None, passed: false };
    });
}

/// Keeps a running primary as it should be.
pub async fn keep(agent: &Agent, register: &Register) -> Result<(), StepError> {
    if agent.lease.led_term() != Some(register.term) {
        let pass = gate::pass_running(agent, register).await?;
        renew(agent, register.term).await?;
        agent.lease.lead(&pass, Boottime(0));
    }
    let (generation, admission) = (agent.server.postgres.generation(), &agent.server.admission);
    admission.begin(generation, || opens_at_once(agent, register));
    // Read once: what passes right now is written at the next turn, which it has asked for.
    let admits = admission.admits(generation);
    apply_settings(agent, register, admits).await?;
    if own_access::repair(agent, &primary_role(register, admits)).await {
        return Ok(());
    }
    if admits && admission.note_open(generation) {
        // The roles were made before clients were refused: nobody waits for another look at them.
        show_open(agent);
    }
    let Some(sample) = agent.server.sample().filter(|sample| !sample.in_recovery) else {
        show_no_answer(agent);
        return Ok(());
    };
    // Its recovery is over: from now on silence means that it hangs.
    agent.lease.excuse_until(Boottime(0));
    pass_barrier(&agent.server, agent.lease.led_term(), &sample);
    drop_slots_of_removed_pods(agent, &sample).await;
    give_up_absent_replicas(agent, &sample).await;
    remove_rest(agent, register, &sample);
    if !admission.is_open(generation) {
        show_closed(agent);
        return Ok(());
    }
    housekeeping::keep_roles(agent).await?;
    show_open(agent);
    Ok(())
}

/// It takes writes from clients.
fn show_open(agent: &Agent) {
    agent.board.update(|status| status.admits_clients = status.is_primary);
    agent.board.set_phase(Phase::Primary, agent.lease.going_on().unwrap_or_default());
}

/// It takes writes, but not from clients: not Primary yet.
pub fn show_closed(agent: &Agent) {
    let phase = match agent.board.status().phase {
        Phase::Promoting => Phase::Promoting,
        _ => Phase::Starting,
    };
    agent.board.set_phase(phase, agent.server.admission.waits_for());
}

/// PostgreSQL has not answered lately. [`crate::observe::slowness`] decides whether that needs a remedy.
fn show_no_answer(agent: &Agent) {
    let (phase, message) = match agent.board.status().phase {
        // Neither is in crash recovery.
        phase @ (Phase::Primary | Phase::Promoting) => (phase, "PostgreSQL does not answer"),
        _ => (Phase::Starting, "PostgreSQL starts as primary"),
    };
    agent.board.set_phase(phase, agent.board.status().health.refused_session.as_deref().unwrap_or(message));
}

/// Renders the configuration and lets the server read it if it changed.
async fn apply_settings(agent: &Agent, register: &Register, admits_clients: bool) -> Result<(), StepError> {
    let (server, role) = (&agent.server, primary_role(register, admits_clients));
    let wanted = register.quorum_to_apply();
    let known = server.quorum();
    let members: BTreeSet<&MemberId> = wanted.voters.iter().map(|voter| &voter.member).collect();
    let same = known.acks == wanted.acks
        && known.members.iter().collect::<BTreeSet<_>>() == members
        && known.since > Boottime(0);
    if let Some(sample) = server.sample().filter(|sample| !sample.in_recovery) {
        note_standby_slots(&agent.layout, wanted, &sample.slots).map_err(PostgresError::from)?;
    }
    if server.postgres.configure(&role).await? {
        server.set_role(Some(role));
    }
    if !same {
        note_quorum(server, register);
    }
    Ok(())
}

/// Takes the barrier once the setting is in effect, and sees whether enough voters have flushed it. In effect means: a
/// session sees it, every process had time to read it, and all sessions know whether commits wait at all.
fn pass_barrier(server: &Server, term: Option<Term>, sample: &Sample) {
    server.update_quorum(|progress| {
        let in_effect = sample.synchronous_standby_names == progress.names && sample.is_commit_wait_published;
        if progress.barrier.is_none() && in_effect && sample.at.since(progress.since) >= SETTLE {
            progress.barrier = Some(sample.received);
        }
        let Some(barrier) = progress.barrier else { return };
        let counts = |standby: &&Standby| progress.members.contains(&standby.member) && standby.term == term;
        let flushed = sample.standbys.iter().filter(|standby| counts(standby) && standby.flush_lsn >= barrier);
        let members: BTreeSet<&MemberId> = flushed.map(|standby| &standby.member).collect();
        progress.passed |= members.len() >= progress.acks as usize;
    });
}

/// What an upgrade left for the replicas goes once they stream.
fn remove_rest(agent: &Agent, register: &Register, sample: &Sample) {
    // A backup is among the standbys too, but only a replica uses one of these slots.
    let streaming = sample.slots.iter().filter(|(_, is_active)| *is_active).count();
    let served = 1 + streaming + usize::from(register.kept().is_some());
    if served >= agent.config().instances as usize
        && let Err(error) = remove_stale(&agent.layout.pgdata.join(ARCHIVE))
    {
        tracing::warn!(%error, file = ARCHIVE, "failed to delete what an upgrade has left for the replicas");
    }
}

/// A slot of a pod that is gone for good would keep WAL for ever. Only names of ordinals above the number of instances.
async fn drop_slots_of_removed_pods(agent: &Agent, sample: &Sample) {
    let config = agent.config();
    let prefix = format!("{}_", slot_name(&config.cluster));
    let is_removed = |name: &String| {
        let ordinal = name.strip_prefix(&prefix).and_then(|ordinal| ordinal.parse::<u32>().ok());
        ordinal.is_some_and(|ordinal| ordinal >= config.instances)
    };
    let removed = sample.slots.iter().filter(|(name, active)| !active && is_removed(name));
    let removed: Vec<String> = removed.map(|(name, _)| name.clone()).collect();
    if removed.is_empty() {
        return;
    }
    tracing::info!(slots = ?removed, "dropping the slots of pods that are gone for good");
    // Where it does not work, the next turn finds them again.
    let _ = async { agent.server.postgres.connect(TIMEOUT).await?.drop_slots(&removed).await }.await;
}

/// A full volume would stop the primary, and its absent replicas can't replace it. They get their WAL from the archive later, or a new copy.
async fn give_up_absent_replicas(agent: &Agent, sample: &Sample) {
    if sample.stale_slots.is_empty() || !is_wal_volume_scarce(&agent.layout, sample.segment_bytes) {
        return;
    }
    tracing::warn!(slots = ?sample.stale_slots, "the volume is nearly full, so the slots of absent replicas are dropped");
    let free = async {
        let session = agent.server.postgres.connect(TIMEOUT).await?;
        session.drop_slots(&sample.stale_slots).await?;
        session.checkpoint().await
    };
    match free.await {
        // The checkpoint, which removes the WAL, goes on without its session. A slot that is left is found again.
        Ok(()) | Err(SqlError::Timeout) => {}
        Err(error) => tracing::warn!(%error, "failed to free the WAL of absent replicas"),
    }
}
