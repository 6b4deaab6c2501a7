//! The flags of `dumps`.

use std::path::PathBuf;

use clap::{
    ArgGroup, Args,
    builder::{PathBufValueParser, TypedValueParser},
};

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
    #[arg(long, requires = "download", value_parser = PathBufValueParser::new().try_map(refuse_dash))]
    pub file: Option<PathBuf>,
}

/// A download is checked only at its end, so a program that read it from a pipe could load a damaged file.
fn refuse_dash(path: PathBuf) -> Result<PathBuf, &'static str> {
    if path.as_os_str() == "-" {
        return Err("a dump can't be written to standard output; name a file, or write ./- for a file with this name");
    }
    Ok(path)
}
