//! A data directory without a usable `pg_control` can never start. It is rebuilt from the primary, after a former primary's WAL has been
//! saved as in a rejoin. If it may be the only copy or another database's, it stays as it is, and the status asks for a person.

use pgherd_core::cluster::register::Register;

use super::{
    data_dir::read_local,
    failing,
    rejoin::keep_wal,
    upstream::{locate, meet},
};
use crate::{
    archive::divergent::Book,
    base::file_work,
    lease::holding::LeaseError,
    postgres::{
        branch::{OwnEnd, Standing, decide_standing},
        process::ProcessState,
    },
    state::{agent::Agent, error::StepError},
    volume::{
        folders::{may_exist, surely_exists},
        local_state::LocalState,
        wal_dir::observe_history,
        wal_scan::observe_newest_wal,
    },
};

/// The size of `pg_control` (`PG_CONTROL_FILE_SIZE`).
const CONTROL_BYTES: u64 = 8_192;

/// Moves a data directory aside whose `pg_control` is missing or truncated, and returns true then. The next step makes a new copy.
///
/// # Errors
/// [`StepError::Unreadable`] if it has to stay. Others while the Lease or the primary is unreachable.
pub async fn replace_if_unreadable(agent: &Agent) -> Result<bool, StepError> {
    let Some(damage) = observe_damage(agent) else { return Ok(false) };
    // A primary gives up its role first.
    if agent.lease.led_term().is_some() || agent.server.postgres.state().await == ProcessState::Running {
        return Ok(false);
    }
    let local = read_local(&agent.layout)?;
    let register = agent.lease.refresh().await.map_err(LeaseError::from)?.lease.register;
    let stays = |why| StepError::Unreadable { damage, why };
    let primary = find_primary(agent, &register, &local).map_err(stays)?;
    let pgdata = agent.layout.pgdata.clone();
    let wal = file_work::run(move || observe_newest_wal(&pgdata)).await.ok().flatten();
    let wal = wal.filter(|wal| register.system_id.as_ref() == Some(&wal.system_id));
    let wal = wal.ok_or_else(|| stays("its WAL does not show that it belongs to this database"))?;
    let (_, theirs) = meet(agent, &register, &locate(agent, primary)).await?;
    if local.was_primary {
        let history = observe_history(&agent.layout.pgdata, wal.timeline);
        let own = OwnEnd { history, lsn: wal.end, known_to: wal.end, segment_bytes: wal.segment_bytes };
        let fork = match decide_standing(&own, &theirs.history, theirs.lsn, local.term < register.term) {
            Standing::Diverged { fork, .. } => fork,
            // The zeros behind a switch to the next segment belong to the shared history too.
            Standing::OnHistory => {
                let left = theirs.history.ancestors.iter().find(|entry| entry.timeline == wal.timeline);
                left.map_or(own.lsn, |entry| entry.switch_lsn)
            }
        };
        // The guard finds the record of this tail before it deletes the data directory.
        keep_wal(agent, &mut Book::open_for_step(agent).await?, &local, &own, fork).await?;
    }
    failing::replace(agent, damage.to_owned()).await?;
    Ok(true)
}

/// Errors other than a missing file may pass, and say nothing about the data.
fn observe_damage(agent: &Agent) -> Option<&'static str> {
    let layout = &agent.layout;
    if may_exist(&layout.building_marker()) || !surely_exists(&layout.pgdata.join("PG_VERSION")) {
        return None;
    }
    match layout.pgdata.join("global/pg_control").metadata() {
        Ok(file) if file.len() < CONTROL_BYTES => Some("its file global/pg_control is truncated"),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Some("its file global/pg_control is missing"),
        _ => None,
    }
}

/// The pod to copy from, or why the data directory must stay.
fn find_primary<'a>(agent: &Agent, register: &'a Register, local: &LocalState) -> Result<&'a str, &'static str> {
    let pod = &agent.identity.pod;
    let holder = register.holder.as_ref().filter(|holder| holder.pod != *pod);
    let serves = !register.state().is_term_over() && local.term.max(local.sealed_term) <= register.term;
    let holder = holder.filter(|_| serves).ok_or("no other instance is the primary")?;
    if may_exist(&agent.layout.replaced_record()) {
        return Err("it was rebuilt less than an hour ago");
    }
    Ok(&holder.pod)
}
