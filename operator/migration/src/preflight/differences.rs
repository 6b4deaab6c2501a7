//! What applications would find different on this cluster, for its status. Changes nothing, and names no value that may be a secret.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::moving::{definitions::describe_unequal, facts, findings::tell};
use pgherd_sessions::sql::{Session, SqlError};

use super::definitions::Depth;
use crate::{
    MigrationError,
    copy::{
        properties::Properties,
        settings::{self, normalize},
        views,
    },
    cutover::failback,
    servers::{
        kind::ServerKind,
        plan::Plan,
        side::Side,
        statements::{IS_EXTENSION_LEFT_OUT, IS_LEFT_OUT, TABLES},
        version::observe_major,
    },
};

/// What neither the dump nor the subscription brings. $1 says whether the source is hosted.
const LEFT_BEHIND: &str = "SELECT format('subscription %I', name) FROM (:subscriptions) it WHERE name <> 'pgherd_migration' AND database = current_database() \
    UNION ALL SELECT format('extension %I', name) FROM (:extensions) it WHERE :is_extension_left_out \
    UNION ALL SELECT format('schema %I', nspname) FROM pg_namespace WHERE :is_left_out nspname::text \
    UNION ALL SELECT format('event trigger %I', evtname) FROM pg_event_trigger WHERE $1 AND evtname !~ '^pgherd_migration_' \
    UNION ALL SELECT format('the passwords for the foreign server %I', srvname) FROM pg_user_mappings WHERE umoptions IS NULL AND $1 GROUP BY srvname \
    UNION ALL SELECT format('the placement in the tablespace %I', spcname) FROM pg_tablespace \
      WHERE oid >= 16384 AND oid IN (SELECT reltablespace FROM pg_class) \
    ORDER BY 1";

/// A subscription truncates only the published tables. PostgreSQL refuses that if any other table refers to one of them.
const NOT_TRUNCATABLE: &str = "SELECT format('%s (foreign key %I of %s)', confrelid::regclass, conname, conrelid::regclass) \
    FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND conrelid NOT IN (SELECT c.oid :tables) \
    AND EXISTS (SELECT :tables AND (c.oid = confrelid OR c.oid IN (SELECT relid FROM pg_partition_tree(confrelid)))) ORDER BY 1";

const ROLE_MAKERS: &str = "SELECT quote_ident(rolname) FROM pg_roles WHERE rolcreaterole AND NOT rolsuper ORDER BY 1";
const TABLE_OWNERS: &str = "SELECT quote_ident(rolname) FROM pg_roles WHERE NOT rolsuper \
    AND oid IN (SELECT relowner FROM pg_class WHERE relkind = 'r' AND relpersistence = 'p')";

/// The differences that need a look at all tables, and whether the schemas are equal.
pub(crate) async fn compare_schemas(
    plan: &Plan<'_>,
    theirs: &Side,
    ours: &Side,
) -> Result<(Vec<String>, bool), MigrationError> {
    let (mut found, mut are_equal) = (Vec::new(), true);
    let reader = plan.reader([&theirs.admin, &ours.admin]).await?;
    for ((name, source), own) in theirs.databases.iter().zip(ours.sessions()) {
        let [mut there, here] = reader.read_both([source, own], Depth::Outline).await?;
        // Another sentence names those of a hosted source.
        there.retain(|object, _| !(theirs.kind.has_vendor() && object.starts_with("event trigger ")));
        are_equal &= there == here;
        tell(&mut found, &format!("the schema of the database {name} differs"), &describe_unequal(&there, &here));
        let what = format!(
            "a TRUNCATE of these tables in the database {name} would stop the migration, because a partitioned or unlogged table refers to \
             them (use DELETE)"
        );
        tell(&mut found, &what, &source.list(&NOT_TRUNCATABLE.replace(":tables", TABLES)).await?);
    }
    Ok((found, are_equal))
}

async fn list_uncopied(source: &Session, kind: ServerKind) -> Result<Vec<String>, SqlError> {
    let query = LEFT_BEHIND
        .replace(":subscriptions", facts::SUBSCRIPTIONS)
        .replace(":extensions", facts::EXTENSIONS)
        .replace(":is_extension_left_out", IS_EXTENSION_LEFT_OUT)
        .replace(":is_left_out", IS_LEFT_OUT);
    Ok(source.query(&query, &[&kind.has_vendor()]).await?.iter().map(|row| row.get(0)).collect())
}

/// The differences in settings, roles and what is not copied.
pub(crate) async fn compare_servers(
    plan: &Plan<'_>,
    theirs: &Side,
    ours: &Side,
) -> Result<Vec<String>, MigrationError> {
    let (mut found, declared) = (Vec::new(), &plan.declared);
    let (mut here, mut copied) = (settings::observe(&ours.admin, ours.kind).await?, BTreeMap::new());
    for (_, session) in &ours.databases {
        copied.extend(settings::list_copied(session).await?);
    }
    here.extend(copied.clone());
    let settings = name_settings(&settings::observe(&theirs.admin, theirs.kind).await?, &here);
    tell(
        &mut found,
        "the other server has other settings (set what you need in spec.postgresql.parameters)",
        &settings,
    );
    let properties = Properties::observe([&theirs.admin, &ours.admin], &ours.names(), plan.translation()).await?;
    tell(&mut found, "missing or different here", &properties.name_lacking(declared));
    let mut extra = properties.name_extra(declared);
    extra.retain(|what| {
        !what.starts_with("ALTER DATABASE") || copied.keys().all(|name| !what.ends_with(&format!(" SET {name}")))
    });
    tell(&mut found, "only here", &extra);
    tell(
        &mut found,
        "these special rights stay behind (declare what you need in spec.roles)",
        properties.name_withheld(),
    );
    found.extend(
        plan.former_role.iter().map(|name| format!("the source's role postgres is the ordinary role {name} here")),
    );
    let mut owners = BTreeSet::new();
    for (name, session) in &theirs.databases {
        owners.extend(session.list(TABLE_OWNERS).await?);
        tell(&mut found, &format!("not copied from the database {name}"), &list_uncopied(session, theirs.kind).await?);
    }
    for (name, session) in &ours.databases {
        let what = format!(
            "materialized views of the database {name} are refreshed before the cutover, but not before a failback"
        );
        let filled = if failback::is_wanted(plan) { views::list_filled(session).await? } else { BTreeMap::new() };
        tell(&mut found, &what, &Vec::from_iter(filled.into_keys()));
    }
    let is_before_16 = observe_major(&theirs.admin).await? < 16;
    // A single owner has all the data anyway.
    if is_before_16 && owners.len() > 1 && failback::is_wanted(plan) {
        let what = "while a server before PostgreSQL 16 follows, it runs triggers and checks of these owners of tables as superuser";
        tell(&mut found, what, &Vec::from_iter(owners));
    }
    if is_before_16 && !theirs.kind.has_vendor() && observe_major(&ours.admin).await? >= 16 {
        let what =
            "from PostgreSQL 16 on, these roles with CREATEROLE can only change roles that they have WITH ADMIN OPTION";
        tell(&mut found, what, &theirs.admin.list(ROLE_MAKERS).await?);
    }
    Ok(found)
}

fn name_settings(theirs: &BTreeMap<String, String>, ours: &BTreeMap<String, String>) -> Vec<String> {
    let name = |(name, value): (&String, &String)| {
        let own = ours.get(name);
        if name.contains('.') {
            return (own != Some(value)).then(|| name.clone());
        }
        own.filter(|own| normalize(own) != normalize(value)).map(|_| format!("{name} = {value}"))
    };
    theirs.iter().filter_map(name).collect()
}
