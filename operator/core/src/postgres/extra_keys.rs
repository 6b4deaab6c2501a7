//! The keys that a user adds to a connection Secret: texts with placeholders such as `{uri}`. Pure.

use super::connection::{Connection, ConnectionKeys, encode, render_connection};

/// The key with the URI that never leads through a pooler.
pub const DIRECT_URI: &str = "direct-uri";
/// Each of these keys has a placeholder with this ending too, whose value is escaped for a URI.
const ESCAPED: (&str, [&str; 3]) = ("-escaped", ["username", "password", "dbname"]);
/// Kubernetes refuses a longer key.
const MAX_KEY_LENGTH: usize = 253;

/// Why an entry of `extraKeys` can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExtraKeyError {
    /// Kubernetes would refuse the Secret.
    #[error("a key of a Secret has only letters, digits, -, _ and ., and does not begin with ..: rename it")]
    BadName,
    /// The Secret has that key already.
    #[error("pgherd writes this key itself: choose another name")]
    Taken,
    /// Most likely it is mistyped.
    #[error(
        "{{{0}}} is no placeholder: use a key of the Secret, such as {{uri}} or {{host}}, or {{password-escaped}}; \
         write {{{{ for a literal brace"
    )]
    UnknownPlaceholder(String),
}

/// Whether this entry can be rendered.
///
/// # Errors
/// What is wrong with it.
pub fn check_extra_key(name: &str, template: &str) -> Result<(), ExtraKeyError> {
    let any = Connection { user: "", password: "", database: "", host: "", replica_host: "", port: 0, ca: "" };
    let mut keys = render_connection(&any);
    keys.insert(DIRECT_URI.to_owned(), String::new());
    render_extra_key(name, template, &keys).map(drop)
}

/// The value of the key `name`, in a Secret whose own keys are `keys`. Braces around anything but a name stay, so JSON needs no escaping.
///
/// # Errors
/// What is wrong with the entry.
pub fn render_extra_key(name: &str, template: &str, keys: &ConnectionKeys) -> Result<String, ExtraKeyError> {
    if !is_name(name) || name.len() > MAX_KEY_LENGTH || name == "." || name.starts_with("..") {
        return Err(ExtraKeyError::BadName);
    }
    if keys.contains_key(name) {
        return Err(ExtraKeyError::Taken);
    }
    let (mut text, mut rest) = (String::new(), template);
    while let Some((before, after)) = rest.split_once('{') {
        text.push_str(before);
        rest = if let Some((placeholder, after)) = after.split_once('}').filter(|(inside, _)| is_name(inside)) {
            let value = find_value(placeholder, keys);
            text.push_str(&value.ok_or_else(|| ExtraKeyError::UnknownPlaceholder(placeholder.to_owned()))?);
            after
        } else {
            text.push('{');
            after.strip_prefix('{').unwrap_or(after)
        };
    }
    Ok(text + rest)
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
}

fn find_value(placeholder: &str, keys: &ConnectionKeys) -> Option<String> {
    let (ending, escaped) = ESCAPED;
    match placeholder.strip_suffix(ending) {
        Some(key) if escaped.contains(&key) => keys.get(key).map(|value| encode(value)),
        _ => keys.get(placeholder).cloned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_replaced_once_and_other_braces_stay() {
        let (user, password, database, host) = ("app", "p@ss/{host}", "app", "shop-rw");
        let keys = render_connection(&Connection { user, password, database, host, replica_host: "", port: 1, ca: "" });
        for (template, expected) in [
            ("{password}", "p@ss/{host}"),
            ("ecto://{username}:{password-escaped}@{host}", "ecto://app:p%40ss%2F%7Bhost%7D@shop-rw"),
            (r#"{"db": {"host": "{host}"}}"#, r#"{"db": {"host": "shop-rw"}}"#),
            ("${{HOME} {} {", "${HOME} {} {"),
        ] {
            assert_eq!(render_extra_key("KEY", template, &keys).unwrap(), expected);
        }
    }

    #[test]
    fn a_mistake_is_named() {
        assert_eq!(check_extra_key("DATABASE_URL", "{direct-uri}&connect_timeout=5"), Ok(()));
        assert_eq!(check_extra_key("A", "{url}"), Err(ExtraKeyError::UnknownPlaceholder("url".to_owned())));
        for (name, error) in [("password", ExtraKeyError::Taken), ("a b", ExtraKeyError::BadName)] {
            assert_eq!(check_extra_key(name, ""), Err(error));
        }
    }
}
