//! The ways in which people write a connection string: as a URI or as `key=value` pairs, and copied with the quotes around it. Pure.

/// The connection string without its parameters for TLS, and those parameters as `key=value`.
pub fn split_tls(text: &str) -> (String, Vec<String>) {
    let text = unwrap(text);
    if !["postgresql://", "postgres://"].iter().any(|scheme| text.starts_with(scheme)) {
        // The parser says what is wrong with a text that has neither form.
        let Some(pairs) = split_pairs(text) else { return (text.to_owned(), Vec::new()) };
        let (of_tls, others) = sort(pairs.iter().map(String::as_str));
        return (others.join(" "), of_tls);
    }
    let Some((address, parameters)) = text.rsplit_once('?') else { return (text.to_owned(), Vec::new()) };
    let (of_tls, others) = sort(parameters.split('&'));
    (if others.is_empty() { address.to_owned() } else { format!("{address}?{}", others.join("&")) }, of_tls)
}

/// Removes what an editor, a shell or a service's console has put around it.
fn unwrap(text: &str) -> &str {
    let text = text.trim_start_matches('\u{feff}').trim();
    let text = text.strip_prefix("psql ").map_or(text, str::trim_start);
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(text).trim()
}

/// Returns the parameters for TLS, and the others. It drops those that change nothing: pgherd chooses its encoding itself, and never
/// uses GSSAPI.
fn sort<'a>(parameters: impl Iterator<Item = &'a str>) -> (Vec<String>, Vec<&'a str>) {
    let (mut of_tls, mut others) = (Vec::new(), Vec::new());
    for parameter in parameters {
        match parameter.split_once('=').map(|(key, value)| (key, value.trim_matches('\''))) {
            Some(("client_encoding", _) | ("gssencmode", "disable" | "prefer")) => {}
            Some((key, value)) if key.starts_with("ssl") => of_tls.push(format!("{key}={value}")),
            _ => others.push(parameter),
        }
    }
    (of_tls, others)
}

/// Each pair without spaces around its `=`. A value keeps its quotes and backslashes. None if the text is malformed.
fn split_pairs(mut text: &str) -> Option<Vec<String>> {
    let mut pairs = Vec::new();
    while !text.is_empty() {
        let (key, rest) = text.split_once('=')?;
        let rest = rest.trim_start();
        let (value, rest) = rest.split_at(measure_value(rest)?);
        pairs.push(format!("{}={value}", key.trim_end()));
        text = rest.trim_start();
    }
    Some(pairs)
}

/// The bytes of the value at the beginning of `text`. None if its quote is not closed.
fn measure_value(text: &str) -> Option<usize> {
    let is_quoted = text.starts_with('\'');
    let mut letters = text.char_indices().skip(usize::from(is_quoted));
    while let Some((index, letter)) = letters.next() {
        match letter {
            '\\' => _ = letters.next(),
            '\'' if is_quoted => return Some(index + 1),
            _ if letter.is_whitespace() && !is_quoted => return Some(index),
            _ => {}
        }
    }
    (!is_quoted).then_some(text.len())
}
