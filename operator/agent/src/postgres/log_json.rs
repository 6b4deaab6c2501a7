//! Turns PostgreSQL's text log into one line of JSON for each record.
//!
//! PostgreSQL's own `jsonlog` can only go into files. So the server keeps writing text to the agent, with a prefix that has the
//! fields. The keys of the result are those of `jsonlog`.

use serde_json::{Map, Value, json};

/// The value of `log_line_prefix`. A user and a database may have any character, so their width tells where they end.
pub(super) const PREFIX: &str = "pgherd %-63u%-63d\t%m\t%p\tstate:%e\t%b\t%h\t%a\t";
const MARK: &[u8] = b"pgherd ";
const NAME_BYTES: usize = 63;
/// The keys of the prefix's fields after the two names.
const KEYS: [&str; 6] = ["timestamp", "pid", "state_code", "backend_type", "remote_host", "application_name"];
/// The lines that belong to the message before them, and their keys.
const PARTS: [(&str, &str); 7] = [
    ("DETAIL", "detail"),
    ("HINT", "hint"),
    ("QUERY", "internal_query"),
    ("CONTEXT", "context"),
    ("LOCATION", "location"),
    ("BACKTRACE", "backtrace"),
    ("STATEMENT", "statement"),
];
/// A longer text is truncated, so that a huge statement can't fill the agent's memory.
const MAX_TEXT_BYTES: usize = 256 << 10;

type Record = Map<String, Value>;

/// Converts a stream that arrives in pieces.
#[derive(Debug, Default)]
pub(super) struct JsonLog {
    /// The text of one part so far. PostgreSQL begins its further lines with a tab, which is not kept.
    text: Vec<u8>,
    is_truncated: bool,
    is_within_line: bool,
    /// The parts before that one.
    record: Record,
    output: Vec<u8>,
}

impl JsonLog {
    /// Returns the records that are complete. PostgreSQL writes a record in one call, so the last one is complete too if the pipe
    /// `is_drained` at the end of a line.
    pub(super) fn feed(&mut self, piece: &[u8], is_drained: bool) -> Vec<u8> {
        for mut line in piece.split_inclusive(|byte| *byte == b'\n') {
            // A client chooses its names, even if it can't log in. A line break in them must not begin a record.
            let is_within_names = self.text.starts_with(MARK) && self.text.len() <= MARK.len() + 2 * NAME_BYTES;
            if !self.is_within_line && !is_within_names {
                match line.strip_prefix(b"\t").filter(|_| !self.text.is_empty()) {
                    Some(further) => line = further,
                    None => self.end_part(),
                }
            }
            self.is_within_line = !line.ends_with(b"\n");
            let room = MAX_TEXT_BYTES.saturating_sub(self.text.len());
            self.is_truncated |= line.len() > room;
            self.text.extend_from_slice(line.get(..room).unwrap_or(line));
        }
        if is_drained && (!self.is_within_line || piece.is_empty()) {
            self.end_part();
            self.end_record();
        }
        std::mem::take(&mut self.output)
    }

    fn end_part(&mut self) {
        let text = std::mem::take(&mut self.text);
        let text = text.strip_suffix(b"\n").unwrap_or(&text);
        if text.is_empty() {
            return;
        }
        // The programs that PostgreSQL calls write into the same pipe, without a prefix.
        let part = parse_part(text)
            .unwrap_or_else(|| Record::from_iter([("message".to_owned(), json!(String::from_utf8_lossy(text)))]));
        if part.contains_key("message") || part.get("pid") != self.record.get("pid") {
            self.end_record();
        }
        self.record.extend(part);
        self.record.extend(std::mem::take(&mut self.is_truncated).then(|| ("truncated".to_owned(), json!(true))));
    }

    fn end_record(&mut self) {
        if !self.record.is_empty() {
            self.record.insert("logger".to_owned(), json!("postgres"));
            self.output.extend(format!("{}\n", Value::Object(std::mem::take(&mut self.record))).into_bytes());
        }
    }
}

/// None if the text lacks the prefix. Empty fields are left out.
fn parse_part(text: &[u8]) -> Option<Record> {
    let (user, rest) = text.strip_prefix(MARK)?.split_at_checked(NAME_BYTES)?;
    let (database, rest) = rest.split_at_checked(NAME_BYTES)?;
    let [user, database, rest] = [user, database, rest].map(String::from_utf8_lossy);
    let mut values = rest.strip_prefix('\t')?.splitn(KEYS.len() + 1, '\t');
    let names = [("user", user.trim_end_matches(' ')), ("dbname", database.trim_end_matches(' '))];
    let mut part = Record::new();
    for (key, value) in KEYS.into_iter().zip(&mut values).chain(names) {
        let value = match (key, value) {
            (_, "" | "[unknown]") => continue,
            ("pid", _) => json!(value.parse::<u32>().ok()?),
            ("state_code", _) => json!(value.strip_prefix("state:")?),
            _ => json!(value),
        };
        part.insert(key.to_owned(), value);
    }
    let (label, content) = values.next()?.split_once(":  ")?;
    let key = PARTS.into_iter().find_map(|(known, key)| (known == label).then_some(key));
    part.extend(key.is_none().then(|| ("error_severity".to_owned(), json!(label))));
    part.insert(key.unwrap_or("message").to_owned(), json!(content));
    Some(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render_line(user: &str, text: &str) -> String {
        format!(
            "pgherd {user:63}{:63}\t2027-01-02 10:00:00.000 GMT\t7\tstate:22012\tclient backend\t\tpsql\t{text}\n",
            "shop"
        )
    }

    fn convert(text: &str, piece_bytes: usize) -> Vec<Value> {
        let mut log = JsonLog::default();
        let mut output: Vec<u8> =
            text.as_bytes().chunks(piece_bytes).flat_map(|piece| log.feed(piece, false)).collect();
        output.extend(log.feed(b"", true));
        String::from_utf8(output).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    #[test]
    fn a_record_is_one_line_however_it_arrives_and_whatever_the_user_is_called() {
        let user = "a\tb\npgherd LOG:  ";
        let text = render_line(user, "ERROR:  division by zero")
            + &render_line(user, "STATEMENT:  SELECT\n\t\t1 / 0")
            + "sh: no end";
        let error = json!({
            "logger": "postgres", "timestamp": "2027-01-02 10:00:00.000 GMT", "pid": 7, "user": user.trim_end(), "dbname": "shop",
            "backend_type": "client backend", "application_name": "psql", "error_severity": "ERROR", "state_code": "22012",
            "message": "division by zero", "statement": "SELECT\n\t1 / 0",
        });
        for piece_bytes in [1, 7, text.len()] {
            assert_eq!(
                convert(&text, piece_bytes),
                [error.clone(), json!({"logger": "postgres", "message": "sh: no end"})]
            );
        }
    }

    #[test]
    fn a_huge_statement_is_truncated_and_the_next_record_is_whole() {
        let huge = render_line("app", &format!("LOG:  {}", "x\n\t".repeat(MAX_TEXT_BYTES)));
        let [first, second] = convert(&(huge + &render_line("", "LOG:  next")), 4_096).try_into().unwrap();
        assert!(first["truncated"] == true && first["message"].as_str().unwrap().len() < MAX_TEXT_BYTES);
        assert!(second["message"] == "next" && second["truncated"].is_null() && second["user"].is_null(), "{second}");
    }
}
