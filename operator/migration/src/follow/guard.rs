//! The event triggers that refuse changes of a moving database's schema. `guard.sql` has their function.

use pgherd_sessions::sql::{Session, SqlError};

use super::suspension::execute_quietly;
use crate::servers::side::Side;

const FUNCTION: &str = include_str!("guard.sql");
/// Some hosted services permit no event triggers. The schemas are compared before the cutover in any case.
const CREATE_TRIGGERS: &str = "DO $install$ BEGIN \
      DROP EVENT TRIGGER IF EXISTS pgherd_migration_ddl; \
      DROP EVENT TRIGGER IF EXISTS pgherd_migration_drop; \
      CREATE EVENT TRIGGER pgherd_migration_start ON ddl_command_start EXECUTE FUNCTION pgherd_migration.guard(); \
      CREATE EVENT TRIGGER pgherd_migration_ddl ON ddl_command_end EXECUTE FUNCTION pgherd_migration.guard(); \
      CREATE EVENT TRIGGER pgherd_migration_drop ON sql_drop EXECUTE FUNCTION pgherd_migration.guard(); \
    EXCEPTION WHEN insufficient_privilege THEN IF current_setting('is_superuser')::bool THEN RAISE; END IF; END $install$";
/// A guard of an earlier format lacks the first one.
pub(crate) const TRIGGERS: [&str; 3] = ["pgherd_migration_start", "pgherd_migration_ddl", "pgherd_migration_drop"];
/// Each trigger, and whether its function lets statements pass that change nothing.
const INSTALLED: &str = "SELECT evtname::text, prosrc ~ 'pgherd.migration_state' FROM pg_event_trigger JOIN pg_proc p ON p.oid = evtfoid \
    WHERE evtfoid = to_regproc('pgherd_migration.guard')";

pub(crate) fn render_installation() -> String {
    [FUNCTION, CREATE_TRIGGERS].concat()
}

pub(crate) async fn is_guarded(session: &Session) -> Result<bool, SqlError> {
    Ok(!session.query(INSTALLED, &[]).await?.is_empty())
}

/// Replaces a guard of an earlier format, which a database may still have. The first one damages indexes.
pub(crate) async fn renew(session: &Session) -> Result<(), SqlError> {
    let (installed, [newest, ..]) = (session.query(INSTALLED, &[]).await?, TRIGGERS);
    match installed.iter().find(|row| row.get::<_, &str>(0) == newest).map(|row| row.get(1)) {
        None if !installed.is_empty() => execute_quietly(session, &render_installation()).await,
        Some(false) => execute_quietly(session, FUNCTION).await,
        _ => Ok(()),
    }
}

/// For this cluster, once no server will follow it.
pub(crate) async fn remove(ours: &Side) -> Result<(), SqlError> {
    for (_, session) in &ours.databases {
        if is_guarded(session).await? {
            execute_quietly(session, "DROP FUNCTION pgherd_migration.guard CASCADE").await?;
        }
    }
    Ok(())
}
