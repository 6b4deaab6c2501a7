//! Makes the texts of sessions safe to store and to print. A statement loses its literals and comments, also if PostgreSQL has cut it
//! short. Where the end of a literal is in doubt, the rest of the statement is dropped.

use crate::postgres::statements::{Token, read_token};

/// A statement is kept with at most this many characters.
pub const STATEMENT_CHARS: usize = 300;
/// PostgreSQL's names are no longer.
const NAME_CHARS: usize = 63;
/// So much stays of a list of columns that is too long.
const COLUMNS_CHARS: usize = 60;
const MORE: &str = "...";

/// A role, a database, a table or an application. Bytes that are no UTF-8, and characters that steer a terminal, become U+FFFD.
#[must_use]
pub fn clean_name(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).chars().take(NAME_CHARS).map(make_printable).collect()
}

/// Also replaces the characters that are invisible, or that turn the direction of writing.
#[must_use]
pub fn make_printable(letter: char) -> char {
    let is_format = matches!(letter, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}');
    if letter.is_control() || is_format { char::REPLACEMENT_CHARACTER } else { letter }
}

/// The statement on one line, with `?` for each literal, each parameter, and each list of them.
#[must_use]
pub fn scrub_statement(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let (mut rest, mut output) = (text.as_ref(), Output::default());
    while !rest.is_empty() {
        let Some((piece, length)) = read_piece(rest) else {
            output.push(MORE);
            break;
        };
        let (token, after) = rest.split_at(length);
        output.add(piece, token);
        rest = after;
    }
    abridge(&output.text, STATEMENT_CHARS)
}

/// Takes the place of the statement with which a pooler resets a connection.
pub const POOLER_RESET: &str = "(the pooler resets a connection)";

/// Whether this is that statement, after [`scrub_statement`], or what takes its place.
#[must_use]
pub fn is_pooler_reset(statement: &str) -> bool {
    const BEGINNING: &str =
        "BEGIN ISOLATION LEVEL READ COMMITTED; SET idle_in_transaction_session_timeout = ?; COMMIT AND CHAIN;";
    statement == POOLER_RESET || statement.starts_with(BEGINNING)
}

/// A long statement loses its list of columns first, because its tables and conditions say more.
#[must_use]
pub fn abridge(statement: &str, chars: usize) -> String {
    let offset = |text: &str, chars| text.char_indices().nth(chars).map(|(at, _)| at);
    if offset(statement, chars).is_none() {
        return statement.to_owned();
    }
    let (head, rest) = statement.split_at(offset(statement, COLUMNS_CHARS.min(chars / 3)).unwrap_or_default());
    let from = rest.to_ascii_uppercase().find(" FROM ").filter(|at| *at > MORE.len());
    let mut text = from.map_or_else(|| statement.to_owned(), |at| format!("{head}{MORE}{}", &rest[at..]));
    if offset(&text, chars).is_some() {
        text.truncate(offset(&text, chars.saturating_sub(MORE.len())).unwrap_or_default());
        text.push_str(MORE);
    }
    text
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Piece {
    Blank,
    Value,
    /// A keyword, or a name with or without quotes.
    Word,
    Sign,
}

/// The piece at the beginning, and its length in bytes. None if its end is missing or in doubt.
fn read_piece(text: &str) -> Option<(Piece, usize)> {
    match text.as_bytes() {
        [b'0'..=b'9', ..] | [b'.' | b'$', b'0'..=b'9', ..] => return Some((Piece::Value, measure_number(text))),
        // The prefix of a string belongs to it.
        [b'b' | b'B' | b'x' | b'X' | b'n' | b'N', b'\'', ..] => return Some((Piece::Value, 1)),
        [b'u' | b'U', b'&', b'\'', ..] => return Some((Piece::Value, 2)),
        _ => {}
    }
    let (token, length) = read_token(text)?;
    let piece = match token {
        Token::Blank => Piece::Blank,
        Token::Word => Piece::Word,
        Token::Sign(_) => Piece::Sign,
        Token::Quoted if text.starts_with('"') => Piece::Word,
        // Whether a backslash hides a quote depends on the session's settings, and on the string that this one may continue.
        Token::Quoted if text.starts_with('\'') && text.get(..length)?.contains("\\'") => return None,
        Token::Quoted => Piece::Value,
    };
    Some((piece, length))
}

/// It covers forms such as `$1`, `1_000`, `0xFF` and `1.5e-3`.
fn measure_number(text: &str) -> usize {
    let continues = |pair: &[u8]| match pair {
        [b'e' | b'E', b'+' | b'-'] => !text.starts_with("0x") && !text.starts_with("0X"),
        [_, next] => next.is_ascii_alphanumeric() || matches!(next, b'_' | b'.'),
        _ => false,
    };
    1 + text.as_bytes().windows(2).take_while(|pair| continues(pair)).count()
}

/// Where a statement takes a bare word as a value.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum StatementPart {
    #[default]
    Beginning,
    /// In a query, a word is a keyword or a name.
    Query,
    /// In `CREATE` or `ALTER`.
    Definition,
    /// Between `SET` and `=` or `TO`.
    SettingName,
    /// The rest of the statement is a setting's value or a password.
    Hidden,
}

#[derive(Default)]
struct Output<'a> {
    text: String,
    needs_space: bool,
    place: StatementPart,
    previous: &'a str,
}

impl<'a> Output<'a> {
    fn add(&mut self, piece: Piece, token: &'a str) {
        let is = |word: &str| token.eq_ignore_ascii_case(word);
        let follows = |word: &str| self.previous.eq_ignore_ascii_case(word);
        let is_boolean = (is("true") || is("false")) && !follows("is") && !follows("not");
        match piece {
            Piece::Blank => {
                self.needs_space = true;
                return;
            }
            _ if piece == Piece::Value || is_boolean || (self.place == StatementPart::Hidden && token != ";") => {
                self.push_value();
            }
            _ => self.push(token),
        }
        self.place = match self.place {
            _ if token == ";" => StatementPart::Beginning,
            StatementPart::Beginning | StatementPart::Definition if is("set") => StatementPart::SettingName,
            StatementPart::Beginning if is("create") || is("alter") => StatementPart::Definition,
            StatementPart::Beginning => StatementPart::Query,
            StatementPart::Definition if is("password") => StatementPart::Hidden,
            StatementPart::SettingName if is("=") || is("to") || is("password") => StatementPart::Hidden,
            place => place,
        };
        self.previous = token;
    }

    fn push(&mut self, token: &str) {
        if std::mem::take(&mut self.needs_space) && !self.text.is_empty() {
            self.text.push(' ');
        }
        self.text.extend(token.chars().map(make_printable));
        // The rows of an INSERT count as one.
        if let Some(rows) = ["(?), (?)", "(?),(?)"].into_iter().find(|rows| self.text.ends_with(rows)) {
            self.text.truncate(self.text.len() - rows.len() + "(?)".len());
        }
    }

    /// Statements that differ only in a sign, or in the length of a list, get the same text.
    fn push_value(&mut self) {
        let unsigned = self.text.strip_suffix('-').map(str::trim_end);
        if let Some(before) =
            unsigned.filter(|before| before.ends_with(['(', '[', ',', '=', '<', '>', '+', '-', '*', '/']))
        {
            self.needs_space = before.len() + 1 < self.text.len();
            self.text.truncate(before.len());
        }
        match self.text.strip_suffix(',').unwrap_or(&self.text).trim_end() {
            list if list.ends_with('?') => {
                self.text.truncate(list.len());
                self.needs_space = false;
            }
            _ => self.push("?"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn scrub(text: &str) -> String {
        scrub_statement(text.as_bytes())
    }

    #[test]
    fn a_statement_keeps_its_names_and_loses_its_values() {
        for (statement, expected) in [
            (
                "SELECT a1, \"B 2\"\n FROM t -- mail\n WHERE m = 'a''b' AND n = -1.5e-3",
                "SELECT a1, \"B 2\" FROM t WHERE m = ? AND n = ?",
            ),
            ("/* a /* b */ c */ SELECT x - 1 FROM t WHERE id IN (1, -2,3, $4)", "SELECT x - ? FROM t WHERE id IN (?)"),
            ("INSERT INTO t VALUES (1, 'a'), (2, E'b\\''), (0xFF, U&'c')", "INSERT INTO t VALUES (?)"),
            (
                "UPDATE t SET ill = true, password = hash WHERE a IS NOT FALSE",
                "UPDATE t SET ill = ?, password = hash WHERE a IS NOT FALSE",
            ),
            ("DO $a$ BEGIN PERFORM $$x$$; END $a$", "DO ?"),
            ("ALTER ROLE app PASSWORD \"hunter2\"; SELECT a", "ALTER ROLE app PASSWORD ?; SELECT a"),
            ("set local app.token to hunter2, other; SELECT a", "set local app.token to ?; SELECT a"),
            ("ALTER DATABASE d SET app.token = hunter2", "ALTER DATABASE d SET app.token = ?"),
            ("SELECT a FROM t WHERE m = 'cut sho", "SELECT a FROM t WHERE m = ..."),
            ("SELECT 'a\\', hunter2, \\'b'", "SELECT ..."),
            ("SELECT \"\u{1b}[2J\u{9b}\u{202e}\"", "SELECT \"\u{fffd}[2J\u{fffd}\u{fffd}\""),
        ] {
            assert_eq!(scrub(statement), expected);
        }
    }

    #[test]
    fn a_long_statement_keeps_its_table() {
        let statement = scrub(&format!("SELECT {} b FROM orders WHERE id = 7", "größe, ".repeat(100)));
        assert!(
            statement.ends_with("... FROM orders WHERE id = ?") && statement.starts_with("SELECT größe"),
            "{statement}"
        );
    }

    /// Each has a secret, which consists of `Z` and `7`, between characters that could end it by mistake.
    fn secret() -> impl Strategy<Value = String> {
        let content = || "([Z7 ;\"'\\\\$*/\nä-]|Z7){0,12}";
        let escaped = || content().prop_map(|text| text.replace('\\', "\\\\").replace('\'', "\\'"));
        prop_oneof![
            content().prop_map(|text| format!("'{}'", text.replace('\'', "''"))),
            escaped().prop_map(|text| format!("E'{text}'")),
            // With standard_conforming_strings off, and as the continuation of an escape string.
            escaped().prop_map(|text| format!("'{text}'")),
            escaped().prop_map(|text| format!("e'Z'\n'{text}'")),
            content().prop_map(|text| format!("$tag${text}$tag$")),
            content().prop_map(|text| format!("$${}$$", text.replace('$', "$ "))),
            content().prop_map(|text| format!("/* {} /* Z */ Z */", text.replace('*', " * "))),
            content().prop_map(|text| format!("--{}\n", text.replace('\n', " "))),
            "(7{1,3}|7\\.7|\\.7|7e-7|0x7|7_7|X'7')",
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1_000))]

        #[test]
        fn no_secret_stays_wherever_the_text_is_cut(
            parts in prop::collection::vec(("( a | \"b'\" |,|=|\\(|\\)|;| c\\$d\\$ | date )", secret()), 1..5),
        ) {
            let statement: String = parts.iter().map(|(between, secret)| format!("{between}{secret}")).collect();
            for end in 0..=statement.len() {
                let scrubbed = scrub_statement(&statement.as_bytes()[..end]);
                prop_assert!(!scrubbed.contains(['Z', '7']), "{statement:?} cut at {end} gives {scrubbed:?}");
            }
        }

        #[test]
        fn any_bytes_give_a_short_text_that_cannot_steer_a_terminal(bytes in prop::collection::vec(any::<u8>(), 0..600)) {
            for text in [scrub_statement(&bytes), clean_name(&bytes)] {
                prop_assert!(text.chars().count() <= STATEMENT_CHARS && !text.contains(char::is_control), "{text:?}");
            }
        }
    }
}
