//! The arguments of `undo`.

use clap::Args;

use super::{Before, Inclusion, Look, look::parse_before, parse_cluster};
use crate::error::{Error, Result};

#[derive(Debug, Args)]
pub(crate) struct Undo {
    /// The cluster
    #[arg(value_parser = parse_cluster)]
    name: String,
    /// An entry of the list, a range FIRST..LAST, or "last" for the newest entry [default: only show the list]
    #[arg(value_parser = parse_before)]
    id: Option<Before>,
    /// How far back the list goes: a duration such as 90m or 7d, or a time [default: 24h]
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// List a transaction that deletes or updates at least so many rows [default: 1000]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    min_rows: Option<u64>,
    /// Also revert columns of rows that were written since, and remove rows that the accident added
    #[arg(long, requires = "id")]
    merge: bool,
    /// Also undo the neighbours that the plan shows, which are other transactions from about the same time
    #[arg(long, value_name = "WHICH", requires = "id")]
    neighbours: Option<Inclusion>,
    /// Take back the last undo of this id, with the rows that it has saved
    #[arg(long, requires = "id", conflicts_with_all = ["since", "min_rows", "merge", "neighbours", "dry_run"])]
    take_back: bool,
    /// Only show the result. This restores the temporary copy too
    #[arg(long, requires = "id")]
    dry_run: bool,
    #[command(flatten)]
    overrides: super::Overrides,
    /// Don't ask
    #[arg(short, long, requires = "id")]
    yes: bool,
}

impl Undo {
    /// The same request in the flags of `look`.
    pub(crate) fn to_look(&self) -> Result<Look> {
        let (undo, take_back) = match (self.id, self.take_back) {
            (id, false) => (id, None),
            (Some(Before::Entry(id)), true) => (None, Some(id)),
            (_, true) => {
                return Err(Error::WrongCall("--take-back needs the id that the undo has printed.".to_owned()));
            }
        };
        let Self { min_rows, merge, neighbours, dry_run, yes, overrides, .. } = *self;
        let (name, since) = (self.name.clone(), self.since.clone());
        Ok(Look {
            name,
            since,
            min_rows,
            undo,
            merge,
            neighbours,
            take_back,
            dry_run,
            yes,
            overrides,
            ..Look::default()
        })
    }
}
