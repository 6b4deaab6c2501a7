//! Tells the operator whether anything still uses the extension images that were removed from the spec. The pods keep such an image until
//! nothing does.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::{agent_api::InstanceConfig, postgres::parameters::LIBRARIES};

use super::{TICK, TIMEOUT};
use crate::{
    base::causes::describe_chain,
    postgres::{
        extensions::{ImageFiles, list_images},
        sort_order::list_databases,
        sql::{Session, SqlError},
    },
    state::agent::Agent,
};

/// What uses each image, by the image's name.
type Uses = BTreeMap<String, Vec<String>>;

pub(super) async fn keep_reporting(agent: &Agent) {
    let mut reported = agent.board.status().health.extension_uses;
    loop {
        let config = agent.config();
        let mut uses = Uses::new();
        if !config.leaving_extension_images.is_empty() && agent.board.status().is_primary {
            match observe_uses(agent, &config).await {
                Ok(found) => uses = found,
                Err(error) => {
                    tracing::warn!(error = %describe_chain(&error), "failed to find out which extensions are in use")
                }
            }
        }
        if uses != reported {
            agent.board.update(|status| status.health.extension_uses.clone_from(&uses));
            reported = uses;
        }
        agent.tick(TICK).await;
    }
}

async fn observe_uses(agent: &Agent, config: &InstanceConfig) -> Result<Uses, SqlError> {
    let (leaving, staying): (Vec<_>, Vec<_>) = list_images(&agent.layout.extensions)
        .into_iter()
        .partition(|image| config.leaving_extension_images.contains(&image.name));
    let mut uses: Uses = config.leaving_extension_images.iter().map(|name| (name.clone(), Vec::new())).collect();
    if leaving.is_empty() {
        return Ok(uses);
    }
    let installed = list_installed(agent).await?;
    for image in leaving {
        // What another image brings as well is not lost.
        let only_here = |list: fn(&ImageFiles) -> Vec<String>| -> BTreeSet<String> {
            let elsewhere: Vec<String> = staying.iter().flat_map(list).collect();
            list(&image).into_iter().filter(|name| !elsewhere.contains(name)).collect()
        };
        let (extensions, modules) = (only_here(ImageFiles::list_extensions), only_here(ImageFiles::list_modules));
        let needed = installed.iter().filter(|(_, extension)| extensions.contains(extension));
        let mut found: Vec<String> = needed
            .map(|(database, extension)| format!("the database {database} has the extension {extension}"))
            .collect();
        for (parameter, list) in config.parameters.iter().filter(|(name, _)| LIBRARIES.contains(&name.as_str())) {
            let loaded = list.split(',').map(str::trim).filter(|module| modules.contains(*module));
            found.extend(loaded.map(|module| format!("{parameter} names {module}")));
        }
        uses.insert(image.name, found);
    }
    Ok(uses)
}

/// Each database with each of its extensions.
async fn list_installed(agent: &Agent) -> Result<Vec<(String, String)>, SqlError> {
    let mut installed = Vec::new();
    for database in list_databases(&Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?).await? {
        let session = Session::connect_own(&agent.layout, &database, TIMEOUT).await?;
        let rows = session.query("SELECT extname::text FROM pg_extension ORDER BY 1", &[]).await?;
        installed.extend(rows.iter().map(|row| (database.clone(), row.get(0))));
    }
    Ok(installed)
}
