//! The command for a source that only a dump can copy. Pure.

use pgherd_core::{agent_api::MigrationBlocker, postgres::quote::quote_identifier};

use crate::servers::plan::Plan;

/// The command names the first database.
pub(crate) fn advise(plan: &Plan<'_>) -> MigrationBlocker {
    let (options, (host, port, user)) = (plan.options(), plan.source.name_address());
    let quote = |word: &str| shlex::try_quote(word).map_or_else(|_| "''".to_owned(), String::from);
    let extensions = options.left_out_extensions.join("|");
    let variables = [
        ("PGHOST", Some(host)),
        ("PGPORT", Some(port.to_string())),
        ("PGUSER", Some(user)),
        ("OWNER", options.postgres_role.clone()),
        ("NEW_NAME", options.postgres_database.clone()),
        ("LEAVE_OUT", (!extensions.is_empty()).then(|| format!("EXTENSION (- )?({extensions})"))),
    ];
    let mut words =
        Vec::from_iter(variables.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", quote(&value?)))));
    let database = plan.databases.first().map_or("DATABASE", |database| database.there.as_str());
    words.extend(["examples/hosted/copy-by-dump.sh", &plan.instance.cluster, database].map(quote));
    // In double quotes, a name is no pattern.
    words.extend(options.left_out_schemas.iter().map(|name| format!("-N {}", quote(&quote_identifier(name)))));
    let each = if plan.databases.len() > 1 { " for each database" } else { "" };
    let message = format!(
        "if the service does not permit these changes, only a dump can work: remove spec.migration, stop the applications, and use the \
         script copy-by-dump.sh{each}"
    );
    MigrationBlocker { message, commands: vec![words.join(" ")] }
}
