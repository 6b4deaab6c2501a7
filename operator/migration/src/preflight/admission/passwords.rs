//! Whether a role has the password here that its applications know. A superuser can read the source's verifier. On a hosted source only a
//! login can tell.

use pgherd_sessions::{sql::SqlError, verifier::is_stored_as};
use tokio_postgres::error::SqlState;

use super::{
    clients::{Client, is_left_out, name_here},
    lockouts::Cause,
    rules::Method,
};
use crate::{
    copy::properties::is_of_vendor,
    servers::{plan::Plan, side::Side},
};

/// Whether the last attempt with the verifier $2 still counts, whether it was refused, and whether another role was just refused. Services
/// ban an address after a few wrong passwords, so a refusal is not repeated for an hour, and holds the other attempts back for a while.
const LAST_ATTEMPT: &str = "SELECT tried_verifier IS NOT DISTINCT FROM $2 AND coalesce(refused_at > now() - '1h'::interval, true), \
      refused_at IS NOT NULL, \
      EXISTS (SELECT FROM pgherd_migration.logins WHERE role <> $1 AND role <> ALL ($3) AND refused_at > now() - '1h'::interval \
        AND tried_verifier IN (SELECT rolpassword FROM pg_authid)) \
    FROM pgherd_migration.logins WHERE role = $1";
const NOTE_ATTEMPT: &str =
    "UPDATE pgherd_migration.logins SET tried_verifier = $2, refused_at = CASE WHEN $3 THEN now() END WHERE role = $1";

/// `stored` is the role's verifier in this cluster.
pub(super) async fn check(
    plan: &Plan<'_>,
    sides: [&Side; 2],
    client: &Client,
    stored: Option<&str>,
    method: Method,
) -> Result<Option<Cause>, SqlError> {
    let ([theirs, _], role) = (sides, client.here.as_str());
    let Some(stored) = stored else { return Ok(Some(Cause::NoPassword)) };
    if stored.starts_with("md5") && method == Method::Scram {
        return Ok(Some(Cause::Md5Password));
    }
    let is_generated = plan.request.generated_passwords.contains(&client.here);
    let password = plan.declared.find_password(role);
    if password.is_some_and(|password| !is_generated && !is_stored_as(stored, role, password)) {
        // The Secret has changed a moment ago.
        return Ok(Some(Cause::OtherPassword));
    }
    let query = "SELECT max(rolpassword) FROM pg_authid WHERE rolname = $1";
    let original: Option<String> =
        if theirs.kind.shows_passwords() { theirs.admin.one(query, &[&role]).await?.get(0) } else { None };
    let is_right = match (original, password) {
        (Some(original), _) if original == stored => true,
        (Some(original), Some(password)) => is_stored_as(&original, role, password),
        _ if is_generated => false,
        // Two verifiers of one password differ by their salt, so only a declaration can vouch for this one.
        (Some(_), None) => plan.declared.role(role).is_some(),
        // The user can't know the password that a vendor's own service has.
        (None, Some(password)) if !theirs.kind.shows_passwords() && !is_of_vendor(&client.there) => {
            try_on_source(plan, sides, client, stored, password).await?
        }
        (None, _) => true,
    };
    Ok((!is_right).then_some(if is_generated { Cause::NoPassword } else { Cause::OtherPassword }))
}

/// False only if the source says that the password is wrong. It may refuse the login for other reasons, such as this cluster's address.
async fn try_on_source(
    plan: &Plan<'_>,
    [theirs, ours]: [&Side; 2],
    client: &Client,
    stored: &str,
    password: &str,
) -> Result<bool, SqlError> {
    let Some(((database, _), (_, own))) = theirs.databases.iter().zip(&ours.databases).nth(client.database) else {
        return Ok(true);
    };
    let last = own.one(LAST_ATTEMPT, &[&client.there, &stored, &plan.options().left_out_logins]).await?;
    let (is_known, was_refused, is_held_back): (bool, bool, bool) = (last.get(0), last.get(1), last.get(2));
    if is_known || is_held_back {
        return Ok(!(is_known && was_refused));
    }
    let is_refused = match plan.source.log_in_as(&client.there, password, database).await {
        Ok(()) => false,
        Err(SqlError::Connect(error)) if error.as_db_error().is_some() => {
            error.code() == Some(&SqlState::INVALID_PASSWORD)
        }
        Err(error) => return Err(error),
    };
    // The password is the same in all databases.
    for session in ours.sessions() {
        session.query(NOTE_ATTEMPT, &[&client.there, &stored, &is_refused]).await?;
    }
    Ok(!is_refused)
}

/// The other logins of a hosted source that have no password here which an application could know.
pub(super) async fn list_unseen(
    plan: &Plan<'_>,
    [theirs, ours]: [&Side; 2],
    in_use: &[Client],
) -> Result<Vec<String>, SqlError> {
    let logins =
        "SELECT rolname::text FROM pg_roles WHERE rolcanlogin AND NOT rolsuper AND rolname <> session_user ORDER BY 1";
    let mut with_password =
        ours.admin.list("SELECT rolname::text FROM pg_authid WHERE rolpassword IS NOT NULL").await?;
    with_password.retain(|role| !plan.request.generated_passwords.contains(role));
    let mut roles = theirs.admin.list(logins).await?;
    roles.retain(|role| !is_of_vendor(role) && !is_left_out(plan, role) && in_use.iter().all(|it| it.there != *role));
    let names = roles.iter().map(|role| name_here(plan, role).to_owned());
    Ok(names.filter(|name| !with_password.contains(name)).collect())
}
