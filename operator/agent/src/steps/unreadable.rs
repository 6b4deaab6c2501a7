//! A data directory without a usable `pg_control` can never start. It is rebuilt from the primary where that loses nothing that a rejoin
//! would have kept. In every other case it stays as it is, and the status asks for a person.

use std::{fs::File, os::unix::fs::FileExt, path::Path};

use pgherd_core::cluster::register::Register;

use super::{
    data_dir::read_local,
    failing,
    upstream::{locate, meet},
};
use crate::{
    agent::Agent,
    archive::kept,
    error::StepError,
    lease::holding::LeaseError,
    local_state::LocalState,
    postgres::{process::ProcessState, wal_dir},
};

/// The size of `pg_control` (`PG_CONTROL_FILE_SIZE`).
const CONTROL_BYTES: u64 = 8_192;
/// Where the header of a WAL segment has the system identifier (`xlp_sysid`).
const SYSTEM_ID_OFFSET: u64 = 24;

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
    let primary = find_primary(agent, &register, &local).map_err(|why| StepError::Unreadable { damage, why })?;
    meet(agent, &register, &locate(agent, primary)).await?;
    kept::keep_of(agent, &local)?;
    failing::replace(agent, damage.to_owned()).await?;
    Ok(true)
}

/// Errors other than a missing file may pass, and say nothing about the data.
fn observe_damage(agent: &Agent) -> Option<&'static str> {
    let layout = &agent.layout;
    if layout.building_marker().exists() || !layout.pgdata.join("PG_VERSION").exists() {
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
    let serves = !register.is_sealing() && !register.released && local.term.max(local.sealed_term) <= register.term;
    let holder = holder.filter(|_| serves).ok_or("no other instance is the primary")?;
    if register.system_id.is_none() || read_system_id(&agent.layout.pgdata) != register.system_id {
        return Err("its WAL does not show that it belongs to this database");
    }
    // Without pg_control nobody knows where its WAL ends, so the part that the new primary lacks can't be saved in the object store.
    if local.was_primary && !register.every_commit_waits() && agent.config().store.is_some() {
        return Err("it was the primary, and its WAL may hold commits that the new primary lacks");
    }
    if agent.layout.replaced_record().exists() {
        return Err("it was rebuilt less than an hour ago");
    }
    Ok(&holder.pod)
}

/// From the first WAL segment that has a header. Segments that were allocated and never used hold zeros.
fn read_system_id(pgdata: &Path) -> Option<String> {
    let folder = pgdata.join("pg_wal");
    let read = |name: &String| {
        let mut bytes = [0; 8];
        File::open(folder.join(name)).ok()?.read_exact_at(&mut bytes, SYSTEM_ID_OFFSET).ok()?;
        Some(u64::from_ne_bytes(bytes)).filter(|id| *id != 0)
    };
    wal_dir::list(&folder).iter().filter(|name| wal_dir::is_segment_name(name)).find_map(read).map(|id| id.to_string())
}
