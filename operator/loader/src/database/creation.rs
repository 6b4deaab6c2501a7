//! Creates the new database with the owner, the settings and the grants of the old one. It stays closed to all but superusers.

use pgherd_core::postgres::{dump_contents::DumpError, quote::quote_identifier};

use super::{load::Load, roles::create_placeholders, sessions::Session, tables::DatabaseInventory};
use crate::{
    LoadError,
    schema::{CreationStage, Encoding, Object, tokens::replace_tokens},
};

/// Returns a sentence for each role that is missing.
pub(super) async fn create_database(
    load: &Load<'_>,
    objects: &[Object],
    inventory: &DatabaseInventory,
    encoding: &Encoding,
) -> Result<Vec<String>, LoadError> {
    let own: Vec<&Object> = objects.iter().filter(|object| object.stage == CreationStage::Database).collect();
    let (database, properties) = own.split_first().ok_or(DumpError::Damaged)?;
    let (old, name) = (database.find_target().ok_or(DumpError::Damaged)?, load.name());
    let rename = |sql: &str| replace_tokens(sql, old, &format!("DATABASE {name}"), usize::MAX);
    let creation = String::from_utf8_lossy(&encoding.encode(&rename(&database.definition))).into_owned();
    let admin = Session::with_primary(load.site, "postgres", name, &[]).await?;
    admin.execute(&format!("{} CONNECTION LIMIT 0", creation.trim_end().trim_end_matches(';'))).await?;

    let inside = load.open_writer().await?;
    let missing = create_placeholders(load, &inside, &inventory.roles).await?;
    let mut statements = vec![format!("ALTER DATABASE {name} OWNER TO {};", quote_identifier(&database.owner))];
    statements.extend(properties.iter().map(|property| rename(&property.definition)));
    statements.push(format!("ALTER DATABASE {name} CONNECTION LIMIT 0 IS_TEMPLATE false;"));
    // A dump takes this schema for granted.
    statements.extend((!inventory.has_public).then(|| "DROP SCHEMA public;".to_owned()));
    inside.execute(&encoding.render_statements(&statements.join("\n"))).await.map(|()| missing)
}
