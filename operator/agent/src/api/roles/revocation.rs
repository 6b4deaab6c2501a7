//! Revokes what has left a role's declaration, and names the special rights that outlast one. It acts only on records of the request's
//! own author.

use pgherd_core::postgres::roles::{
    Lack, RoleProblem, RolesReport, WantedRole,
    record::{Origin, RecordAuthor},
    tenants::Belonging,
};

use super::{
    Sessions,
    access::shut_out,
    describe,
    record::{Rights, Stored, list_powerful, observe_rights},
    tenants::observe_belonging,
};
use crate::postgres::sql::{Session, SqlError};

/// This also covers a role that was refused, because the right that has left may be the reason for the refusal.
pub(super) async fn revoke_removed(
    session: &Session,
    sessions: &Sessions<'_>,
    role: &WantedRole,
    report: &mut RolesReport,
) -> Result<(), SqlError> {
    let Some(author) = &sessions.request.author else { return Ok(()) };
    let Some(mut stored) = Stored::find(session, author, &role.name).await? else { return Ok(()) };
    if observe_belonging(session, sessions, &role.name).await? != Belonging::Own {
        return Ok(());
    }
    if let Err(error) = revoke_rights(session, role, &mut stored, report).await {
        report.problems.push(describe(&role.name, Lack::Part, &error.into()));
    }
    for database in stored.record.list_removed_databases(role) {
        if let Err(error) = shut_out(session, sessions, &database, &mut stored, report).await {
            let message = format!("failed to revoke its access to the database \"{database}\": {error}");
            report.problems.push(describe(&role.name, Lack::Part, &super::Refusal::Rule(message)));
        }
    }
    Ok(())
}

async fn revoke_rights(
    session: &Session,
    role: &WantedRole,
    stored: &mut Stored,
    report: &mut RolesReport,
) -> Result<(), SqlError> {
    let (name, mut record) = (&role.name, stored.record.clone());
    for (right, origin) in record.take_removed(role) {
        let (what, statement) = (right.describe(), right.render_revocation(name));
        if origin == Origin::Declared && observe_rights(session, name, Rights::Plain).await?.contains(&right) {
            session.execute(&statement).await?;
            report.revoked.push(format!("the role \"{name}\" no longer gets {what} from its declaration"));
        }
        if observe_rights(session, name, Rights::All).await?.contains(&right) {
            report.kept.push(format!(
                "the role \"{name}\" keeps {what}, which is no longer declared, because that was granted by hand"
            ));
        }
    }
    stored.replace(session, record).await
}

/// Warns of the special rights that this cluster's manifests no longer account for. `declared` are all of `spec.roles`.
pub(super) async fn find_remains(
    session: &Session,
    spec: &RecordAuthor,
    declared: &[WantedRole],
) -> Result<Vec<RoleProblem>, SqlError> {
    let mut problems = Vec::new();
    for (role, record) in list_powerful(session).await? {
        let special = Vec::from_iter(observe_rights(session, &role, Rights::Special).await?);
        let is_in_spec = declared.iter().any(|known| known.name == role);
        if let Some(message) = record.explain_remains(&role, &special, spec, is_in_spec) {
            let last_declarer = Some(record.author.declarer);
            problems.push(RoleProblem { last_declarer, ..RoleProblem::new(&role, Lack::Nothing, message) });
        }
    }
    Ok(problems)
}
