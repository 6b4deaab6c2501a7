//! What is other in a cluster than on the server that its data came from, for whoever moves in: settings and entries of pg_hba.conf that
//! don't come along, passwords that are new or don't work, databases that nobody can open. Changes nothing.

use std::{collections::BTreeMap, fs, io, path::Path};

use pgherd_core::{
    cluster::standby::plain_rules::list_plain_rules,
    moving::findings::tell,
    postgres::{
        conf_file::merge_conf,
        fitting::fit_defaults,
        hba::{Admitted, render_hba},
        inherited::{INHERITED, OWN_HEADER, inherit},
        quote::quote_identifier,
        source::{Known, find_lost_entries, find_lost_settings, select_changed, select_users_part},
    },
};
use serde::{Deserialize, Serialize};

use crate::{
    postgres::{
        access::{Closed, observe_closed},
        config::observe_major,
        probe::TIMEOUT,
        sql::{Session, SqlError},
    },
    state::{agent::Agent, error::StepError},
    volume::{
        inherited::{self, read_text},
        stored::{Stored, write_record},
    },
};

/// `DROP DATABASE` sets this mark and removes the files before it commits.
const HALF_DROPPED: &str = "SELECT datname::text FROM pg_database WHERE datconnlimit = -2 ORDER BY 1";
const KNOWN: &str = "SELECT lower(name), unit, boot_val, \
    context = 'internal' OR source IN ('default', 'override', 'environment variable') AND setting <> coalesce(boot_val, '') FROM pg_settings";

/// In the data directory of a standby.
pub(crate) const KEPT_SOURCE_FILES: &str = "pgherd.source-settings.json";

/// The configuration that came with the data; to be read before it is replaced.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceFiles {
    conf: String,
    auto_conf: String,
    pub(crate) hba: String,
    /// What a running source has shown. It takes the place of the two files, which may lie elsewhere or include others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shown: Option<BTreeMap<String, String>>,
}

impl SourceFiles {
    /// Reads what is there.
    #[must_use]
    pub fn read(pgdata: &Path) -> Self {
        let read = |name: &str| read_text(&pgdata.join(name));
        Self {
            conf: read("postgresql.conf"),
            auto_conf: read("postgresql.auto.conf"),
            hba: read("pg_hba.conf"),
            shown: None,
        }
    }

    /// Keeps what is there in the data directory, for a standby that compares it at its promotion.
    pub(crate) fn keep(pgdata: &Path) -> Result<(), StepError> {
        Ok(write_record(&pgdata.join(KEPT_SOURCE_FILES), &Self::read(pgdata))?)
    }

    /// Keeps the settings of a running source, and lets the data inherit those that say what it means.
    pub(crate) fn keep_shown(self, pgdata: &Path, shown: BTreeMap<String, String>) -> Result<(), StepError> {
        if self.shown.as_ref() != Some(&shown) {
            write_record(&pgdata.join(inherited::FILE_NAME), &inherit(&shown))?;
            let kept = Self { conf: String::new(), auto_conf: String::new(), shown: Some(shown), ..self };
            write_record(&pgdata.join(KEPT_SOURCE_FILES), &kept)?;
        }
        Ok(())
    }

    /// What [`Self::keep`] has kept.
    pub(crate) fn read_kept(pgdata: &Path) -> Result<Self, StepError> {
        let path = pgdata.join(KEPT_SOURCE_FILES);
        let kept = Stored::read(&path).into_result()?;
        kept.ok_or_else(|| StepError::Files { action: "read", path, source: io::ErrorKind::NotFound.into() })
    }

    /// It was no cluster of pgherd's.
    fn is_foreign(&self) -> bool {
        !self.conf.starts_with(OWN_HEADER)
    }
}

/// One sentence for each kind of difference, while the server runs on the data.
pub async fn find_differences(agent: &Agent, source: &SourceFiles) -> Result<Vec<String>, SqlError> {
    let config = agent.config();
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let mut found = Vec::new();
    let known = observe_known(&session).await?;
    let settings = match &source.shown {
        Some(shown) => select_changed(shown, &known),
        None => merge_conf(&[select_users_part(&source.conf), &source.auto_conf]),
    };
    // What pgherd chooses here holds as well.
    let mut parameters = fit_defaults(config.size, None, &config.parameters);
    parameters.extend(config.parameters.clone());
    let lost = find_lost_settings(&settings, &parameters, &known);
    tell(&mut found, "settings that were not taken over (set what you need in spec.postgresql.parameters)", &lost);
    if source.conf.is_empty() && source.shown.is_none() {
        let names = INHERITED.join(", ");
        found.push(format!(
            "the data came without postgresql.conf, so its settings are not known: set {names} in spec.postgresql.parameters as they were"
        ));
    }
    let is_running = source.shown.is_some();
    // An entry that differs only by TLS has another remedy, which follows.
    let own = [config.admitted(), Admitted { plain: is_running || config.plain_clients, ..config.admitted() }]
        .map(|admitted| render_hba(&config.hba, observe_major(&agent.layout.pgdata), admitted));
    let entries = find_lost_entries(&source.hba, &own.concat());
    tell(
        &mut found,
        "entries of pg_hba.conf that were not taken over (add what you need to spec.postgresql.pgHba)",
        &entries,
    );
    let plain = list_plain_rules(&source.hba).filter(|_| is_running && !config.plain_clients).unwrap_or_default();
    let what = "entries of pg_hba.conf that admit clients without TLS (this cluster refuses such clients, unless you set spec.tls.mode: Optional)";
    tell(&mut found, what, &plain);
    if is_running && source.hba.is_empty() {
        found.push("the source's pg_hba.conf lies outside its data directory, so compare it with spec.postgresql.pgHba yourself".to_owned());
    }
    if source.is_foreign() {
        found.extend(find_taken_names(agent, &session, source).await?);
    }
    let Closed { databases, roles } = observe_closed(&session, &config.hba).await?;
    tell(&mut found, "databases that can't be opened, since the image lacks their locale", &databases);
    tell(&mut found, "roles that can't log in, since their password is stored as MD5", &roles);
    Ok(found)
}

/// One sentence if the recovery has ended in the middle of a `DROP DATABASE`.
pub async fn find_half_dropped(agent: &Agent) -> Result<Vec<String>, SqlError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let dropped: Vec<String> = session.query(HALF_DROPPED, &[]).await?.iter().map(|row| row.get(0)).collect();
    let mut found = Vec::new();
    tell(&mut found, "databases that were being dropped (for their data, restore to an earlier target)", &dropped);
    Ok(found)
}

async fn observe_known(session: &Session) -> Result<BTreeMap<String, Known>, SqlError> {
    let rows = session.query(KNOWN, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| (row.get(0), Known { unit: row.get(1), default: row.get(2), is_derived: row.get(3) }))
        .collect())
}

/// The application's role and database have names that the source may have used.
async fn find_taken_names(agent: &Agent, session: &Session, source: &SourceFiles) -> Result<Vec<String>, SqlError> {
    let read = |name: &str| fs::read_to_string(agent.layout.app.join(name)).unwrap_or_default().trim().to_owned();
    let (role, database) = (read("username"), read("dbname"));
    let mut found = Vec::new();
    // The standby of a running server has its own check of the passwords.
    if source.shown.is_none() && !session.query("SELECT 1 FROM pg_roles WHERE rolname = $1", &[&role]).await?.is_empty()
    {
        found.push(format!(
            "the role {role} existed already: its password is now the one in the Secret {}-app",
            agent.config().cluster
        ));
    }
    let owner =
        "SELECT pg_get_userbyid(datdba)::text FROM pg_database WHERE datname = $1 AND pg_get_userbyid(datdba) <> $2";
    if let Some(row) = session.query(owner, &[&database, &role]).await?.first() {
        let owner: String = row.get(0);
        let statement = format!("ALTER DATABASE {} OWNER TO {}", quote_identifier(&database), quote_identifier(&role));
        found.push(format!(
            "the database {database} existed already and belongs to {owner}; to change that, run {statement}"
        ));
    }
    Ok(found)
}
