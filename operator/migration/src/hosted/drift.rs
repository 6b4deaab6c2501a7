//! The source's schema can change where it permits no guard, or past the guard. This finds such changes before the cutover.

use pgherd_core::{
    moving::{
        definitions::{Definitions, list_drifted, list_unequal},
        findings::{Findings, Severity},
    },
    postgres::roles::{Access, WantedRole},
};
use pgherd_sessions::sql::{Session, SqlError};

use crate::{
    MigrationError,
    follow::guard::is_guarded,
    preflight::definitions::{Depth, Reader},
    servers::{pair::Pair, plan::Plan, records},
};

/// Keeps the definitions that the source had before its schema was copied.
pub(crate) async fn remember(ours: &Session, copied: &Definitions) -> Result<(), SqlError> {
    let (names, hashes): (Vec<_>, Vec<_>) = copied.iter().unzip();
    let create = "CREATE TABLE pgherd_migration.copied AS SELECT * FROM unnest($1::text[], $2::text[]) it (name, hash)";
    ours.query(create, &[&names, &hashes]).await.map(drop)
}

/// Without the table, every difference between the servers counts.
async fn recall(ours: &Session) -> Result<Option<Definitions>, SqlError> {
    if !records::exists(ours, "copied").await? {
        return Ok(None);
    }
    Ok(Some(
        ours.query("TABLE pgherd_migration.copied", &[]).await?.iter().map(|row| (row.get(0), row.get(1))).collect(),
    ))
}

/// The outlines of the databases whose guard may miss a change, from the moment at which they were found unchanged.
pub(crate) struct Checked<'a> {
    reader: Reader<'a>,
    outlines: Vec<(&'a str, &'a Session, Definitions)>,
}

/// A declared role may have more rights here than on the source, so no change here could make its grants equal.
pub(crate) async fn make_reader<'a>(plan: &'a Plan<'_>, sessions: [&Session; 2]) -> Result<Reader<'a>, SqlError> {
    let gets_rights =
        |role: &&WantedRole| role.databases.iter().any(|it| matches!(it.access, Access::ReadOnly | Access::ReadWrite));
    let roles = Vec::from_iter(plan.request.declared.iter().filter(gets_rights).map(|role| role.name.clone()));
    Ok(plan.reader(sessions).await?.ignoring(roles))
}

/// The blockers are the changes of the source that this cluster lacks.
pub(crate) async fn check(pair: Pair<'_>) -> Result<(Findings, Checked<'_>), SqlError> {
    let Pair { plan, theirs, ours, .. } = pair;
    let reader = make_reader(plan, [&theirs.admin, &ours.admin]).await?;
    let (mut found, mut outlines) = (Findings::default(), Vec::new());
    for ((name, source), (_, own)) in theirs.databases.iter().zip(&ours.databases) {
        let has_guard = is_guarded(source).await?;
        if !has_guard || !theirs.kind.is_guard_complete() {
            outlines.push((name.as_str(), source, reader.read_source(source, Depth::Outline).await?));
        }
        let [there, here] = reader.read_both([source, own], Depth::Full).await?;
        // A migration may lack the record for a source with a guard. The remarks name what has changed until now.
        if has_guard && !records::exists(own, "copied").await? {
            remember(own, &there).await?;
        }
        found.extend(describe(name, list_drifted(recall(own).await?.as_ref().unwrap_or(&here), &there, &here)));
    }
    Ok((found, Checked { reader, outlines }))
}

impl Checked<'_> {
    /// Fails if a client has changed a schema between the check and the closing. Clients wait meanwhile, so it reads only the outlines.
    pub(crate) async fn confirm(&self) -> Result<(), MigrationError> {
        for (name, source, before) in &self.outlines {
            let now = self.reader.read_source(source, Depth::Outline).await?;
            if let Some(why) = describe(name, list_unequal(before, &now)).describe_blockers() {
                return Err(MigrationError::Refused(why));
            }
        }
        Ok(())
    }
}

fn describe<'a>(database: &str, changed: impl IntoIterator<Item = &'a str>) -> Findings {
    let what = format!(
        "writes can't move, because the schema of the database {database} has changed on the source (undo that, or make the same \
         change here with the setting pgherd.migration_guard = off)"
    );
    let mut found = Findings::default();
    found.name(Severity::Blocker, &what, &Vec::from_iter(changed.into_iter().map(str::to_owned)));
    found
}
