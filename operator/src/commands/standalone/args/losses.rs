//! The flags of `pgherd list-losses`.

use clap::Args;
use jiff::Timestamp;
use pgherd_core::{
    postgres::{lsn::Lsn, time::parse_time},
    quantity::parse_duration,
};

use super::StoreArgs;

/// Flags of `pgherd list-losses`.
#[derive(Clone, Debug, Args)]
pub struct LossesArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    /// How far back to look: a duration such as 90m or 7d, or a time such as 2026-11-22T02:00:00Z.
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = |text: &str| parse_since(text, Timestamp::now()))]
    pub since: Timestamp,
    /// List a transaction that deletes or updates at least so many rows, in all of its tables together.
    #[arg(long, value_name = "NUMBER", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    pub min_rows: u64,
    /// List the transaction with this `lsn` even if it has fewer rows.
    #[arg(long, value_name = "LSN")]
    pub include: Option<Lsn>,
    /// Also list each transaction that deletes rows, from the `lsn` of --include up to this one.
    #[arg(long, value_name = "LSN", requires = "include")]
    pub include_until: Option<Lsn>,
    /// Also list runs of small deletes, and what else each accident did, such as inserts and dropped columns.
    #[arg(long)]
    pub spans: bool,
    /// Also list the small transactions from two minutes before --include until two minutes after it, or after --include-until.
    #[arg(long, requires = "include")]
    pub neighbours: bool,
    /// The number of the timeline whose history is searched; the newest one when absent.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    pub timeline: Option<u32>,
}

fn parse_since(text: &str, now: Timestamp) -> Result<Timestamp, &'static str> {
    let ago = || now.checked_sub(parse_duration(text.trim_end_matches(" ago")).ok()?).ok();
    match parse_time(text).or_else(ago) {
        Some(since) if since > now => Err("that time is in the future"),
        since => since.ok_or("write a duration such as 90m or 7d, or a time such as 2026-11-22T02:00:00Z"),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn since_is_a_duration_or_a_time_in_the_past() {
        let parse = |text| parse_since(text, "2026-11-22T12:00:00Z".parse().unwrap()).map(|since| since.to_string());
        assert_eq!(parse("7d").unwrap(), "2026-11-15T12:00:00Z");
        assert_eq!(parse("2 hours ago").unwrap(), "2026-11-22T10:00:00Z");
        assert_eq!(parse("2026-11-22 02:00:00+01").unwrap(), "2026-11-22T01:00:00Z");
        assert!(parse("2027-01-01T00:00:00Z").is_err() && parse("yesterday").is_err());
    }

    #[test]
    fn the_store_is_given_by_flags_or_by_the_instance() {
        let is_valid = |flags: &[&str]| Cli::try_parse_from([&["pgherd", "list-losses"][..], flags].concat()).is_ok();
        assert!(is_valid(&["--instance", "--system-id=7"]) && is_valid(&["--location=l.json"]));
        assert!(!is_valid(&[]) && !is_valid(&["--instance", "--location=l.json"]));
    }
}
