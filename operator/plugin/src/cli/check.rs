//! The arguments of `check`.

use std::path::PathBuf;

use clap::Args;

use super::{parse_cluster, parse_name};

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// A cluster that exists
    #[arg(value_parser = parse_cluster, required_unless_present = "filename", conflicts_with = "filename")]
    pub name: Option<String>,
    /// A manifest, a folder of manifests, or - for standard input; can be repeated
    #[arg(short, long, value_name = "FILE")]
    pub filename: Vec<PathBuf>,
    /// Also read the subfolders of each folder
    #[arg(short = 'R', long, conflicts_with = "name")]
    pub recursive: bool,
    /// Also test the object store from inside an instance. This writes 5 MiB, and deletes them again
    #[arg(long, conflicts_with = "filename")]
    pub store: bool,
    /// Where pgherd's operator runs [default: search all namespaces]
    #[arg(long, value_name = "NAMESPACE", value_parser = parse_name)]
    pub operator_namespace: Option<String>,
}
