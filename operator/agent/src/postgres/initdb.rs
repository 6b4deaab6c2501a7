//! Makes an empty data directory.

use std::{collections::BTreeMap, path::Path};

use pgherd_core::{
    agent_api::InitdbOptions,
    postgres::{conf_file::parse_conf, inherited::INHERITED},
};

use super::{binaries::Binaries, error::PostgresError};
use crate::volume::{inherited, local_state::write_durably};

/// What else initdb derives from a locale. Only its own choice is kept: another server's may be a locale that the image doesn't know, with
/// which PostgreSQL does not start.
const OF_LOCALE: [&str; 3] = ["lc_monetary", "lc_numeric", "lc_time"];

/// Runs initdb. Its own words tell of a locale that the image doesn't know.
pub(super) async fn initdb(pgdata: &Path, options: &InitdbOptions) -> Result<(), PostgresError> {
    let mut arguments = vec![
        format!("--pgdata={}", pgdata.display()),
        "--username=postgres".to_owned(),
        "--data-checksums".to_owned(),
        "--auth-local=peer".to_owned(),
        "--auth-host=reject".to_owned(),
    ];
    arguments.extend(options.render_arguments());
    Binaries::observe()?.run_initdb(&arguments).await?;
    if !options.is_usual() {
        let conf = inherited::read_text(&pgdata.join("postgresql.conf"));
        let kept = serde_json::to_vec(&choose_kept(&conf)).unwrap_or_default();
        let path = pgdata.join(inherited::FILE_NAME);
        write_durably(&path, &kept).map_err(|source| PostgresError::Files { action: "write", path, source })?;
    }
    Ok(())
}

/// The settings that stay when pgherd's postgresql.conf takes the place of initdb's.
fn choose_kept(conf: &str) -> BTreeMap<String, String> {
    let is_kept = |name: &str| INHERITED.contains(&name) || OF_LOCALE.contains(&name);
    parse_conf(conf).into_iter().filter(|(name, _)| is_kept(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_initdb_derives_from_the_locale_is_kept() {
        let conf = "max_connections = 100\t\t\t# (change requires restart)\n\
                    datestyle = 'iso, dmy'\nlc_messages = 'de_DE.UTF-8'\t\t# locale for system error message\n\
                    lc_monetary = 'de_DE.UTF-8'\t\t# locale for monetary formatting\nlc_numeric = 'de_DE.UTF-8'\n\
                    lc_time = 'de_DE.UTF-8'\n#lc_time = 'C'\ndefault_text_search_config = 'pg_catalog.german'\n";
        let german = "de_DE.UTF-8".to_owned();
        let expected = [
            ("datestyle", "iso, dmy".to_owned()),
            ("default_text_search_config", "pg_catalog.german".to_owned()),
            ("lc_monetary", german.clone()),
            ("lc_numeric", german.clone()),
            ("lc_time", german),
        ];
        assert_eq!(choose_kept(conf), expected.map(|(name, value)| (name.to_owned(), value)).into());
    }
}
