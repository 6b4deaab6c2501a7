//! The flags of the commands that the plugin runs in an instance, and that also work by hand.

use std::{error::Error, path::Path};

use clap::Args;
use pgherd_core::{
    agent_api::{InstanceConfig, paths},
    backup::record::{BackupLocation, ClusterLocation},
};

use super::{LocationArgs, location::read_text};

/// A cluster's place in a store.
#[derive(Clone, Debug, Args)]
#[command(
    mut_arg("endpoint", |flag| flag.required_unless_present("instance")),
    mut_arg("bucket", |flag| flag.required_unless_present("instance")),
    mut_arg("credentials_dir", |flag| flag.required_unless_present("instance"))
)]
pub struct StoreArgs {
    #[command(flatten)]
    pub location: LocationArgs,
    /// In an instance's pod: use that instance's store and keys, and run at the lowest priority.
    #[arg(long, conflicts_with = "location")]
    pub instance: bool,
}

/// The flags of `check-store`.
#[derive(Clone, Debug, Args)]
pub struct CheckStoreArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    /// Print a JSON list instead of the table.
    #[arg(long)]
    pub json: bool,
}

/// The lowest priority.
const NICENESS: i32 = 19;

impl StoreArgs {
    /// In an instance, lets PostgreSQL go first. Only threads that start later inherit the priority.
    pub(crate) fn lower_priority(&self) -> rustix::io::Result<()> {
        if self.instance { rustix::process::setpriority_process(None, NICENESS) } else { Ok(()) }
    }

    /// The archive. Its system id may be left open.
    pub(crate) fn read_location(&self) -> Result<ClusterLocation, Box<dyn Error>> {
        if !self.instance {
            return Ok(self.location.read()?.cluster);
        }
        let text = read_text(Path::new(paths::CONFIG))?;
        let config: InstanceConfig =
            serde_json::from_str(&text).map_err(|error| format!("reading {}: {error}", paths::CONFIG))?;
        let store = config.store.ok_or("this instance has no object store: set spec.backup.objectStore")?;
        let cluster = ClusterLocation { store, cluster: config.cluster, system_id: String::new() };
        Ok(self.location.lay_over(BackupLocation { cluster, backup_id: String::new() })?.cluster)
    }
}
