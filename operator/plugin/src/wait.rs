//! Follows an object until a change is done, with a line for each step.

use std::time::{Duration, Instant};

use console::Term;
use pgherd_crds::v1alpha1::postgres_cluster::MemberStatus;

use crate::{
    api::{Api, Resource},
    error::{Error, Result},
    progress::{Amount, Bar},
    session::Session,
    terminal,
};

/// Between two looks at an object. Unlike a watch, this needs no care when a laptop's connection drops.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// For this long, the pause is shorter. In a regional switchover, nobody can write until the plugin has passed the token on.
const AT_FIRST: (Duration, Duration) = (Duration::from_secs(10), Duration::from_millis(150));
/// How long an operator may take to answer.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Where a change stands.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// No operator has reacted.
    Unanswered,
    /// An empty text gets no line.
    Going(String),
    /// A terminal gets a bar in place of the text.
    Copying(String, Amount),
    Done(String),
}

impl Step {
    /// The step of an instance, which may be copying data.
    pub(crate) fn of_member(member: Option<&MemberStatus>, text: String) -> Self {
        match member.and_then(Amount::of_member) {
            Some(amount) => Self::Copying(text, amount),
            None => Self::Going(text),
        }
    }
}

/// Returns the object as it was at the end. An API server that does not answer is waited for.
pub(crate) async fn follow<R: Resource>(
    session: &Session,
    kind: R,
    name: &str,
    judge: impl AsyncFnMut(&R::Object) -> Result<Step>,
) -> Result<R::Object> {
    follow_in(session, &session.api, kind, name, judge).await
}

/// The same for an object in another namespace or context.
pub(crate) async fn follow_in<R: Resource>(
    session: &Session,
    api: &Api,
    kind: R,
    name: &str,
    mut judge: impl AsyncFnMut(&R::Object) -> Result<Step>,
) -> Result<R::Object> {
    let begun = Instant::now();
    let (mut answered, mut said) = (begun, String::new());
    let watching = async {
        let mut bar = Bar::default();
        loop {
            let look = async {
                let object = api.get(kind, name).await?;
                Ok((judge(&object).await?, object))
            };
            let seen = look.await;
            if !matches!(seen, Ok((Step::Copying(..), _))) {
                bar.clear();
            }
            let text = match seen {
                Ok((Step::Copying(text, amount), _)) => Some(if bar.show(amount)? { String::new() } else { text }),
                Ok((Step::Done(text), object)) => return session.say_step(&text).map(|()| object),
                Ok((Step::Unanswered, _)) if answered.elapsed() > TIMEOUT => return Err(Error::NoOperator),
                Ok((Step::Unanswered, _)) => None,
                Ok((Step::Going(text), _)) => Some(text),
                Err(error @ Error::Unreachable { .. }) => Some(error.to_string()),
                Err(error) => return Err(error),
            };
            if let Some(text) = text {
                answered = Instant::now();
                if text != said && !text.is_empty() {
                    session.say_step(&text)?;
                    said = text;
                }
            }
            let _counter = if bar.is_shown() { None } else { Counter::show(begun) };
            tokio::time::sleep(if begun.elapsed() < AT_FIRST.0 { AT_FIRST.1 } else { PAUSE }).await;
        }
    };
    limit(session, watching).await
}

/// Ends the work when `--timeout` is over.
pub(crate) async fn limit<T>(session: &Session, work: impl Future<Output = Result<T>>) -> Result<T> {
    let timeout = session.timeout.filter(|timeout| !timeout.is_zero()).unwrap_or(Duration::MAX);
    tokio::time::timeout(timeout, work).await.map_err(|_| Error::TimedOut)?
}

/// The seconds so far, on a terminal. Dropping it wipes them, also on Ctrl-C.
struct Counter;

impl Counter {
    fn show(begun: Instant) -> Option<Self> {
        // Through a pipe, the lines would reach the terminal later, and land behind the counter.
        (Term::stdout().is_term() && Term::stderr().is_term()).then(|| {
            terminal::prompt(&format!("{:6} s", begun.elapsed().as_secs()));
            Self
        })
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        terminal::prompt(&format!("\r{:12}\r", ""));
    }
}
