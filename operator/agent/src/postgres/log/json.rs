//! Turns PostgreSQL's text log into one line of JSON for each record.
//!
//! PostgreSQL's own `jsonlog` can only go into files. So the server keeps writing text to the agent, with a prefix that has the
//! fields. The keys of the result are those of `jsonlog`.

use std::borrow::Cow;

use serde::Serialize;

use super::record::{Label, Part, Record};

type Text<'a> = Option<Cow<'a, str>>;

/// The keys are in alphabetical order, and empty ones are left out.
#[derive(Default, Serialize)]
struct Line<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    application_name: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backend_type: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backtrace: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dbname: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_severity: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    internal_query: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    location: Text<'a>,
    logger: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pid: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    remote_host: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    state_code: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    statement: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    truncated: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Text<'a>,
}

/// Appends the line of this record.
pub(super) fn render_json(record: &Record, output: &mut Vec<u8>) -> serde_json::Result<()> {
    let mut line = Line { logger: "postgres", truncated: record.is_truncated.then_some(true), ..Line::default() };
    match record.first.fields() {
        Some(fields) => {
            let text = |value| Some(String::from_utf8_lossy(value)).filter(|it| !it.is_empty() && it != "[unknown]");
            (line.user, line.dbname, line.timestamp) = (text(fields.user), text(fields.database), text(fields.time));
            (line.state_code, line.backend_type) = (text(fields.state), text(fields.backend_type));
            (line.remote_host, line.application_name) = (text(fields.host), text(fields.application));
            line.pid = text(fields.pid).and_then(|pid| pid.parse().ok());
            [&record.first].into_iter().chain(&record.further).for_each(|part| line.add(part));
        }
        // The programs that PostgreSQL calls write into the same pipe, and PostgreSQL has another prefix until it has read its settings.
        None => {
            let parts = [&record.first].into_iter().chain(&record.further);
            line.message =
                Some(Vec::from_iter(parts.map(|part| String::from_utf8_lossy(part.whole()))).join("\n").into());
        }
    }
    serde_json::to_writer(&mut *output, &line)?;
    output.push(b'\n');
    Ok(())
}

impl<'a> Line<'a> {
    fn add(&mut self, part: &'a Part) {
        let key = match part.label() {
            Some(Label::Detail) => &mut self.detail,
            Some(Label::Hint) => &mut self.hint,
            Some(Label::Query) => &mut self.internal_query,
            Some(Label::Context) => &mut self.context,
            Some(Label::Location) => &mut self.location,
            Some(Label::Backtrace) => &mut self.backtrace,
            Some(Label::Statement) => &mut self.statement,
            severity => {
                self.error_severity = severity.map(Label::as_str);
                &mut self.message
            }
        };
        *key = Some(String::from_utf8_lossy(part.content()));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{
        super::parser::{MAX_TEXT_BYTES, Parser},
        *,
    };

    fn render_line(user: &str, text: &str) -> String {
        format!(
            "pgherd {user:63}{:63}\t2027-01-02 10:00:00.000 GMT\t7\tstate:22012\tclient backend\t\tpsql\t{text}\n",
            "shop"
        )
    }

    fn convert(text: &str, piece_bytes: usize) -> Vec<Value> {
        let (mut parser, mut output) = (Parser::default(), Vec::new());
        let mut records =
            Vec::from_iter(text.as_bytes().chunks(piece_bytes).flat_map(|piece| parser.feed(piece, false)));
        records.extend(parser.feed(b"", true));
        records.iter().for_each(|record| render_json(record, &mut output).unwrap());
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
