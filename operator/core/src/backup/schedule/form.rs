//! The form of a schedule: five fields, or a name that stands for them.

/// What stands for five fields.
const NAMES: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// The five fields that are meant, or what is wrong with the text.
pub(super) fn read_fields(text: &str) -> Result<&str, String> {
    let text = NAMES.iter().find(|(name, _)| *name == text.trim()).map_or(text, |(_, fields)| fields);
    find_fault(text).map_or(Ok(text), Err)
}

/// What is wrong with their form.
fn find_fault(text: &str) -> Option<String> {
    if text.contains("TZ=") {
        return Some("the time zone goes into the field timeZone".to_owned());
    }
    if text.contains('@') {
        let names = NAMES.map(|(name, _)| name).join(", ");
        return Some(format!("the known names are {names}"));
    }
    let fields: Vec<&str> = text.split_whitespace().collect();
    match fields.as_slice() {
        [_, _, _, _, _] => None,
        [_, rest @ ..] if rest.len() == 5 => {
            Some(format!("it has 6 fields, but there is no field for seconds: write \"{}\"", rest.join(" ")))
        }
        _ => Some(format!("it has {} field(s)", fields.len())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn six_fields_are_answered_with_the_five_that_are_meant() {
        let why = read_fields("30 0 3 * * MON").unwrap_err();
        assert!(why.contains("no field for seconds: write \"0 3 * * MON\""), "{why}");
        assert_eq!(read_fields("0 3 * * MON"), Ok("0 3 * * MON"));
    }

    #[test]
    fn an_unknown_name_is_answered_with_those_that_are_known() {
        let why = read_fields("@every 1h").unwrap_err();
        assert!(why.contains("@hourly, @daily"), "{why}");
    }
}
