//! Splits a file of SQL into its statements, by PostgreSQL's rules for quotes and comments. A script must stay inside one transaction,
//! and an error must name its line.

/// One statement of a script, without its semicolon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Statement<'a> {
    /// The line of its first word, from 1.
    pub line: usize,
    /// The text of the statement, from its first word to its last.
    pub text: &'a str,
}

impl Statement<'_> {
    /// The line of a position that PostgreSQL reports, which counts characters from 1.
    #[must_use]
    pub fn line_at(&self, position: usize) -> usize {
        self.line + self.text.chars().take(position.saturating_sub(1)).filter(|letter| *letter == '\n').count()
    }
}

/// Why a script is not run. No message has any of its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScriptFault {
    /// The script has a statement that begins or ends a transaction, such as `COMMIT`.
    #[error(
        "line {0} begins or ends a transaction: remove it, because pgherd runs the whole script as one transaction"
    )]
    Transaction(usize),
    /// The script has a command of psql, such as `\connect`.
    #[error(
        "line {0} has a command of psql, which begins with a backslash: remove it, because a script can only have SQL"
    )]
    PsqlCommand(usize),
    /// The script has a `COPY` whose rows come from the client or go to it.
    #[error(
        "line {0} has a COPY with stdin or stdout, which a script can't use: write INSERT statements, or load the file as a dump with psql"
    )]
    Copy(usize),
    /// The script ends inside a string, a quoted name or a comment.
    #[error("the quote or comment that begins in line {0} is never closed: close it")]
    Unclosed(usize),
}

/// The statements in their order.
///
/// # Errors
/// [`ScriptFault`] if the script can't run as one transaction.
pub fn split_statements(script: &str) -> Result<Vec<Statement<'_>>, ScriptFault> {
    let mut statements = Vec::new();
    let (mut offset, mut line, mut open) = (0, 1, OpenStatement::default());
    while let Some(rest) = script.get(offset..).filter(|rest| !rest.is_empty()) {
        let (token, length) = read_token(rest).ok_or(ScriptFault::Unclosed(line))?;
        let text = rest.get(..length).unwrap_or(rest);
        match token {
            Token::Blank => {}
            Token::Sign('\\') => return Err(ScriptFault::PsqlCommand(line)),
            Token::Sign(';') if open.depth == 0 => statements.extend(std::mem::take(&mut open).close(script)?),
            _ => open.add(token, text, offset, line),
        }
        line += text.matches('\n').count();
        offset += length;
    }
    statements.extend(open.close(script)?);
    Ok(statements)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Token {
    /// White space or a comment.
    Blank,
    Word,
    /// A string, or a name in quotes.
    Quoted,
    Sign(char),
}

/// A statement whose end has not been found yet.
#[derive(Default)]
struct OpenStatement {
    /// The offset and the line of its first token.
    start: Option<(usize, usize)>,
    end: usize,
    /// Its first three words, in capitals.
    first_words: Vec<String>,
    /// The token before, in capitals.
    previous: String,
    /// Open parentheses and blocks, inside which a semicolon ends nothing.
    depth: usize,
    /// It has reached the body of a function that is written `BEGIN ATOMIC … END`.
    is_in_body: bool,
    /// It has words such as `FROM STDIN` outside all parentheses.
    names_client: bool,
}

impl OpenStatement {
    fn add(&mut self, token: Token, text: &str, offset: usize, line: usize) {
        self.start.get_or_insert((offset, line));
        self.end = offset + text.len();
        let word = if token == Token::Quoted { String::new() } else { text.to_ascii_uppercase() };
        // After a dot or AS, CASE and END are names.
        let is_keyword = self.is_in_body && !matches!(self.previous.as_str(), "." | "AS");
        match word.as_str() {
            "(" => self.depth += 1,
            ")" => self.depth = self.depth.saturating_sub(1),
            "ATOMIC" if self.previous == "BEGIN" && self.depth == 0 => (self.is_in_body, self.depth) = (true, 1),
            "STDIN" | "STDOUT" if self.depth == 0 && matches!(self.previous.as_str(), "FROM" | "TO") => {
                self.names_client = true;
            }
            "CASE" if is_keyword => self.depth += 1,
            "END" if is_keyword => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        if self.first_words.len() < 3 {
            self.first_words.push(word.clone());
        }
        self.previous = word;
    }

    fn close(self, script: &str) -> Result<Option<Statement<'_>>, ScriptFault> {
        let Some((start, line)) = self.start else { return Ok(None) };
        let words: Vec<&str> = self.first_words.iter().map(String::as_str).collect();
        match words.as_slice() {
            // A rollback to a savepoint stays inside the transaction.
            ["ROLLBACK", "TO", ..] | ["ROLLBACK", _, "TO"] => {}
            ["BEGIN" | "START" | "COMMIT" | "END" | "ABORT" | "ROLLBACK", ..] | ["PREPARE", "TRANSACTION", ""] => {
                return Err(ScriptFault::Transaction(line));
            }
            ["COPY", ..] if self.names_client => return Err(ScriptFault::Copy(line)),
            _ => {}
        }
        Ok(script.get(start..self.end).map(|text| Statement { line, text }))
    }
}

/// The token at the beginning, and its length in bytes. None if it is never closed.
pub(crate) fn read_token(text: &str) -> Option<(Token, usize)> {
    Some(match text.as_bytes() {
        [b'-', b'-', ..] => (Token::Blank, text.find(['\n', '\r']).unwrap_or(text.len())),
        [b'/', b'*', ..] => (Token::Blank, measure_comment(text.as_bytes())?),
        [b'e' | b'E', rest @ ..] if rest.first() == Some(&b'\'') => (Token::Quoted, 1 + measure_quote(rest, true)?),
        [b'\'' | b'"', ..] => (Token::Quoted, measure_quote(text.as_bytes(), false)?),
        [b'$', ..] => match find_dollar_tag(text) {
            Some(tag) => (Token::Quoted, text.strip_prefix(tag)?.find(tag)? + 2 * tag.len()),
            None => (Token::Sign('$'), 1),
        },
        [first, ..] if first.is_ascii_whitespace() => (Token::Blank, 1),
        [first, ..] if is_in_word(char::from(*first)) => {
            (Token::Word, text.find(|letter| !is_in_word(letter) && letter != '$').unwrap_or(text.len()))
        }
        [first, ..] => (Token::Sign(char::from(*first)), 1),
        [] => return None,
    })
}

fn is_in_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_' || !letter.is_ascii()
}

/// `$$` or `$name$` at the beginning. `$1` is a parameter.
fn find_dollar_tag(text: &str) -> Option<&str> {
    let (name, _) = text.strip_prefix('$')?.split_once('$')?;
    let is_tag = name.chars().all(is_in_word) && !name.starts_with(|letter: char| letter.is_ascii_digit());
    text.get(..name.len() + 2).filter(|_| is_tag)
}

/// Comments can be nested.
fn measure_comment(bytes: &[u8]) -> Option<usize> {
    let (mut length, mut depth) = (2, 1);
    while depth > 0 {
        match bytes.get(length..length + 2)? {
            b"/*" => (length, depth) = (length + 2, depth + 1),
            b"*/" => (length, depth) = (length + 2, depth - 1),
            _ => length += 1,
        }
    }
    Some(length)
}

fn measure_quote(bytes: &[u8], has_escapes: bool) -> Option<usize> {
    let (quote, mut length) = (bytes.first()?, 1);
    loop {
        match bytes.get(length..)? {
            [b'\\', _, ..] if has_escapes => length += 2,
            [one, other, ..] if one == quote && other == quote => length += 2,
            [one, ..] if one == quote => return Some(length + 1),
            _ => length += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(script: &str) -> Vec<(usize, &str)> {
        split_statements(script).unwrap().into_iter().map(|statement| (statement.line, statement.text)).collect()
    }

    #[test]
    fn each_statement_has_the_line_of_its_first_word() {
        let script = "-- a note; COMMIT\r\n\r\nSELECT 1;;\r\n/* a /* nested */ one; */ SELECT\r\n 2 -- no semicolon";
        assert_eq!(split(script), [(3, "SELECT 1"), (4, "SELECT\r\n 2")]);
        assert_eq!(split(" -- nothing\n"), []);
        assert_eq!(Statement { line: 4, text: "SELECT 'ä',\n b" }.line_at(14), 5);
        assert_eq!(Statement { line: 4, text: "SELECT 'ä',\n b" }.line_at(12), 4);
    }

    #[test]
    fn a_semicolon_inside_a_statement_does_not_end_it() {
        for statement in [
            "SELECT 'a;''b', \"c;\"\"d\", 'ends with \\'",
            r"SELECT E'a\';COMMIT;', größe$a$",
            "DO $$ BEGIN PERFORM 1; END $$",
            "DO $body$ BEGIN PERFORM $$;$$; END $body$",
            "PREPARE transaction (int, int) AS SELECT $1, $2",
            "CREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT 2)",
            "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN t.end END AS end FROM t; SELECT 2; END",
            "ROLLBACK TO SAVEPOINT one",
            "rollback work to one",
        ] {
            assert_eq!(split(&format!("{statement};\nSELECT 1")), [(1, statement), (2, "SELECT 1")]);
        }
    }

    #[test]
    fn a_script_that_would_leave_its_transaction_is_refused_with_the_line() {
        for statement in [
            "BEGIN",
            "start transaction",
            "/**/COMMIT AND CHAIN",
            "End",
            "ABORT",
            "ROLLBACK",
            "PREPARE TRANSACTION 'a'",
        ] {
            assert_eq!(split_statements(&format!("SELECT 1;\n{statement}")), Err(ScriptFault::Transaction(2)));
        }
        assert_eq!(split_statements("\n\\connect other"), Err(ScriptFault::PsqlCommand(2)));
        for unclosed in ["'a", "\"a", r"E'a\'", "$a$ b $$", "/* /* */"] {
            assert_eq!(split_statements(&format!("SELECT\n{unclosed}")), Err(ScriptFault::Unclosed(2)), "{unclosed}");
        }
    }

    #[test]
    fn copy_is_refused_only_where_it_needs_a_client() {
        for copy in ["COPY t (a) FROM stdin;\nO'Brien\n\\.", "copy (TABLE t) to /* the client */ STDOUT (FORMAT csv)"] {
            assert_eq!(split_statements(&format!("SELECT 1;\n{copy}")), Err(ScriptFault::Copy(2)), "{copy}");
        }
        for allowed in
            ["COPY t FROM '/etc/pgherd/files/rows/stdin'", "COPY (SELECT FROM stdin) TO '/tmp/t'", "SELECT FROM stdin"]
        {
            assert_eq!(split(allowed), [(1, allowed)]);
        }
    }
}
