//! Counts and lists for sentences. Pure.

/// A sentence names so many things, and counts the rest.
const MOST_NAMES: usize = 5;

/// Such as `1 row` or `3,000 rows`.
pub fn count_rows(rows: i64) -> String {
    count(rows, "row")
}

pub fn count(number: i64, noun: &str) -> String {
    let mut digits = number.to_string();
    for at in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(at, ',');
    }
    format!("{digits} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Such as `a, b, c, d, e and 3 more`.
pub fn join_names(names: &[String]) -> String {
    match names.split_at_checked(MOST_NAMES) {
        Some((named, rest)) if !rest.is_empty() => format!("{} and {} more", named.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_separated() {
        assert_eq!([1, 999, 3000, 1_234_567].map(count_rows), ["1 row", "999 rows", "3,000 rows", "1,234,567 rows"]);
    }
}
