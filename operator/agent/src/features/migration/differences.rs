//! What applications would find different on this cluster, for its status. Changes nothing, and names no value that may be a secret.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    maintenance::{FILLED_VIEWS, list_unfilled},
    properties::{Declared, Properties, observe_major},
    side::{Side, list},
};
use crate::{
    base::causes::describe_chain,
    observe::differences::tell,
    postgres::sql::{Session, SqlError},
};

/// The server's own settings that change what a statement does, and those of extensions and applications. Where this session, its role or its
/// database hides the server's value, the files tell it.
const SETTINGS: &str = "WITH files AS (SELECT DISTINCT ON (1) lower(name) AS name, setting FROM pg_file_settings WHERE error IS NULL ORDER BY 1, seqno DESC) \
    SELECT lower(s.name), coalesce(CASE WHEN source IN ('command line', 'environment variable') THEN reset_val END, f.setting, boot_val, '') \
    FROM pg_settings s LEFT JOIN files f ON f.name = lower(s.name) \
    WHERE category ~ '^(Client Connection Defaults / (Statement|Locale)|Version and Platform)' AND context <> 'internal' \
    AND s.name !~ '^(vacuum_|lc_messages$|client_encoding$)' \
    UNION ALL SELECT name, setting FROM files WHERE name ~ '[.]'";

/// What neither the dump nor the subscription brings.
const LEFT_BEHIND: &str = "SELECT 'large objects' WHERE EXISTS (SELECT FROM pg_largeobject_metadata) \
    UNION ALL SELECT format('publication %I', pubname) FROM pg_publication WHERE pubname <> 'pgherd_migration' \
    UNION ALL SELECT format('subscription %I', subname) FROM pg_subscription JOIN pg_database d ON d.oid = subdbid \
      WHERE subname <> 'pgherd_migration' AND datname = current_database() \
    UNION ALL SELECT format('rows of the unlogged table %s', oid::regclass) FROM pg_class WHERE relkind = 'r' AND relpersistence = 'u' \
    UNION ALL SELECT format('rows that were added to tables of the extension %I', extname) FROM pg_extension WHERE extconfig IS NOT NULL \
    UNION ALL SELECT format('the placement in the tablespace %I', spcname) FROM pg_tablespace \
      WHERE oid >= 16384 AND oid IN (SELECT reltablespace FROM pg_class) \
    ORDER BY 1";

const ROLE_MAKERS: &str = "SELECT quote_ident(rolname) FROM pg_roles WHERE rolcreaterole AND NOT rolsuper ORDER BY 1";
const TABLE_OWNERS: &str = "SELECT quote_ident(rolname) FROM pg_roles WHERE NOT rolsuper \
    AND oid IN (SELECT relowner FROM pg_class WHERE relkind = 'r' AND relpersistence = 'p')";

/// One sentence for each kind of difference. A failure is one of them: it must not hide which server takes the writes.
pub(super) async fn find_differences(theirs: &Side, ours: &Side, declared: &Declared) -> Vec<String> {
    let found = compare(theirs, ours, declared).await;
    found.unwrap_or_else(|error| vec![format!("the servers could not be compared: {}", describe_chain(&error))])
}

async fn compare(theirs: &Side, ours: &Side, declared: &Declared) -> Result<Vec<String>, SqlError> {
    let mut found = Vec::new();
    let settings = name_settings(&observe_settings(&theirs.admin).await?, &observe_settings(&ours.admin).await?);
    tell(
        &mut found,
        "the other server has other settings (set what you need in spec.postgresql.parameters)",
        &settings,
    );
    let properties = Properties::observe(&theirs.admin, &ours.admin, &ours.names()).await?;
    tell(&mut found, "missing or different here", &properties.name_lacking(declared));
    tell(&mut found, "only here", &properties.name_extra(declared));
    let mut owners = BTreeSet::new();
    for (name, session) in &theirs.databases {
        owners.extend(list(session, TABLE_OWNERS).await?);
        tell(&mut found, &format!("not copied from the database {name}"), &list(session, LEFT_BEHIND).await?);
    }
    for (name, session) in &ours.databases {
        let what = format!(
            "materialized views of the database {name} are filled once, and a refresh does not reach the other server"
        );
        tell(&mut found, &what, &list(session, FILLED_VIEWS).await?);
        tell(
            &mut found,
            &format!("materialized views of the database {name} could not be filled"),
            &list_unfilled(session).await?,
        );
    }
    let is_before_16 = observe_major(&theirs.admin).await? < 16;
    // A single owner has all the data anyway.
    if is_before_16 && owners.len() > 1 {
        let what = "while a server before PostgreSQL 16 follows, it runs triggers and checks of these owners of tables as superuser";
        tell(&mut found, what, &Vec::from_iter(owners));
    }
    if is_before_16 && observe_major(&ours.admin).await? >= 16 {
        let what =
            "from PostgreSQL 16 on, these roles with CREATEROLE can only change roles that they have WITH ADMIN OPTION";
        tell(&mut found, what, &list(&theirs.admin, ROLE_MAKERS).await?);
    }
    Ok(found)
}

async fn observe_settings(session: &Session) -> Result<BTreeMap<String, String>, SqlError> {
    Ok(session.query(SETTINGS, &[]).await?.iter().map(|row| (row.get(0), row.get(1))).collect())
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

/// One spelling for the values that initdb writes in several ways.
fn normalize(value: &str) -> &str {
    match value {
        "Etc/UTC" | "GMT" => "UTC",
        "POSIX" | "C.UTF-8" | "C.utf8" => "C",
        "iso, mdy" => "ISO, MDY",
        other => other,
    }
}
