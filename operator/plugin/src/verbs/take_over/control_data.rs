//! The promotion target for the standby of a running server. Only the user can stop that server, so the user brings the evidence.

use std::path::Path;

use pgherd_core::postgres::shutdown::Shutdown;

use crate::{
    error::{Error, Result},
    objects::{Cluster, Text},
    request::PromotionTarget,
    verbs::files::read_text,
};

pub(super) fn follows_server(standby: &Cluster) -> bool {
    standby.spec.source_server_secret().is_some()
}

/// Without a file, nothing is promoted: the source probably still takes writes.
pub(super) fn read_promotion_target(standby: &Cluster, file: Option<&Path>) -> Result<PromotionTarget> {
    let name = standby.name();
    if !follows_server(standby) {
        return Err(Error::WrongCall(format!(
            "{name} follows an archive. Use --from-context or --handover instead of --control-data."
        )));
    }
    let Some(file) = file else {
        return Err(Error::WrongCall(format!(
            "{name} follows a running server. Stop that server, and give the output of its pg_controldata with --control-data. If the server \
             is lost, accept the loss of its last commits with --reached {}.",
            standby.standby().reached_time.text()
        )));
    };
    let text = read_text(file).map_err(|error| Error::Io(format!("read {}", file.display()), error))?;
    let stop: Shutdown =
        text.parse().map_err(|why| Error::Refused(format!("--control-data proves no clean stop, because {why}.")))?;
    Ok(PromotionTarget::ControlData(stop.render()))
}
