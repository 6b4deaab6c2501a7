//! The arguments of `move-writes`.

use std::time::Duration;

use clap::Args;

use super::{Change, parse_duration};

#[derive(Debug, Args)]
#[command(mut_arg("name", |name| name.help("The cluster that has spec.migration")))]
#[command(mut_arg("dry_run", |dry_run| dry_run.help("Print the blockers, the remarks and the patch, and change nothing")))]
pub(crate) struct MoveWrites {
    #[command(flatten)]
    pub change: Change,
    /// Failback: return the writes to the source
    #[arg(long)]
    pub back: bool,
    /// End the migration. The writes stay where they are
    #[arg(long, conflicts_with_all = ["back", "Accepted"])]
    pub finish: bool,
    /// Move although data may be missing, even if the source is gone. There is no failback
    #[arg(long, conflicts_with_all = ["back", "finish"])]
    pub force: bool,
    #[command(flatten)]
    pub accepted: Accepted,
}

/// What the user accepts. It stays in `spec.migration`.
#[derive(Debug, Args)]
pub(crate) struct Accepted {
    /// Let large objects and the rows that are not replicated lengthen the pause by this time [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = parse_extra_pause)]
    pub max_extra_pause: Option<Duration>,
    /// The rows of this table, as SCHEMA.NAME, need not be equal; can be repeated
    #[arg(long, value_name = "TABLE")]
    pub leave_out_rows: Vec<String>,
    /// The large objects of this database stay behind; can be repeated
    #[arg(long, value_name = "DATABASE")]
    pub leave_out_large_objects: Vec<String>,
    /// This role need not be able to work here; can be repeated
    #[arg(long, value_name = "ROLE")]
    pub leave_out_login: Vec<String>,
    /// Don't wait for the sessions of this superuser; can be repeated
    #[arg(long, value_name = "ROLE")]
    pub accept_superuser: Vec<String>,
}

impl Accepted {
    /// Data may stay behind.
    pub(crate) fn loses_data(&self) -> bool {
        !(self.leave_out_rows.is_empty() && self.leave_out_large_objects.is_empty())
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.loses_data()
            && self.max_extra_pause.is_none()
            && self.leave_out_login.is_empty()
            && self.accept_superuser.is_empty()
    }
}

fn parse_extra_pause(text: &str) -> Result<Duration, &'static str> {
    let is_in_range = |time: &Duration| (1..=86_400).contains(&time.as_secs());
    Some(parse_duration(text)?).filter(is_in_range).ok_or("write a time from 1s to 1d, such as 2m")
}
