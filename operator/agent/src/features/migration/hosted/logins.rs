//! The passwords of a hosted source can't be read. This names the roles that could not log in here.

use crate::{
    features::migration::{
        plan::Plan,
        properties::is_of_vendor,
        side::{Side, list},
    },
    observe::differences::tell,
    postgres::sql::{SUPERUSER, SqlError},
};

/// Each login, and whether it has a session in one of the databases $1.
const LOGINS: &str = "SELECT rolname::text, oid IN (SELECT usesysid FROM pg_stat_activity \
      WHERE backend_type = 'client backend' AND datname::text = ANY ($1)) \
    FROM pg_roles WHERE rolcanlogin AND NOT rolsuper AND rolname <> session_user ORDER BY 1";
const WITH_PASSWORD: &str = "SELECT rolname::text FROM pg_authid WHERE rolpassword IS NOT NULL";

/// The logins without their passwords, by their names here.
#[derive(Default)]
pub(crate) struct Lacking {
    in_use: Vec<String>,
    others: Vec<String>,
}

/// A role stays in use once it was seen, because an application need not be connected at the moment of the move.
pub(crate) async fn observe(plan: &Plan<'_>, theirs: &Side, ours: &Side) -> Result<Lacking, SqlError> {
    let (Some(own), mut lacking) = (ours.sessions().next(), Lacking::default()) else { return Ok(Lacking::default()) };
    own.execute("CREATE TABLE IF NOT EXISTS pgherd_migration.logins (role text PRIMARY KEY)").await?;
    let (seen, with_password) = (list(own, "TABLE pgherd_migration.logins").await?, list(own, WITH_PASSWORD).await?);
    for row in theirs.admin.query(LOGINS, &[&theirs.names()]).await? {
        let (there, is_connected): (String, bool) = (row.get(0), row.get(1));
        if is_connected && !seen.contains(&there) {
            own.query("INSERT INTO pgherd_migration.logins VALUES ($1)", &[&there]).await?;
        }
        let here = plan.former_role.clone().filter(|_| there == SUPERUSER).unwrap_or_else(|| there.clone());
        let is_left_out = [&there, &here].iter().any(|name| plan.options().left_out_logins.contains(name));
        let has_password = with_password.contains(&here) && !plan.request.generated_passwords.contains(&here);
        if is_left_out || has_password {
            continue;
        }
        if is_connected || seen.contains(&there) {
            lacking.in_use.push(here);
        } else if !is_of_vendor(&there) {
            lacking.others.push(here);
        }
    }
    Ok(lacking)
}

impl Lacking {
    /// Why the writes must not move.
    pub(crate) fn find_refusal(&self) -> Option<String> {
        let what = "writes can't move, because these roles are in use and lack their passwords here (list each in spec.roles with a \
            passwordSecretRef, or in spec.migration.leaveOut.logins)";
        let mut found = Vec::new();
        tell(&mut found, what, &self.in_use);
        found.pop()
    }

    /// Sentences for the differences.
    pub(crate) fn describe(&self) -> Vec<String> {
        let mut found = Vec::from_iter(self.find_refusal());
        tell(&mut found, "these roles lack their passwords here too, but were not seen in use", &self.others);
        found
    }
}
