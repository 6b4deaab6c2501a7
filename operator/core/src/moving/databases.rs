//! Which databases of a source a migration copies, and what they are called here.

use serde::{Deserialize, Serialize};

/// The database that every server has. pgherd's own roles log in to that of a cluster, so it can't be closed while it follows.
pub const MAINTENANCE_DATABASE: &str = "postgres";
/// The databases that hosted services keep for themselves.
const OF_VENDORS: [&str; 5] = ["rdsadmin", "cloudsqladmin", "azure_maintenance", "azure_sys", "_supabase"];

/// A database of the source that admits sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceDatabase {
    /// Its name there.
    pub name: String,
    /// A superuser owns it, and the migration's login is none.
    pub is_out_of_reach: bool,
}

/// A database that moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moving {
    /// Its name on the source.
    pub there: String,
    /// Its name in this cluster.
    pub here: String,
}

/// Why the fields of the migration don't fit the source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what each one means")]
pub enum ChoiceError {
    #[error(
        "the other server has no database {0} that admits connections and is not a template: correct spec.migration.databases, or \
         change that database with ALTER DATABASE"
    )]
    Missing(String),
    #[error(
        "the database postgres can only be copied under another name, because this cluster needs its own: set \
         spec.migration.rename.postgresDatabase"
    )]
    NeedsName,
    #[error("spec.migration.rename.postgresDatabase has no effect: add postgres to spec.migration.databases")]
    NameUnused,
    #[error("spec.migration.rename.postgresDatabase names the database {0}, which is taken: choose another name")]
    NameTaken(String),
    #[error(
        "the other server has no database to copy. To copy its database postgres, give it another name in \
         spec.migration.rename.postgresDatabase"
    )]
    Nothing,
}

/// `wanted` is `spec.migration.databases`, and `new_name` is the name for the database `postgres`.
///
/// # Errors
/// [`ChoiceError`] names the field to correct.
pub fn choose_databases(
    found: &[SourceDatabase],
    wanted: &[String],
    new_name: Option<&str>,
    is_hosted: bool,
) -> Result<Vec<Moving>, ChoiceError> {
    if let Some(missing) = wanted.iter().find(|name| found.iter().all(|it| it.name != **name)) {
        return Err(ChoiceError::Missing(missing.clone()));
    }
    let is_chosen = |it: &&SourceDatabase| match it.name.as_str() {
        _ if !wanted.is_empty() => wanted.contains(&it.name),
        MAINTENANCE_DATABASE => new_name.is_some(),
        name => !(is_hosted && (it.is_out_of_reach || OF_VENDORS.contains(&name))),
    };
    let names: Vec<&str> = found.iter().filter(is_chosen).map(|it| it.name.as_str()).collect();
    match (new_name, names.contains(&MAINTENANCE_DATABASE)) {
        (None, true) => return Err(ChoiceError::NeedsName),
        (Some(_), false) if wanted.is_empty() => return Err(ChoiceError::Missing(MAINTENANCE_DATABASE.to_owned())),
        (Some(_), false) => return Err(ChoiceError::NameUnused),
        (Some(name), true) if names.contains(&name) || ["template0", "template1"].contains(&name) => {
            return Err(ChoiceError::NameTaken(name.to_owned()));
        }
        _ if names.is_empty() => return Err(ChoiceError::Nothing),
        _ => {}
    }
    let name_here = |name| new_name.filter(|_| name == MAINTENANCE_DATABASE).unwrap_or(name);
    Ok(names.into_iter().map(|name| Moving { there: name.to_owned(), here: name_here(name).to_owned() }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(wanted: &[&str], new_name: Option<&str>, is_hosted: bool) -> Result<String, ChoiceError> {
        let found = ["internal", "postgres", "rdsadmin", "shop"]
            .map(|name| SourceDatabase { name: name.to_owned(), is_out_of_reach: is_hosted && name == "internal" });
        let wanted: Vec<String> = wanted.iter().map(|name| (*name).to_owned()).collect();
        let chosen = choose_databases(&found, &wanted, new_name, is_hosted)?;
        Ok(chosen.iter().map(|it| format!("{}>{}", it.there, it.here)).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn the_databases_of_a_vendor_stay_behind_only_on_a_hosted_server() {
        assert_eq!(choose(&[], None, false).unwrap(), "internal>internal rdsadmin>rdsadmin shop>shop");
        assert_eq!(choose(&[], None, true).unwrap(), "shop>shop");
    }

    #[test]
    fn the_database_postgres_needs_a_free_name() {
        assert_eq!(choose(&[], Some("main"), true).unwrap(), "postgres>main shop>shop");
        assert_eq!(choose(&["postgres"], Some("shop"), false).unwrap(), "postgres>shop");
        assert_eq!(choose(&["postgres"], None, false), Err(ChoiceError::NeedsName));
        assert_eq!(choose(&["shop"], Some("main"), false), Err(ChoiceError::NameUnused));
        for taken in ["shop", "postgres", "template1"] {
            assert_eq!(choose(&[], Some(taken), true), Err(ChoiceError::NameTaken(taken.to_owned())));
        }
        assert_eq!(choose(&["wiki"], None, false), Err(ChoiceError::Missing("wiki".to_owned())));
    }
}
