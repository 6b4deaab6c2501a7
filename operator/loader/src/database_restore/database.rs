//! Chooses the name under which an undo restores a whole database. Pure.

use super::preflight::LoadPreflight;
use crate::logical_restore::sql::quote_name;

/// PostgreSQL cuts a longer name.
const NAME_BYTES: usize = 63;

pub(crate) struct NewDatabase {
    pub name: String,
    /// Why it does not get the former name, as a sentence.
    pub explanation: Option<String>,
    /// These statements swap it with the damaged database.
    pub renames: Vec<String>,
    pub preflight: LoadPreflight,
}

impl NewDatabase {
    /// It gets the `wanted` name, unless that is `in_use`. `blocker` begins the explanation then.
    pub(crate) fn plan(preflight: LoadPreflight, wanted: &str, in_use: &[&str], blocker: &str) -> Self {
        let mut database = Self { name: wanted.to_owned(), explanation: None, renames: Vec::new(), preflight };
        if in_use.contains(&wanted) {
            let (restored, damaged) = (name_beside(wanted, "restored", in_use), name_beside(wanted, "damaged", in_use));
            let rename =
                |old: &str, new: &str| format!("ALTER DATABASE {} RENAME TO {};", quote_name(old), quote_name(new));
            database.renames = vec![rename(wanted, &damaged), rename(&restored, wanted)];
            database.explanation = Some(format!(
                "{blocker}, so the whole database is restored beside {wanted}. What was written since the accident is only in {wanted}, which stays as it is."
            ));
            database.name = restored;
        }
        database
    }
}

/// Such as `app_restored`, or `app_restored_2` if that is in use.
pub(super) fn name_beside(name: &str, word: &str, in_use: &[&str]) -> String {
    let build = |number: usize| {
        let suffix = if number == 1 { format!("_{word}") } else { format!("_{word}_{number}") };
        format!("{}{suffix}", &name[..name.floor_char_boundary(NAME_BYTES - suffix.len())])
    };
    (1..=in_use.len() + 1).map(build).find(|name| !in_use.contains(&name.as_str())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_beside_another_is_free_and_short_enough() {
        assert_eq!(name_beside("app", "restored", &["app", "app_restored"]), "app_restored_2");
        assert_eq!(name_beside(&"ä".repeat(31), "damaged", &[]), "ä".repeat(27) + "_damaged");
    }
}
