//! Fills materialized views that may read each other.

use std::time::Duration;

use super::sql::{Session, SqlError};

/// Refreshes these empty views until no further one can be filled. The catalogs don't tell the order, because a view can read another
/// one through a function. Returns those that stay empty, each with PostgreSQL's error.
pub(crate) async fn fill_views(session: &Session, mut empty: Vec<String>) -> Result<Vec<(String, String)>, SqlError> {
    loop {
        let mut refused = Vec::new();
        for view in &empty {
            if let Err(error) =
                session.execute_within(&format!("REFRESH MATERIALIZED VIEW {view}"), Duration::MAX).await
            {
                let Some(why) = error.answer() else { return Err(error) };
                refused.push((view.clone(), why.to_owned()));
            }
        }
        if refused.len() == empty.len() {
            return Ok(refused);
        }
        empty = refused.into_iter().map(|(view, _)| view).collect();
    }
}
