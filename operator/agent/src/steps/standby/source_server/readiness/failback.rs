//! What the source needs to follow this cluster after the promotion. None of it blocks a promotion.

use pgherd_core::{agent_api::FailbackNeeds, postgres::standby_minimums::NAMES};

use crate::{
    postgres::{probe::observe_settings, sql::Session},
    state::{agent::Agent, error::StepError},
};

const IS_FIT: &str = "SELECT FROM pg_authid WHERE rolname::text = $1 AND rolcanlogin AND (rolreplication OR rolsuper) \
    AND starts_with(rolpassword, 'SCRAM-SHA-256$') AND coalesce(rolvaliduntil > now(), true)";

pub(super) async fn check(agent: &Agent, session: &Session) -> Result<FailbackNeeds, StepError> {
    let (config, running) = (agent.config(), observe_settings(session, &NAMES).await?);
    // The control file of a replica has the values of the primary whose WAL it replays.
    let of_source = agent.server.postgres.control().await?.minimums;
    let low = of_source.iter().filter_map(|(name, source)| {
        let declared = config.parameters.iter().find(|(given, _)| given.eq_ignore_ascii_case(name));
        let after_restart = declared.and_then(|(_, value)| value.trim().parse().ok());
        let needed = running.get(name).copied().max(after_restart)?;
        (needed > source).then(|| (name.to_owned(), (source, needed)))
    });
    let mut found = FailbackNeeds { low_settings: low.collect(), unfit_role: None };
    if let Some(login) = &config.outside_replica
        && session.query(IS_FIT, &[&login.role]).await?.is_empty()
    {
        found.unfit_role = Some(login.role.clone());
    }
    Ok(found)
}
