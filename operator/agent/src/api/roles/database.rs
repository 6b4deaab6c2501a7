//! One database of a declared role. A schema or an extension that is refused holds up nothing else.

use pgherd_core::{
    message::render_command,
    postgres::{
        quote::quote_identifier,
        roles::{
            Access, Lack, RoleProblem, RolesReport, WantedDatabase, WantedExtension, WantedRole,
            databases::{Declarer, Missing},
            is_reserved_database, is_superuser, render_database, render_database_settings, render_extension,
            render_schema,
        },
    },
};

use super::{
    Refusal, Sessions,
    access::let_in,
    describe,
    locale::find_other_locale,
    record::Stored,
    tenants::{close_databases, refuse_foreign_database},
};
use crate::postgres::{
    declared_databases::{ensure_database, explain_gone},
    extensions::list_images,
    sql::{Session, SqlError},
};

/// The version that is installed, whether the image has the extension, and the schema that it insists on.
const EXTENSION: &str = "SELECT (SELECT extversion FROM pg_extension WHERE extname = $1), count(*) > 0, min(schema::text) \
    FROM pg_available_extension_versions WHERE name = $1";
const HAS_LIMIT: &str = "SELECT FROM pg_database WHERE datname = $1 AND datconnlimit = $2";

/// Does what can be done, and returns what could not.
pub(super) async fn apply_database(
    session: &Session,
    sessions: &Sessions<'_>,
    (role, stored): (&WantedRole, &mut Stored),
    database: &WantedDatabase,
    report: &mut RolesReport,
) -> Vec<RoleProblem> {
    let name = &database.name;
    if let Err(refusal) = make_database(session, sessions, (role, stored), database, report).await {
        // The connection Secret stays as it is, because the database may be back in a moment.
        let lacks = if matches!(refusal, Refusal::DatabaseGone(_)) { Lack::Part } else { Lack::Database(name.clone()) };
        return vec![describe(&role.name, lacks, &refusal)];
    }
    let mut refusals = fill_database(sessions, role, database).await.unwrap_or_else(|error| vec![error.into()]);
    let mut problems = Vec::new();
    match find_other_locale(session, database).await {
        Ok(other) => problems.extend(other.map(|message| RoleProblem::new(&role.name, Lack::Nothing, message))),
        Err(error) => refusals.push(error.into()),
    }
    for refusal in refusals {
        if matches!(refusal, Refusal::ExtensionHeld(_)) {
            problems.push(RoleProblem::new(&role.name, Lack::ExtensionFiles, refusal.to_string()));
            continue;
        }
        problems.push(describe(
            &role.name,
            Lack::Part,
            &Refusal::Rule(format!("in the database \"{name}\": {refusal}")),
        ));
    }
    problems
}

async fn make_database(
    session: &Session,
    sessions: &Sessions<'_>,
    (role, stored): (&WantedRole, &mut Stored),
    database: &WantedDatabase,
    report: &mut RolesReport,
) -> Result<(), Refusal> {
    let name = &database.name;
    if is_reserved_database(name) {
        return Err(Refusal::Rule(format!("the database \"{name}\" is PostgreSQL's own: name another one")));
    }
    let owner = observe_owner(session, name).await?;
    refuse_foreign_database(session, sessions, role, (name, owner.as_deref())).await?;
    if database.access != Access::Owner {
        let owner = owner.ok_or_else(|| Refusal::Rule(RoleProblem::describe_absent_database(name)))?;
        return let_in(&sessions.open(name).await?, role, (database, &owner), stored, report).await;
    }
    if let Some(owner) = owner.filter(|owner| *owner != role.name) {
        return Err(Refusal::Rule(explain_other_owner(name, &owner, &role.name)));
    }
    let declarer = sessions.request.author.as_ref().map_or(Declarer::Spec, Declarer::from);
    match ensure_database(session, declarer, &role.name, database).await? {
        None => {}
        Some(Missing::Create) => close_databases(session, sessions).await?,
        Some(Missing::StaysGone) => {
            let creation = render_database(&role.name, database);
            return Err(Refusal::DatabaseGone(explain_gone(&sessions.agent.config(), name, &creation)));
        }
    }
    if let Some(statement) = render_database_settings(database)
        && session.query(HAS_LIMIT, &[name, &database.connection_limit]).await?.is_empty()
        && !is_closed_for_migration(&sessions.open(name).await?).await?
    {
        session.execute(&statement).await?;
    }
    Ok(())
}

/// ALTER DATABASE alone leaves the tables with their owner. PostgreSQL refuses REASSIGN OWNED for its first superuser.
pub(super) fn explain_other_owner(database: &str, owner: &str, role: &str) -> String {
    let [database, from, to] = [database, owner, role].map(quote_identifier);
    let fix = if is_superuser(owner) {
        let alter = render_command(format!("ALTER DATABASE {database} OWNER TO {to};"));
        format!("change the owner of the database, and also of its schemas and tables{alter}")
    } else {
        let reassign = render_command(format!("REASSIGN OWNED BY {from} TO {to};"));
        format!("reassign the objects in it, which also hands over any other database of {from}{reassign}")
    };
    format!(
        "the database {database} belongs to {from}: declare it with access Connect, ReadOnly or ReadWrite, or {fix}"
    )
}

/// A migration keeps clients out of the follower by the connection limit, and also out of a copy that it has not completed.
async fn is_closed_for_migration(session: &Session) -> Result<bool, SqlError> {
    let query = "SELECT FROM pg_database WHERE datname = current_database() AND datconnlimit = 0 \
        AND (current_setting('pgherd.incomplete_copy', true) = 'on' OR EXISTS (SELECT FROM pg_publication WHERE pubname = 'pgherd_migration'))";
    Ok(!session.query(query, &[]).await?.is_empty())
}

async fn observe_owner(session: &Session, database: &str) -> Result<Option<String>, SqlError> {
    let query = "SELECT pg_get_userbyid(datdba)::text FROM pg_database WHERE datname = $1";
    Ok(session.query(query, &[&database]).await?.first().map(|row| row.get(0)))
}

/// Schemas and extensions. Returns those that were refused.
async fn fill_database(
    sessions: &Sessions<'_>,
    role: &WantedRole,
    database: &WantedDatabase,
) -> Result<Vec<Refusal>, SqlError> {
    let mut refusals = Vec::new();
    if database.schemas.is_empty() && database.extensions.is_empty() {
        return Ok(refusals);
    }
    let session = sessions.open(&database.name).await?;
    let placed = database.extensions.iter().filter_map(|extension| extension.schema.as_ref());
    for schema in database.schemas.iter().chain(placed) {
        if session.query("SELECT FROM pg_namespace WHERE nspname = $1", &[schema]).await?.is_empty() {
            refusals.extend(session.execute(&render_schema(&role.name, schema)).await.err().map(Refusal::Sql));
        }
    }
    for extension in &database.extensions {
        match make_extension(&session, role, &database.name, extension, sessions).await {
            // The server may still be busy with it.
            Err(Refusal::Sql(SqlError::Timeout)) => return Err(SqlError::Timeout),
            made => refusals.extend(made.err()),
        }
    }
    Ok(refusals)
}

/// For an ordinary role the server decides what it may create: the statement runs as that role.
async fn make_extension(
    session: &Session,
    role: &WantedRole,
    database: &str,
    extension: &WantedExtension,
    sessions: &Sessions<'_>,
) -> Result<(), Refusal> {
    let rows = session.query(EXTENSION, &[&extension.name]).await?;
    let (present, is_available, fixed): (Option<&str>, bool, Option<&str>) =
        rows.first().map(|row| (row.get(0), row.get(1), row.get(2))).unwrap_or_default();
    // Before PostgreSQL 18, the catalog does not list the extensions of extension images.
    let images = list_images(&sessions.agent.layout.extensions);
    let image = images.iter().find(|image| image.list_extensions().contains(&extension.name));
    let control = image.map(|image| image.read_control(&extension.name));
    let fixed = control.as_ref().map_or(fixed, |control| control.get("schema").map(String::as_str));
    let Some(statement) = render_extension(extension, present, fixed) else { return Ok(()) };
    if sessions.request.holds_extensions {
        return Err(Refusal::ExtensionHeld(extension.name.clone()));
    }
    if !is_available && image.is_none() {
        return Err(Refusal::Rule(format!(
            "the image has no extension \"{}\": add an image with it to the cluster's spec.postgresql.extensionImages, or remove it from extensions",
            extension.name
        )));
    }
    // TimescaleDB can be updated only by the first statement of a session, because any other one loads its old library.
    let fresh = sessions.open_as(database, role.ordinary.then_some(role.name.as_str())).await?;
    Ok(fresh.execute(&statement).await?)
}
