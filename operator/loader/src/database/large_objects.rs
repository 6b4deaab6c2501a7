//! Creates the large objects with their numbers, owners, grants, comments and labels. Their contents are the rows of `pg_largeobject`.

use std::hash::{DefaultHasher, Hasher};

use super::{
    load::{Load, Side},
    sessions::Session,
};
use crate::{
    LoadError,
    schema::contents::{LARGE_OBJECTS, NEXT_LARGE_OBJECTS},
};

/// Returns a digest of all that it has created.
pub(super) async fn copy_large_objects(load: &Load<'_>) -> Result<u64, LoadError> {
    load.begin_step("creating the large objects", 0);
    let into = load.open_writer().await?;
    read_all(load, Side::Copy, Some(&into)).await
}

/// The same digest of one side. If there is a session to write `into`, the objects are created there.
pub(super) async fn read_all(load: &Load<'_>, side: Side, into: Option<&Session>) -> Result<u64, LoadError> {
    let (from, mut hasher, mut last) = (load.open_reader(side).await?, DefaultHasher::new(), 0_u32);
    let size = i64::try_from(load.shares().count_batch(0)).unwrap_or(1);
    loop {
        load.await_turn().await;
        let page = from.query(NEXT_LARGE_OBJECTS, &[&last, &size]).await?;
        let Some(end) = page.first().and_then(|row| row.get::<_, Option<u32>>(1)) else { return Ok(hasher.finish()) };
        let query =
            format!("SELECT format('SELECT lo_create(%s);', oid) || properties FROM ({LARGE_OBJECTS}) it ORDER BY oid");
        let rows = from.query(&query, &[&last, &end, &"", &""]).await?;
        last = end;
        let statements: String = rows.iter().map(|row| row.get::<_, &str>(0)).collect();
        hasher.write(statements.as_bytes());
        if let Some(into) = into {
            into.execute(&statements).await?;
        }
    }
}
