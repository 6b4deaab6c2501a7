//! The flags of `look`.

use clap::Args;
use pgherd_loader::entry_id::EntrySpan;
pub(crate) use pgherd_loader::{accident::neighbours::Inclusion, protocol::Overrides};

use super::parse_cluster;

#[derive(Debug, Default, Args)]
pub(crate) struct Look {
    /// The cluster
    #[arg(value_parser = parse_cluster)]
    pub name: String,
    /// List what was dropped, truncated or emptied, and when. This is the default
    #[arg(long, conflicts_with_all = ["before", "at", "take", "end"])]
    pub dropped: bool,
    /// How far back the list goes: a duration such as 90m or 7d, or a time [default: 24h]
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// List a transaction that deletes or updates at least so many rows [default: 1000]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    pub min_rows: Option<u64>,
    // The next six fields are for the verb `undo`. The manual also offers `look --undo ID` for it.
    #[arg(long, hide = true, value_name = "ID", value_parser = parse_before, conflicts_with_all = ["dropped", "before", "at", "take", "from", "end"])]
    pub undo: Option<Before>,
    #[arg(long, hide = true)]
    pub merge: bool,
    #[arg(long, hide = true, value_name = "WHICH")]
    pub neighbours: Option<Inclusion>,
    #[arg(skip)]
    pub overrides: Overrides,
    #[arg(skip)]
    pub take_back: Option<EntrySpan>,
    #[arg(long, hide = true)]
    pub dry_run: bool,
    /// Open psql in a copy from right before this entry of the list; "last" is the newest entry
    #[arg(long, value_name = "ID", value_parser = parse_before, conflicts_with = "at")]
    pub before: Option<Before>,
    /// Open psql in a copy from this time: 10:21, "5 minutes ago", or RFC 3339
    #[arg(long, value_name = "TIME")]
    pub at: Option<String>,
    /// Copy this table from the copy into a new schema of the running cluster
    #[arg(long, value_name = "TABLE")]
    pub take: Option<String>,
    /// Take it from this copy, which restore has made [default: NAME-look]
    #[arg(long, value_name = "COPY", requires = "take", conflicts_with_all = ["before", "at"], value_parser = parse_cluster)]
    pub from: Option<String>,
    /// The database to open, or to take the table from [default: the application's]
    #[arg(short, long)]
    pub database: Option<String>,
    /// Delete the copy now, and end the loads from it. Otherwise it is deleted after two hours
    #[arg(long, conflicts_with_all = ["before", "at", "take"])]
    pub end: bool,
    /// Don't ask
    #[arg(short, long)]
    pub yes: bool,
    /// Arguments for psql
    #[arg(last = true)]
    pub arguments: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Before {
    Entry(EntrySpan),
    LastEntry,
}

pub(super) fn parse_before(text: &str) -> Result<Before, &'static str> {
    if text == "last" { Ok(Before::LastEntry) } else { text.parse().map(Before::Entry) }
}
