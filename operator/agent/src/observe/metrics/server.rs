//! Asks one instance's PostgreSQL the questions that every instance is asked, over a session of its own that only reads. It is the
//! superuser's, so that there are figures also while clients have taken all connections; it calls nothing but what is PostgreSQL's own.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;
use tokio_postgres::Row;

use super::{
    questions::{QUESTIONS, Question},
    text::{Exposition, Figure},
};
use crate::{
    base::layout::Layout,
    postgres::sql::{Session, SqlError},
};

/// The server ends a statement after two seconds, and one that waits for a lock or whose client is gone sooner.
const BOUNDS: &str = "SET statement_timeout = '2s'; SET lock_timeout = '200ms'; SET client_connection_check_interval = '100ms'; \
    SET default_transaction_read_only = on";
/// A server that does not even say that it gave up is frozen.
const TIMEOUT: Duration = Duration::from_millis(2_500);

const UP: Figure<'static> = Figure::gauge("pg_up", "1 when PostgreSQL takes a connection");
const SUCCESS: Figure<'static> =
    Figure::gauge("pg_scrape_collector_success", "0 for a group of metrics that PostgreSQL did not give this time");

/// An answer stands in for a missing one for this long.
const KEPT: Duration = Duration::from_secs(300);

/// The last answer to each question. A busy server can't answer all of them in time, and its series must not vanish just then.
#[derive(Default)]
pub(super) struct Answers {
    /// Empty while the server is down.
    known: BTreeMap<&'static str, Answer>,
    is_up: bool,
}

struct Answer {
    question: &'static Question,
    asked_at: Instant,
    /// With the time at which they came.
    rows: Option<(Instant, Vec<Row>)>,
}

impl Answers {
    /// Asks until the caller drops this. The question that has waited longest comes first, so that each gets its turn.
    pub(super) async fn refresh(&mut self, layout: &Layout) {
        self.is_up = false;
        let session = match connect(layout).await {
            Ok(session) => session,
            Err(SqlError::Timeout) => return,
            Err(error) => {
                tracing::debug!(error = %error, "no metrics of PostgreSQL");
                return self.known.clear();
            }
        };
        self.is_up = true;
        let Ok(major) = observe_major(&session).await else { return };
        let questions: &'static [Question] = &QUESTIONS;
        let mut due = Vec::from_iter(questions.iter().filter(|it| (it.versions.0..=it.versions.1).contains(&major)));
        // The first question tells the instance's role, which must be current.
        if let Some((_, rest)) = due.split_first_mut() {
            rest.sort_by_key(|question| self.known.get(question.name).map(|answer| answer.asked_at));
        }
        for question in due {
            let asked_at = Instant::now();
            let answer = self.known.entry(question.name).or_insert(Answer { question, asked_at, rows: None });
            answer.asked_at = asked_at;
            match session.query(question.statement, &[]).await {
                Ok(rows) => answer.rows = Some((Instant::now(), rows)),
                // The answer may still come, and would be taken for the next one's.
                Err(SqlError::Timeout) => return,
                Err(error) => tracing::warn!(error = %error, collector = question.name, "some metrics are not current"),
            }
        }
    }

    /// Adds all recent answers. One from before `started` does not count as a success.
    pub(super) fn show(&self, started: Instant, metrics: &mut Exposition) {
        let _ = metrics.add(UP, &[], f64::from(u8::from(self.is_up)));
        for Answer { question, rows, .. } in self.known.values() {
            let is_current = rows.as_ref().is_some_and(|(at, _)| *at >= started);
            let _ = metrics.add(SUCCESS, &[("collector", question.name)], f64::from(u8::from(is_current)));
            let recent = rows.iter().filter(|(at, _)| at.elapsed() < KEPT);
            recent.flat_map(|(_, rows)| rows).for_each(|row| note(question, row, metrics));
        }
    }
}

async fn connect(layout: &Layout) -> Result<Session, SqlError> {
    let session = Session::connect_own(layout, "postgres", TIMEOUT).await?;
    session.execute(BOUNDS).await?;
    Ok(session)
}

async fn observe_major(session: &Session) -> Result<u32, SqlError> {
    let rows = session.query("SELECT current_setting('server_version_num')::int4 / 10000", &[]).await?;
    Ok(rows.first().and_then(|row| u32::try_from(row.get::<_, i32>(0)).ok()).unwrap_or_default())
}

fn note(question: &Question, row: &Row, metrics: &mut Exposition) {
    let texts: Vec<String> =
        (0..question.labels.len()).map(|at| row.get::<_, Option<String>>(at).unwrap_or_default()).collect();
    let labels: Vec<(&str, &str)> = question.labels.iter().copied().zip(texts.iter().map(String::as_str)).collect();
    for (at, figure) in question.figures.iter().enumerate() {
        if let Some(value) = row.get::<_, Option<f64>>(question.labels.len() + at)
            && let Err(labels) = metrics.add(*figure, &labels, value)
        {
            tracing::debug!(metric = figure.name, labels, "there two times");
        }
    }
}
