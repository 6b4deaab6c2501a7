//! The flags of `top`.

use std::time::Duration;

use clap::Args;

use super::{Named, parse_duration};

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
    let is_kept = |period: &Duration| (Duration::from_mins(1)..=Duration::from_hours(24)).contains(period);
    parse_duration(text.trim_end_matches(" ago"))
        .ok()
        .filter(is_kept)
        .ok_or("write a duration from 1m to 24h, such as 30m or 2h")
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn timeout_and_since_read_the_same_durations() {
        for (text, seconds) in [("1d", 86_400), ("1day", 86_400), ("90", 90), ("1h30m", 5_400), ("1.5h", 5_400)] {
            let expected = Some(Duration::from_secs(seconds));
            assert_eq!(Cli::try_parse_from(["pgherd", "--timeout", text]).unwrap().timeout, expected, "{text}");
            assert_eq!(parse_period(text).ok(), expected, "{text}");
        }
        assert_eq!(["2H", "2 hours ago", "2 Hours"].map(parse_period), [Ok(Duration::from_hours(2)); 3]);
        assert_eq!(parse_period("1 day"), Ok(Duration::from_hours(24)));
        assert!(["59", "25h", "2d", "-1h", "soon"].iter().all(|text| parse_period(text).is_err()));
    }
}
