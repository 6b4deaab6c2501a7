//! The flags of `dumps`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};

use super::Named;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("download").args(["database", "roles"])))]
pub(crate) struct Dumps {
    #[command(flatten)]
    pub cluster: Named,
    /// Download this database, for pg_restore
    #[arg(long, value_name = "NAME")]
    pub database: Option<String>,
    /// Download the roles, for psql
    #[arg(long)]
    pub roles: bool,
    /// The dump to download from [default: the newest that has the file]
    #[arg(long, requires = "download")]
    pub id: Option<String>,
    /// The new file [default: ID-DATABASE.dump, or ID-roles.sql]
    #[arg(long, requires = "download")]
    pub file: Option<PathBuf>,
}
