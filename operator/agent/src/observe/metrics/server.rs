//! Asks one instance's PostgreSQL the questions that every instance is asked, over a session of its own that only reads. It is the
//! superuser's, so that there are figures also while clients have taken all connections; it calls nothing but what is PostgreSQL's own.

use std::time::Duration;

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
    Figure::gauge("pg_scrape_collector_success", "0 for a group of metrics that PostgreSQL did not give");

/// Adds what the server says to `metrics` as it comes: after a timeout, what has arrived is still valid.
pub(super) async fn ask(layout: &Layout, metrics: &mut Exposition) {
    let session = match connect(layout).await {
        Ok(session) => session,
        Err(error) => {
            tracing::debug!(error = %error, "no metrics of PostgreSQL");
            let _ = metrics.add(UP, &[], 0.0);
            return;
        }
    };
    let _ = metrics.add(UP, &[], 1.0);
    let Ok(major) = observe_major(&session).await else { return };
    for question in QUESTIONS.iter().filter(|question| (question.versions.0..=question.versions.1).contains(&major)) {
        let answer = session.query(question.statement, &[]).await;
        let _ = metrics.add(SUCCESS, &[("collector", question.name)], f64::from(u8::from(answer.is_ok())));
        match answer {
            Ok(rows) => rows.iter().for_each(|row| note(question, row, metrics)),
            // The answer may still come, and would be taken for the next one's.
            Err(SqlError::Timeout) => return,
            Err(error) => tracing::warn!(error = %error, collector = question.name, "some metrics are missing"),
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
