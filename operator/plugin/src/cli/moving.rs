//! The arguments of `take-over` and `move-in`.

use std::{path::PathBuf, time::Duration};

use clap::Args;

use super::{Change, parse_duration, parse_name};

#[derive(Debug, Args)]
pub(crate) struct TakeOver {
    #[command(flatten)]
    pub change: Change,
    /// After a disaster: the time that the standby must have reached [default: the time that it shows]
    #[arg(long, value_name = "TIME", conflicts_with_all = ["handover", "from_context", "from_namespace"])]
    pub reached: Option<String>,
    /// A move from a running server: the output of pg_controldata for the stopped source, or - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["reached", "handover", "from_context", "from_namespace"])]
    pub control_data: Option<PathBuf>,
    /// A regional switchover: the token in status.handover of a source that is demoted already
    #[arg(long, value_name = "TOKEN", conflicts_with_all = ["from_context", "from_namespace"])]
    pub handover: Option<String>,
    /// A regional switchover: first demote the source in this context of the kubeconfig
    #[arg(long, value_name = "CONTEXT")]
    pub from_context: Option<String>,
    /// A regional switchover: first demote the source in this namespace [default: as for the standby]
    #[arg(long, value_name = "NAMESPACE", value_parser = parse_name)]
    pub from_namespace: Option<String>,
    /// With --dry-run: exit with 5 if it finds a blocker
    #[arg(long, requires = "dry_run")]
    pub strict: bool,
    /// Change clusters of Argo CD or Flux if their syncs are suspended, and print what to commit
    #[arg(long)]
    pub sync_suspended: bool,
    /// The context in which Argo CD or Flux runs [default: that of each cluster]
    #[arg(long, value_name = "CONTEXT", requires = "sync_suspended")]
    pub sync_context: Option<String>,
}

impl TakeOver {
    pub(crate) fn is_regional(&self) -> bool {
        self.from_context.is_some() || self.from_namespace.is_some()
    }
}

#[derive(Debug, Args)]
#[command(mut_arg("name", |name| name.help("The Cluster of CloudNativePG")))]
#[command(mut_arg("yes", |yes| yes.help("Prepare without asking, but ask before writes pause")))]
#[command(mut_arg("confirm", |confirm| confirm.help("Don't ask at all; takes the Cluster's name")))]
#[command(mut_arg("dry_run", |dry_run| dry_run.help("Print the plan, its blockers and the new manifests, and change nothing")))]
pub(crate) struct MoveIn {
    #[command(flatten)]
    pub change: Change,
    /// The new cluster is called NAME-SUFFIX
    #[arg(long, default_value = "pg", value_parser = parse_name)]
    pub suffix: String,
    /// Start the old cluster again if the promotion has not begun after this time
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_pause)]
    pub max_pause: Duration,
    /// The context in which Argo CD or Flux runs [default: that of the clusters]
    #[arg(long, value_name = "CONTEXT")]
    pub sync_context: Option<String>,
}

/// For other flags, 0 means no limit. Here it would stop the source for nothing.
fn parse_pause(text: &str) -> Result<Duration, &'static str> {
    Some(parse_duration(text)?).filter(|limit| !limit.is_zero()).ok_or("write a time above 0, such as 30s")
}
