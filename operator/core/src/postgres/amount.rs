//! Whether two values of a parameter are the same one, in whatever units they are written. Pure.

/// Memory in bytes, time in milliseconds, as PostgreSQL writes the units (`guc.c`).
const UNITS: [(&str, f64); 11] = [
    ("B", 1.0),
    ("kB", 1024.0),
    ("MB", 1_048_576.0),
    ("GB", 1_073_741_824.0),
    ("TB", 1_099_511_627_776.0),
    ("us", 0.001),
    ("ms", 1.0),
    ("s", 1_000.0),
    ("min", 60_000.0),
    ("h", 3_600_000.0),
    ("d", 86_400_000.0),
];

/// `unit` is the parameter's own (`pg_settings.unit`, such as `8kB`), which a number without one is in.
#[must_use]
pub fn is_same_value(one: &str, other: &str, unit: Option<&str>) -> bool {
    let (one, other) = (one.trim(), other.trim());
    let own = unit.map_or(Some(1.0), |unit| parse(unit, 1.0));
    if let Some(own) = own
        && let (Some(one), Some(other)) = (parse(one, own), parse(other, own))
    {
        return (one - other).abs() <= one.abs() * 1e-9;
    }
    match (parse_switch(one), parse_switch(other)) {
        (Some(one), Some(other)) => one == other,
        _ => one.eq_ignore_ascii_case(other),
    }
}

/// The bytes of a size as `SHOW` prints it. None for -1, which means no limit.
#[must_use]
pub fn parse_shown_bytes(text: &str) -> Option<u64> {
    format!("{:.0}", parse(text, 1.0)?).parse().ok()
}

/// The whole seconds of a parameter whose own unit is the second.
pub(crate) fn parse_seconds(text: &str) -> Option<u32> {
    format!("{:.0}", parse(text.trim(), 1_000.0)? / 1_000.0).parse().ok()
}

/// A number with a unit, or without one in units of `own`; a unit alone is one of it.
fn parse(text: &str, own: f64) -> Option<f64> {
    let end = text.find(|c: char| !(c.is_ascii_digit() || matches!(c, '.' | '-' | '+'))).unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    let factor = match unit.trim() {
        "" if number.is_empty() => return None,
        "" => own,
        unit => UNITS.iter().find(|(name, _)| *name == unit)?.1,
    };
    let number = if number.is_empty() { 1.0 } else { number.parse::<f64>().ok()? };
    Some(number * factor)
}

fn parse_switch(text: &str) -> Option<bool> {
    let is = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is(&["on", "true", "yes", "1"]) { Some(true) } else { is(&["off", "false", "no", "0"]).then_some(false) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn units_and_words_are_ways_to_write_one_value() {
        for (one, other, unit) in [
            ("128MB", "16384", Some("8kB")),
            ("17MB", "17408", Some("kB")),
            ("1GB", "1024", Some("MB")),
            ("5min", "300", Some("s")),
            ("1.5h", "90", Some("min")),
            ("100", "100", None),
            ("on", "true", None),
            ("Replica", "replica", None),
        ] {
            assert!(is_same_value(one, other, unit) && is_same_value(other, one, unit), "{one} {other}");
        }
        for (one, other, unit) in [
            ("128MB", "16383", Some("8kB")),
            ("-1", "0", Some("MB")),
            ("on", "off", None),
            ("pg_stat_statements", "", None),
            ("s", "", None),
        ] {
            assert!(!is_same_value(one, other, unit) && !is_same_value(other, one, unit), "{one} {other}");
        }
    }

    proptest! {
        #[test]
        fn every_text_is_itself(text in "\\PC{0,12}", other in "\\PC{0,12}") {
            prop_assert!(is_same_value(&text, &text, Some("8kB")));
            prop_assert_eq!(is_same_value(&text, &other, None), is_same_value(&other, &text, None));
        }
    }
}
