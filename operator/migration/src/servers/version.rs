//! The PostgreSQL version of either server.

use pgherd_core::postgres::version::VersionLayout;
use pgherd_sessions::sql::{Session, SqlError};

pub(crate) async fn observe_major(session: &Session) -> Result<i32, SqlError> {
    Ok(session.one("SELECT int4in(textout(current_setting('server_version_num'))) / 10000", &[]).await?.get(0))
}

pub(crate) async fn observe_layout(session: &Session) -> Result<VersionLayout, SqlError> {
    Ok(VersionLayout::nearest(observe_major(session).await?.unsigned_abs()))
}
