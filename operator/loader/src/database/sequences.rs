//! Copies the positions of sequences.

use super::load::{Load, Side};
use crate::{LoadError, schema::contents::render_positions};

/// Returns the statements with which it has set them.
pub(super) async fn copy_all(load: &Load<'_>, sequences: &[String]) -> Result<Vec<String>, LoadError> {
    load.begin_step("setting the sequences", 0);
    let statements = read_all(load, Side::Copy, sequences).await?;
    let set =
        async |batch: &[String]| load.open_writer().await?.execute(&batch.concat()).await.map(|()| Vec::<()>::new());
    load.share_out(statements.chunks(load.shares().count_batch(0)), set).await?;
    Ok(statements)
}

/// The position of each sequence, as the statement that sets it.
pub(super) async fn read_all(load: &Load<'_>, side: Side, sequences: &[String]) -> Result<Vec<String>, LoadError> {
    let read = async |batch: &[String]| load.open_reader(side).await?.list(&render_positions(batch)).await;
    load.share_out(sequences.chunks(load.shares().count_batch(0)), read).await
}
