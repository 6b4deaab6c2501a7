//! Copies the source's primary. Each copy costs that server a checkpoint and a read of all its data, so only a few are tried.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use pgherd_backup::{
    replication::{ConnectOptions, WalSlot},
    restore::{
        RestoreError,
        clone::{CloneError, CloneOutcome, clone_with_slot},
    },
};
use pgherd_core::agent_api::{DataSource, FollowerStage, Phase, Reached, SourceReport, Trouble, TroubleKind};
use serde::{Deserialize, Serialize};
use tokio::{sync::oneshot, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{SLOT_PREFIX, read_server, refuse};
use crate::{
    base::{causes::describe_chain, clock::wall_time, file_work::remove_stale},
    observe::{differences::SourceFiles, health::checksums},
    postgres::{
        binaries::Binaries,
        error::PostgresError,
        source_server::{
            SourceError, SourceServer, name_host,
            primary::{check_primary, observe_settings},
        },
    },
    state::{
        agent::Agent,
        error::StepError,
        source_link::{Hold, LinkSession},
    },
    steps::{
        download::watch_progress,
        origin::refuse_used_archive,
        standby::{
            copy::await_promotion,
            follow::{show_trouble, stop_server},
        },
    },
    volume::{
        folders::list_names,
        followed::{Followed, locate_incoming, move_incoming_in, remove_incoming},
        stored::{Stored, write_record},
        wal_dir::observe_history,
    },
};

const MAX_ATTEMPTS: u32 = 3;

/// The copies that this pod has begun. The record outlives an agent that a copy has crashed.
#[derive(Default, Serialize, Deserialize)]
struct Attempts {
    /// The revision of the configuration. A change of the spec allows new attempts.
    revision: String,
    count: u32,
    last_error: String,
}

impl Attempts {
    fn locate(agent: &Agent) -> PathBuf {
        agent.layout.run.join("source-copies.json")
    }

    fn read(agent: &Agent) -> Result<Self, StepError> {
        let (known, revision) =
            (Stored::<Self>::read(&Self::locate(agent)).into_result()?, agent.config().revision.clone());
        Ok(known.filter(|known| known.revision == revision).unwrap_or(Self { revision, ..Self::default() }))
    }

    fn note(&mut self, agent: &Agent, error: String) -> Result<(), StepError> {
        self.last_error = error;
        Ok(write_record(&Self::locate(agent), self)?)
    }
}

/// A primary that is ready to be copied by this instance.
struct Turn {
    server: SourceServer,
    host: ConnectOptions,
    settings: BTreeMap<String, String>,
    slot: WalSlot,
    /// Gives the slot back as soon as the copy needs it no more.
    returned: oneshot::Receiver<WalSlot>,
}

pub(in crate::steps::standby) async fn copy(agent: &Agent) -> Result<(), StepError> {
    let mut attempts = Attempts::read(agent)?;
    remove_incoming(&agent.layout)?;
    if attempts.count >= MAX_ATTEMPTS {
        let message = format!(
            "{MAX_ATTEMPTS} copies of the source have failed, so no more are tried. Remove the cause, and then delete this pod: {}",
            attempts.last_error
        );
        agent.board.set_phase(Phase::Failed, &message);
        show_trouble(agent, Some(Trouble { kind: TroubleKind::CopyFailing, message }));
        return Ok(());
    }
    let turn = tokio::select! {
        turn = await_turn(agent) => turn?,
        () = await_promotion(agent, None) => return Ok(()),
    };
    attempts.count += 1;
    attempts.note(agent, "the agent has ended during the copy".to_owned())?;
    let copied = fill_incoming(agent, turn).await;
    agent.board.update(|status| status.progress = None);
    let report = match copied {
        Ok(report) => report,
        Err(error) => {
            attempts.note(agent, describe_chain(&error))?;
            remove_incoming(&agent.layout)?;
            return Err(error);
        }
    };
    stop_server(agent).await;
    move_incoming_in(&agent.layout)?;
    checksums::forget(agent)?;
    agent.board.update(|status| status.source = Some(report));
    agent.wake.notify_one();
    Ok(())
}

/// Checks all that can be known beforehand, and waits until no other instance copies the source.
async fn await_turn(agent: &Agent) -> Result<Turn, StepError> {
    let refused = |error: SourceError| refuse(agent, error.to_trouble());
    let major = Binaries::observe_image_major().await.map_err(PostgresError::from)?.unwrap_or_default();
    let server = read_server(agent).map_err(refused)?;
    let (host, mut client) = server.find_primary().await.map_err(refused)?;
    let failed = |error| refused(SourceError::of_host(&host, &error));
    let primary = check_primary(&mut client, &host, major).await.map_err(refused)?;
    show_trouble(agent, None);
    Box::pin(refuse_used_archive(agent, &primary.system_id, None)).await?;
    agent.board.set_phase(Phase::Restoring, "waiting until no other instance copies the source");
    let (heir, returned) = oneshot::channel();
    let mut slot = WalSlot::reserve_in_turn(client, SLOT_PREFIX, primary.wal_limit, heir).await.map_err(failed)?;
    // The wait may have taken hours.
    check_primary(slot.client(), &host, major).await.map_err(refused)?;
    let settings = observe_settings(slot.client()).await.map_err(failed)?;
    Ok(Turn { server, host, settings, slot, returned })
}

async fn fill_incoming(
    agent: &Agent,
    Turn { server, host, settings, slot, returned }: Turn,
) -> Result<SourceReport, StepError> {
    let (folder, from, time, began) = (locate_incoming(&agent.layout), name_host(&host), wall_time(), Instant::now());
    agent.board.set_phase(Phase::Restoring, format!("copying {from}"));
    let keep_slot = async {
        // A copy that fails gives no slot back.
        if let Ok(slot) = returned.await {
            *agent.source_link.session.lock().await =
                Some(LinkSession { server, host: host.clone(), hold: Hold::Slot(slot, None) });
        }
    };
    let CloneOutcome { system_id, timeline, stop_lsn, bytes, .. } =
        tokio::join!(receive(agent, &host, slot, &folder), keep_slot).0?;
    // The source may be an instance of pgherd, or a copy of one.
    for name in list_names(&folder)?.iter().filter(|name| name.starts_with("pgherd.") && name.ends_with(".json")) {
        let path = folder.join(name);
        remove_stale(&path).map_err(|source| StepError::Files { action: "remove", path, source })?;
    }
    SourceFiles::read(&folder).keep_shown(&folder, settings)?;
    let followed = Followed {
        system_id,
        backup: None,
        stage: FollowerStage::Following,
        history: observe_history(&folder, timeline),
        reached: Reached { timeline, lsn: stop_lsn, time },
        demotion_token: None,
        shutdown: None,
        discarded_after: None,
    };
    followed.write(&folder)?;
    Ok(SourceReport {
        source: DataSource::Instance,
        from,
        reason: "the standby of a running server begins with a copy of that server".to_owned(),
        copy_bytes: Some(bytes),
        took_ms: u64::try_from(began.elapsed().as_millis()).ok(),
        ..SourceReport::default()
    })
}

/// Ends early if another instance is promoted, which is then copied instead.
async fn receive(
    agent: &Agent,
    host: &ConnectOptions,
    slot: WalSlot,
    folder: &Path,
) -> Result<CloneOutcome, StepError> {
    let cancel = CancellationToken::new();
    let _cancelled_when_dropped = cancel.clone().drop_guard();
    let mut clone =
        Box::pin(clone_with_slot(host.clone(), slot, None, folder, watch_progress(&agent.board), cancel.clone()));
    let outcome = tokio::select! {
        biased;
        outcome = &mut clone => outcome,
        () = await_promotion(agent, None) => {
            cancel.cancel();
            clone.await
        }
    };
    let failed = |why| StepError::Bootstrap { what: "failed to copy the source", why };
    outcome.map_err(|error| match error {
        CloneError::Cancelled => StepError::NotYet("the promotion has begun".to_owned()),
        CloneError::Write(RestoreError::Tablespaces(places)) => failed(format!(
            "it has tablespaces in {}, and pgherd supports none. Move their contents to pg_default and drop them, or use spec.migration",
            places.join(", ")
        )),
        CloneError::Replication(error) => failed(SourceError::of_host(host, &error).to_string()),
        error => failed(describe_chain(&error)),
    })
}
