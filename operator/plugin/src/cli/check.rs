//! The arguments of `check`.

use std::path::PathBuf;

use clap::Args;

use super::{parse_cluster, parse_name};

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// A cluster that exists
    #[arg(value_parser = parse_cluster, required_unless_present = "filename", conflicts_with = "filename")]
    pub name: Option<String>,
    /// A manifest with PostgresClusters and their BackupSchedules, or - for standard input
    #[arg(short, long, value_name = "FILE")]
    pub filename: Option<PathBuf>,
    /// Where pgherd's operator runs [default: search all namespaces]
    #[arg(long, value_name = "NAMESPACE", value_parser = parse_name)]
    pub operator_namespace: Option<String>,
}
