//! Sizes and durations as users write them: `10Gi`, `30d`. Parses and prints; the errors say what to write instead.

use jiff::{SignedDuration, Span, SpanRelativeTo};

/// A size or duration that can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// Not a Kubernetes quantity.
    #[error("\"{0}\" is not a size; expected a number with an optional unit: 500Mi, 10Gi, 1.5Ti, 10G")]
    Bytes(String),
    /// Not a duration.
    #[error("\"{0}\" is not a duration; expected numbers with units s, m, h, d or w: 30s, 12h, 30d, 1h30m")]
    Duration(String),
    /// Not what `MAX_RATE` of PostgreSQL takes.
    #[error("\"{0}\" is not a rate from 32Ki to 1Gi; expected bytes per second: 512Ki, 100Mi, 1Gi")]
    Rate(String),
    /// Too large to count.
    #[error("\"{0}\" is too large")]
    TooLarge(String),
}

/// Bytes of a Kubernetes quantity: `10Gi`, `500M`, `1.5Ti`, `1e9`, `1024`. A fraction of a byte is rounded up.
///
/// # Errors
/// [`QuantityError::Bytes`] or [`QuantityError::TooLarge`].
pub fn parse_bytes(text: &str) -> Result<u64, QuantityError> {
    parse_parts(text, 1)
}

/// Thousandths of a processor of a Kubernetes quantity: `500m`, `2`, `1.5`.
///
/// # Errors
/// [`QuantityError::Bytes`] or [`QuantityError::TooLarge`].
pub fn parse_millicores(text: &str) -> Result<u64, QuantityError> {
    parse_parts(text, 1000)
}

/// How many parts of a whole, of which there are `parts`, a quantity is; rounded up.
fn parse_parts(text: &str, parts: u128) -> Result<u64, QuantityError> {
    let malformed = || QuantityError::Bytes(shorten(text));
    let too_large = || QuantityError::TooLarge(shorten(text));
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let end = unsigned.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(unsigned.len());
    let (number, unit) = unsigned.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
        return Err(malformed());
    }
    let (times, divided_by) = parse_unit(unit).ok_or_else(malformed)?;
    let fraction = fraction.trim_end_matches('0');
    let digits = format!("{whole}{fraction}");
    let digits = digits.trim_start_matches('0');
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).map_err(|_| too_large())?).ok_or_else(too_large)?;
    let value: u128 = if digits.is_empty() { 0 } else { digits.parse().map_err(|_| too_large())? };
    let value = value.checked_mul(times).and_then(|value| value.checked_mul(parts)).ok_or_else(too_large)?;
    let counted = value.div_ceil(scale.checked_mul(divided_by).ok_or_else(too_large)?);
    u64::try_from(counted).map_err(|_| too_large())
}

/// Bytes per second as a Kubernetes quantity; returns kilobytes per second, within what `MAX_RATE` of PostgreSQL takes.
///
/// # Errors
/// [`QuantityError::Rate`].
pub fn parse_rate(text: &str) -> Result<u32, QuantityError> {
    let kilobytes =
        parse_bytes(text).ok().filter(|bytes| (32 << 10..=1 << 30).contains(bytes)).map(|bytes| bytes >> 10);
    kilobytes.and_then(|rate| u32::try_from(rate).ok()).ok_or_else(|| QuantityError::Rate(shorten(text)))
}

/// A unit as (factor, divisor).
fn parse_unit(unit: &str) -> Option<(u128, u128)> {
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    let decimal = ["k", "M", "G", "T", "P", "E"];
    let small = ["m", "u", "n"];
    let power =
        |units: &[&str]| units.iter().position(|known| *known == unit).and_then(|at| u32::try_from(at + 1).ok());
    if unit.is_empty() {
        return Some((1, 1));
    }
    if let Some(power) = power(&binary) {
        return Some((1024_u128.pow(power), 1));
    }
    if let Some(power) = power(&decimal) {
        return Some((1000_u128.pow(power), 1));
    }
    if let Some(power) = power(&small) {
        return Some((1, 1000_u128.pow(power)));
    }
    let exponent: i32 = unit.strip_prefix(['e', 'E'])?.parse().ok()?;
    let power = 10_u128.checked_pow(exponent.unsigned_abs())?;
    Some(if exponent < 0 { (1, power) } else { (power, 1) })
}

/// A duration: `30d`, `1h30m`, `1.5h`, `20 minutes`. A bare number is seconds, as for kubectl. It is never negative, and a day is 24 hours.
///
/// # Errors
/// [`QuantityError::Duration`], also for months and years, whose lengths vary.
pub fn parse_duration(text: &str) -> Result<SignedDuration, QuantityError> {
    let with_units = || text.to_lowercase().parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok();
    let duration = text.parse().ok().map(SignedDuration::from_secs).or_else(with_units);
    duration.filter(|duration| !duration.is_negative()).ok_or_else(|| QuantityError::Duration(shorten(text)))
}

/// As [`parse_duration`], for a field of a manifest. It takes only whole numbers with short units, so `keepFor: "30"` is not 30 seconds.
///
/// # Errors
/// [`QuantityError::Duration`].
pub fn parse_spec_duration(text: &str) -> Result<SignedDuration, QuantityError> {
    let is_short = |unit| ["", "ms", "s", "m", "h", "d", "w"].contains(&unit);
    let is_plain = text.ends_with(char::is_alphabetic) && text.split(char::is_numeric).all(is_short);
    if is_plain { parse_duration(text) } else { Err(QuantityError::Duration(shorten(text))) }
}

/// Bytes for people: `0 B`, `48 KiB`, `1.5 GiB`.
#[must_use]
pub fn render_bytes(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let mut unit_bytes: u128 = 1;
    let mut name = "B";
    for unit in units {
        if u128::from(bytes) < unit_bytes * 1024 {
            break;
        }
        unit_bytes *= 1024;
        name = unit;
    }
    let tenths = (u128::from(bytes) * 10 + unit_bytes / 2) / unit_bytes;
    match (tenths / 10, tenths % 10) {
        (whole, 0) => format!("{whole} {name}"),
        (whole, _) if whole >= 100 => format!("{whole} {name}"),
        (whole, tenth) => format!("{whole}.{tenth} {name}"),
    }
}

/// Enough of the text for an error.
fn shorten(text: &str) -> String {
    text.chars().take(64).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_kubernetes_reads_them() {
        for (text, bytes) in [
            ("0", 0),
            ("1024", 1024),
            ("10Gi", 10 << 30),
            ("1.5Ki", 1536),
            ("10G", 10_000_000_000),
            ("1e3", 1000),
            ("1E", 1_000_000_000_000_000_000),
            ("1500m", 2),
            (".5Ki", 512),
            ("+1k", 1000),
        ] {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn what_is_no_size_is_refused_with_an_example() {
        for text in ["", "Gi", "-1Gi", "10GB", "10 Gi", "1.2.3", "ten", ".", "1e"] {
            let error = parse_bytes(text).expect_err(text).to_string();
            assert!(error.contains("10Gi"), "{error}");
        }
        assert_eq!(parse_bytes("99Ei"), Err(QuantityError::TooLarge("99Ei".to_owned())));
    }

    #[test]
    fn processor_time_is_counted_in_thousandths() {
        for (text, thousandths) in [("500m", 500), ("2", 2000), ("1.5", 1500), ("0.1", 100), ("1u", 1)] {
            assert_eq!(parse_millicores(text), Ok(thousandths), "{text}");
        }
    }

    #[test]
    fn rates_are_those_that_postgres_takes() {
        for (text, kilobytes) in [("32Ki", 32), ("32768", 32), ("100M", 97_656), ("100Mi", 102_400), ("1Gi", 1 << 20)] {
            assert_eq!(parse_rate(text), Ok(kilobytes), "{text}");
        }
        for text in ["", "fast", "0", "31Ki", "1025Mi", "99Ei", "-1Mi"] {
            assert_eq!(parse_rate(text), Err(QuantityError::Rate(text.to_owned())));
        }
    }

    #[test]
    fn durations_are_read_with_their_units() {
        for (text, seconds) in
            [("30d", 2_592_000), ("12h", 43_200), ("10s", 10), ("1h30m", 5_400), ("1w", 604_800), ("0s", 0)]
        {
            assert_eq!(parse_spec_duration(text), Ok(SignedDuration::from_secs(seconds)), "{text}");
        }
        for text in ["", "30", "d", "-1d", "1y", "1.5h", "1 h", "h1", "1H", "P1D", "1day"] {
            assert!(parse_spec_duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_extreme_values_of_the_schemas_are_read() {
        for (text, ms) in [("999999w", 999_999 * 604_800_000), ("999999h", 999_999 * 3_600_000), ("000500ms", 500)] {
            assert_eq!(parse_spec_duration(text), Ok(SignedDuration::from_millis(ms)), "{text}");
        }
    }

    #[test]
    fn a_flag_also_takes_bare_seconds_fractions_and_words() {
        for (text, seconds) in [("90", 90), ("0", 0), ("1.5h", 5_400), ("20 minutes", 1_200), ("1d12h", 129_600)] {
            assert_eq!(parse_duration(text), Ok(SignedDuration::from_secs(seconds)), "{text}");
        }
        for text in ["", "-1", "-1s", "1h ago", "1mo", "1y", "soon"] {
            assert_eq!(parse_duration(text), Err(QuantityError::Duration(text.to_owned())));
        }
    }

    #[test]
    fn bytes_are_written_for_people() {
        for (bytes, text) in
            [(0, "0 B"), (1023, "1023 B"), (49_152, "48 KiB"), (1_610_612_736, "1.5 GiB"), (u64::MAX, "16 EiB")]
        {
            assert_eq!(render_bytes(bytes), text);
        }
    }
}
