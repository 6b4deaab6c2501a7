//! The steps of a load, in their order.

use std::time::Instant;

use tokio_postgres::error::SqlState;

use super::{
    creation::create_database,
    definitions::Definer,
    large_objects::copy_large_objects,
    load::{Load, Side},
    proof::{self, Evidence},
    roles, rows, sequences,
    tables::DatabaseInventory,
};
use crate::{
    LoadError,
    protocol::State,
    schema::{CreationStage, Encoding, FACTS, Facts},
};

const NO_UTF8: &str = "Tables or columns have names that are not UTF-8. Rename them in the temporary copy first.";

/// Returns [`State::Loaded`] or [`State::Refused`].
pub(super) async fn load_and_prove(load: &Load<'_>) -> Result<State, LoadError> {
    let began = Instant::now();
    // The operator keeps a copy as long as a session is reading it.
    let copy = load.open_reader(Side::Copy).await?;
    let encoding = Encoding::new(copy.one("SHOW server_encoding").await?.get(0));
    let read_catalogs =
        async { Ok((copy.ask::<Facts>(FACTS, &encoding).await?, DatabaseInventory::observe(&copy).await?)) };
    let (objects, (facts, mut inventory)) = match tokio::try_join!(load.dump(Side::Copy, &encoding, &[]), read_catalogs)
    {
        Err(error) if error.has_code(&SqlState::CHARACTER_NOT_IN_REPERTOIRE) => {
            return Ok(State::Refused(vec![NO_UTF8.to_owned()]));
        }
        found => found?,
    };
    inventory.require_locks(load.shares())?;

    let mut blockers = create_database(load, &objects, &inventory, &encoding).await?;
    let mut definer = Definer::new(load, &objects, &facts, &encoding, inventory.count_partitions());
    definer.run_stage("creating the tables", CreationStage::BeforeRows).await?;
    blockers.extend(definer.take_failures());
    if !blockers.is_empty() && !load.request.is_partly_enough {
        return Ok(State::Refused(blockers));
    }
    let mut notes = inventory.keep_present(&load.open_writer().await?).await?;
    notes.extend(definer.describe_remote_views());
    load.change_report(|report| {
        report.left.extend(blockers);
        report.notes.extend(notes);
        report.opening.clone_from(&inventory.opening);
    })?;

    let large_objects = copy_large_objects(load).await?;
    let (digests, mut differences) = rows::copy_all(load, &inventory.tables).await?;
    let sequences = sequences::copy_all(load, &inventory.sequences).await?;
    definer.build_plain_indexes().await?;
    definer.run_stage("adding constraints and triggers", CreationStage::AfterRows).await?;
    definer.run_stage("granting rights", CreationStage::Grants).await?;
    let empty_views = definer.refresh_views().await?;
    let unanalyzed = rows::analyze(load, &inventory).await?;
    // An event trigger would fire for the sandboxes in which generated columns are compared.
    let (load_time, proof_began) = (began.elapsed(), Instant::now());
    differences.extend(
        proof::compare_rows(load, &inventory, &Evidence { digests: &digests, sequences, large_objects }).await?,
    );
    definer.run_stage("creating event triggers", CreationStage::Last).await?;
    differences.extend(definer.take_failures());
    differences.extend(proof::compare_schemas(load, &inventory, (&objects, &encoding), definer.list_skipped()).await?);
    let proof_time = proof_began.elapsed();

    roles::withdraw_placeholders(load).await?;
    load.change_report(|report| {
        report.left.extend(empty_views);
        report.notes.extend(unanalyzed);
        report.tables = rows::count_rows(&inventory.tables, &digests);
        [report.load_ms, report.proof_ms] =
            [load_time, proof_time].map(|time| time.as_millis().try_into().unwrap_or(u64::MAX));
    })?;
    Ok(State::Loaded { differences })
}
