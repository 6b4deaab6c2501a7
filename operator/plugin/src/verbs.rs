//! The verbs. One that changes something checks the user's right, then asks, then writes, then waits.

pub(crate) mod accept;
mod annotation;
pub(crate) mod backup;
pub(crate) mod backups;
pub(crate) mod check;
pub(crate) mod compare;
pub(crate) mod completion;
pub(crate) mod convert;
pub(crate) mod dumps;
mod files;
mod gitops;
pub(crate) mod history;
pub(crate) mod look;
pub(crate) mod move_in;
pub(crate) mod move_primary;
pub(crate) mod move_writes;
pub(crate) mod psql;
pub(crate) mod rebuild;
pub(crate) mod replace_ca;
pub(crate) mod report;
pub(crate) mod restart;
pub(crate) mod restore;
pub(crate) mod show;
pub(crate) mod take_over;
pub(crate) mod top;

use crate::{
    diagnosis::is_standby,
    error::{Error, Result},
    objects::Cluster,
    screens::members::list_pods,
};

fn require_instance(cluster: &Cluster, pod: &str) -> Result<()> {
    let pods = list_pods(cluster);
    if pods.iter().any(|known| known == pod) {
        return Ok(());
    }
    let known = if pods.is_empty() { "none".to_owned() } else { pods.join(", ") };
    Err(Error::WrongCall(format!("{} has no instance {pod}. It has {known}.", cluster.name())))
}

fn require_store(cluster: &Cluster) -> Result<()> {
    match cluster.store() {
        _ if is_standby(cluster) => Err(Error::Refused(format!(
            "{} is a standby, and has no backups of its own until it is promoted. Run this on its source.",
            cluster.name()
        ))),
        None => Err(Error::Refused(format!("{} has no backups. Set spec.backup.objectStore.", cluster.name()))),
        _ => Ok(()),
    }
}
