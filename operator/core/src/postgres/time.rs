//! Times as PostgreSQL prints and logs them, which is where people find the target of a recovery.

use jiff::Timestamp;

/// Reads RFC 3339, `2026-11-22 02:00:00.5+00`, `2026-11-22 03:00:00 +0100` or `2026-11-22 02:00:00.5 UTC`. None without a zone, and for
/// other names of zones, because names such as `IST` stand for several.
#[must_use]
pub fn parse_time(text: &str) -> Option<Timestamp> {
    let text = text.trim();
    let named = ["UTC", "GMT", "Z"].into_iter().find_map(|name| Some((text.strip_suffix(name)?, "Z")));
    let (local, zone) = named.or_else(|| Some(text.split_at(text.rfind(['+', '-'])?)))?;
    text.parse().or_else(|_| format!("{}{zone}", local.trim_end()).parse()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_postgresql_are_read_and_a_time_without_a_clear_zone_is_not() {
        for zoned in [
            "T09:30:15.5Z",
            " 09:30:15.5+00",
            " 09:30:15.500 UTC",
            " 09:30:15.5 GMT",
            " 10:30:15.5 +0100",
            " 06:00:15.5-03:30",
        ] {
            let read = parse_time(&format!("2026-12-26{zoned}")).map(|time| time.to_string());
            assert_eq!(read.as_deref(), Some("2026-12-26T09:30:15.5Z"), "{zoned}");
        }
        for unclear in ["2026-12-26 09:30:15", "2026-12-26", "2026-12-26 09:30:15 IST", "09:30 UTC", "yesterday", ""] {
            assert_eq!(parse_time(unclear), None, "{unclear}");
        }
    }
}
