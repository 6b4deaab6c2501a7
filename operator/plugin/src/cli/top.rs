//! The flags of `top`.

use std::time::Duration;

use clap::Args;
use jiff::SignedDuration;

use super::Named;

#[derive(Debug, Args)]
pub(crate) struct Top {
    #[command(flatten)]
    pub cluster: Named,
    /// Show the time since then, such as 30m or 2h, up to 24h
    #[arg(long, value_name = "DURATION", value_parser = parse_period, conflicts_with = "at")]
    pub since: Option<Duration>,
    /// Show the minutes around 03:10 (the last one), "20 minutes ago" or "2026-11-22 03:10 UTC"
    #[arg(long, value_name = "TIME")]
    pub at: Option<String>,
    /// Keep the screen current until Ctrl-C
    #[arg(short, long, conflicts_with = "at")]
    pub watch: bool,
}

fn parse_period(text: &str) -> Result<Duration, &'static str> {
    let period = if text == "1d" { Some(SignedDuration::from_hours(24)) } else { text.parse().ok() };
    let is_kept =
        |period: &SignedDuration| (SignedDuration::from_mins(1)..=SignedDuration::from_hours(24)).contains(period);
    period.filter(is_kept).map(SignedDuration::unsigned_abs).ok_or("write a duration from 1m to 24h, such as 30m or 2h")
}
