//! Neither server follows the other any more. Whoever took the writes goes on doing so, and the other one keeps what it has.

use std::{iter::once, path::Path, time::Duration};

use pgherd_core::{
    agent_api::{MigrationPhase, MigrationReport, MigrationRequest},
    moving::{databases::MAINTENANCE_DATABASE, findings::tell},
};
use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::{OwnServer, Session, SqlError};

use crate::{
    MigrationError, TIMEOUT, connect_here,
    cutover::failback::drop_login,
    final_sync::sequences::pass_rows,
    follow::follower_writes::explain_lock,
    incomplete,
    servers::{
        access::Access,
        kind::ServerKind,
        leader::{Answering, Leader, find_leader, identify},
        objects::{PublicationStage, clear, observe_source_name, observe_stage},
        side::{Side, last_limit, render_limits},
        statements::DATABASES,
        subscription::{drop_slot, drop_subscription, unsubscribe},
        table::install_readers,
    },
};

/// A server is slow right after its recovery, and a failure here repeats the restore.
const RESTORED_TIMEOUT: Duration = Duration::from_secs(60);

/// Takes away what the migration needed: here in any case, and on the other server if that still exists and answers.
pub(super) async fn end(
    server: &OwnServer,
    request: &MigrationRequest,
    folder: &Path,
) -> Result<MigrationReport, MigrationError> {
    let ours = find_begun(server).await?;
    if ours.databases.is_empty() {
        return Ok(MigrationReport::brief(MigrationPhase::Apart, None));
    }
    let (theirs, mut left) = match request.source.uri.is_empty() {
        false => match connect_source(request, folder, &ours).await {
            Ok(side) => (Some(side), None),
            Err(error) => (None, Some(describe_chain(&error))),
        },
        true => (None, None),
    };
    let leads = leads(&ours, theirs.as_ref()).await?;
    if let Some(theirs) = theirs.as_ref().filter(|_| !leads)
        && theirs.is_open().await? == Some(false)
    {
        theirs.open().await?;
    }
    // The record of a hosted source's grants is dropped below, so the status and the log keep it.
    let reopening = match &theirs {
        Some(theirs) => theirs.kind.render_reopening(theirs).await?,
        None => None,
    };
    let closed =
        reopening.map(|statements| format!("the source stays closed, and these statements open it: {statements}"));
    closed.iter().for_each(|sentence| tracing::info!("{sentence}"));
    let (is_open, mut incomplete) = (ours.is_open().await? == Some(true), Vec::new());
    for (name, own) in ours.databases.iter().filter(|_| !is_open) {
        incomplete.extend(incomplete::note(own, name).await?.then_some(name.as_str()));
    }
    for (index, (_, own)) in ours.databases.iter().enumerate() {
        match theirs.as_ref().and_then(|theirs| theirs.databases.get(index)) {
            Some((_, other)) => {
                unsubscribe(other, Some(own), TIMEOUT).await?;
                unsubscribe(own, Some(other), TIMEOUT).await?;
                match clear(other, "").await.map_err(explain_lock) {
                    Err(error @ MigrationError::Waits(_)) => return Err(error),
                    Err(error) => left = Some(describe_chain(&error)),
                    Ok(()) => {}
                }
            }
            None => {
                unsubscribe(own, None, TIMEOUT).await?;
                drop_slot(own, TIMEOUT).await?;
            }
        }
    }
    drop_login(&ours.admin).await?;
    let behind = if is_open { None } else { advance_sequences(&ours).await? };
    for (name, own) in &ours.databases {
        // In one transaction: a call that goes on after an interruption sees by what is closed who took the writes.
        let stays = is_open || incomplete.contains(&name.as_str());
        let open = if stays { String::new() } else { render_limits(once((name.as_str(), last_limit(own).await?))) };
        clear(own, &open).await.map_err(explain_lock)?;
    }
    let message = left.map(|why| {
        format!("the publications, slots and subscriptions called pgherd_migration are left on the other server, and slots keep its WAL: {why}")
    });
    let sentences = message.into_iter().chain(closed).chain(behind).chain(incomplete::explain(&incomplete));
    let message = sentences.reduce(|first, second| format!("{first}; {second}"));
    Ok(MigrationReport::brief(if leads { MigrationPhase::Completed } else { MigrationPhase::Cancelled }, message))
}

/// This cluster opens without the source's last values. Returns a sentence if some sequences could not be advanced.
pub(super) async fn advance_sequences(ours: &Side) -> Result<Option<String>, SqlError> {
    install_readers(ours).await?;
    let (mut behind, mut sentences) = (Vec::new(), Vec::new());
    for (_, session) in &ours.databases {
        behind.extend(pass_rows(session).await?);
    }
    tell(&mut sentences, "the sequences of these columns may be behind their rows (use setval)", &behind);
    Ok(sentences.pop())
}

async fn connect_source(request: &MigrationRequest, folder: &Path, ours: &Side) -> Result<Side, MigrationError> {
    let source = Access::open(request, folder).await?;
    let admin = source.connect_admin(TIMEOUT).await?;
    if identify([&admin, &ours.admin]).await? != Answering::AnotherPrimary {
        return Err(MigrationError::Waits("its address leads to a replica or to this cluster".to_owned()));
    }
    Ok(Side::of_source(&source, admin, list_source_names(ours).await?).await?)
}

/// What the databases of this cluster are called on the source.
pub(super) async fn list_source_names(ours: &Side) -> Result<Vec<String>, SqlError> {
    let mut names = Vec::new();
    for session in ours.sessions() {
        names.push(observe_source_name(session).await?);
    }
    Ok(names)
}

/// The databases of this cluster that a migration can have filled.
async fn list_own_databases(admin: &Session) -> Result<Vec<String>, SqlError> {
    Ok(admin.list(DATABASES).await?.into_iter().filter(|name| name != MAINTENANCE_DATABASE).collect())
}

/// See [`crate::clear_restored`].
pub(super) async fn clear_restored(server: &OwnServer) -> Result<Vec<String>, SqlError> {
    let admin = connect_here(server, "postgres", RESTORED_TIMEOUT).await?;
    let mut told = Vec::new();
    admin.execute("SET synchronous_commit = local").await?;
    drop_login(&admin).await?;
    for name in &list_own_databases(&admin).await? {
        let name = name.as_str();
        let session = match connect_here(server, name, RESTORED_TIMEOUT).await {
            // The status names databases that can't be opened.
            Err(error) if error.refusal().is_some() => continue,
            session => session?,
        };
        if observe_stage(&session).await? == PublicationStage::Untouched {
            continue;
        }
        session.execute("SET synchronous_commit = local").await?;
        let is_closed =
            admin.one("SELECT datconnlimit = 0 FROM pg_database WHERE datname = $1", &[&name]).await?.get(0);
        let is_incomplete = is_closed && incomplete::note(&session, name).await?;
        drop_subscription(&session).await?;
        if is_incomplete {
            told.extend(incomplete::explain(&[name]));
        } else if is_closed {
            session.execute(&render_limits(once((name, last_limit(&session).await?)))).await?;
            tracing::warn!(database = name, "the restored database followed another server, and may lack rows");
            told.push(format!("the database {name} followed another server in a migration: it has only the rows that had arrived, and its sequences \
                 are behind them (use setval)"));
        }
        clear(&session, "").await?;
    }
    Ok(told)
}

/// The databases that move, or have moved.
pub(super) async fn find_begun(server: &OwnServer) -> Result<Side, MigrationError> {
    let admin = connect_here(server, "postgres", TIMEOUT).await?;
    let names: Vec<String> = list_own_databases(&admin).await?;
    let mut databases = Vec::new();
    for name in names {
        let session = connect_here(server, &name, TIMEOUT).await?;
        if observe_stage(&session).await? != PublicationStage::Untouched {
            databases.push((name, session));
        }
    }
    Ok(Side { admin, databases, kind: ServerKind::SelfManaged })
}

/// Whether this cluster takes the writes; where the other server can't say, or each takes some, whether it lets clients in.
async fn leads(ours: &Side, theirs: Option<&Side>) -> Result<bool, MigrationError> {
    if let Some(theirs) = theirs {
        match find_leader(theirs, ours, false).await {
            Err(MigrationError::Refused(_)) => {}
            found => return found.map(|leader| leader != Leader::Source),
        }
    }
    Ok(ours.is_open().await? != Some(false))
}
