//! Names what keeps failing on the server that follows. PostgreSQL tries again forever, so only a person can end that.

use std::{collections::BTreeMap, time::Duration};

use pgherd_sessions::sql::{Session, SqlError};

use crate::{
    WorkerFailure,
    servers::{
        side::Side,
        statements::{SLOT, SUBSCRIPTION},
        version::{observe_layout, observe_major},
    },
};

/// So many failures are named.
const NAMED: usize = 10;
/// A worker that keeps failing has done so within this time.
const RECENT: Duration = Duration::from_secs(20);
/// A restart of either server causes fewer errors than this.
const MANY_ERRORS: i64 = 10;

/// `logged` is what the follower's log says, if this cluster follows.
pub(crate) async fn find_failure(
    leader: &Side,
    follower: &Side,
    logged: Option<&BTreeMap<Option<String>, WorkerFailure>>,
) -> Result<Option<String>, SqlError> {
    let find_logged = |table: Option<String>| logged?.get(&table);
    let mut failures = Vec::new();
    for ((database, session), (_, source)) in follower.databases.iter().zip(&leader.databases) {
        // A client can write any text into the log, but it can't raise these counters.
        let (copy_errors, apply_errors) = count_errors(session).await?;
        let uncopied = format!(
            "SELECT relname::text, oid::regclass::text, srsubstate = 'd' AND oid NOT IN (SELECT relid FROM pg_stat_subscription WHERE relid > 0) \
             FROM pg_subscription_rel JOIN pg_class ON oid = srrelid WHERE srsubid = {SUBSCRIPTION} AND srsubstate <> 'r' AND $1 ORDER BY 2"
        );
        for row in session.query(&uncopied, &[&(copy_errors > 1)]).await? {
            let why = match find_logged(row.get(0)) {
                Some(failure) if failure.is_repeated => &failure.message,
                _ if copy_errors > MANY_ERRORS && row.get(2) => "PostgreSQL's log has the error",
                _ => continue,
            };
            failures.push(format!("the copy fails for {} in the database {database}: {why}", row.get::<_, &str>(1)));
        }
        let idle_slot =
            format!("SELECT slot_name::text FROM pg_replication_slots WHERE NOT active AND slot_name = ({SLOT})");
        let recent = find_logged(None).filter(|it| it.is_repeated && it.age < RECENT);
        let why = match recent {
            Some(failure) if apply_errors > 1 => &failure.message,
            _ if apply_errors > MANY_ERRORS && !source.list(&idle_slot).await?.is_empty() => {
                "the log of the server that follows has the error"
            }
            _ => continue,
        };
        failures.push(format!("changes can't be applied in the database {database}: {why}"));
    }
    failures.truncate(NAMED);
    Ok((!failures.is_empty()).then(|| failures.join("; ")))
}

/// How often the copy of a table has failed, and how often a change. PostgreSQL 14 does not count that.
async fn count_errors(session: &Session) -> Result<(i64, i64), SqlError> {
    if observe_major(session).await? < 15 {
        return Ok((0, 0));
    }
    let column = observe_layout(session).await?.copy_errors_column;
    let query = format!(
        "SELECT coalesce(max({column}), 0), coalesce(max(apply_error_count), 0) FROM pg_stat_subscription_stats WHERE subid = {SUBSCRIPTION}"
    );
    let row = session.one(&query, &[]).await?;
    Ok((row.get(0), row.get(1)))
}

/// How many tables are copied, and how many there are.
pub(crate) async fn count_copied(follower: &Side) -> Result<(usize, usize), SqlError> {
    let query = format!(
        "SELECT count(*) FILTER (WHERE srsubstate = 'r'), count(*) FROM pg_subscription_rel WHERE srsubid = {SUBSCRIPTION} \
         AND srrelid IS DISTINCT FROM to_regclass('pgherd_migration.mark')"
    );
    let (mut copied, mut all) = (0, 0);
    for (_, session) in &follower.databases {
        let row = session.one(&query, &[]).await?;
        let count = |column: usize| usize::try_from(row.get::<_, i64>(column)).unwrap_or_default();
        (copied, all) = (copied + count(0), all + count(1));
    }
    Ok((copied, all))
}
