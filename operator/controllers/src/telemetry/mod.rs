//! Logs and metrics. No secret goes into either: errors are logged as their chain of messages only.

pub mod clusters;
pub mod logs;
pub mod metrics;

use std::error::Error;

/// An error and all of its sources, joined by colons. A source that only repeats what was said is left out.
#[must_use]
pub fn error_chain(error: &(dyn Error + 'static)) -> String {
    let mut text = String::new();
    let mut next = Some(error);
    while let Some(cause) = next {
        let answer = api_answer(cause);
        let cause_text = answer.map_or_else(|| cause.to_string(), str::to_owned);
        if text.is_empty() {
            text = cause_text;
        } else if !text.ends_with(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        // Its source is the same once more.
        next = cause.source().filter(|_| answer.is_none());
    }
    text
}

/// What the API server said. The client's error has it two times, with all fields around it.
fn api_answer<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a str> {
    let boxed = error.downcast_ref::<Box<kube::Error>>().map(|error| &**error);
    match error.downcast_ref::<kube::Error>().or(boxed)? {
        kube::Error::Api(status) if !status.message.is_empty() => Some(&status.message),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("outer")]
    struct Outer(#[source] Inner);

    #[derive(Debug, thiserror::Error)]
    #[error("inner")]
    struct Inner;

    #[test]
    fn the_chain_holds_every_cause() {
        assert_eq!(error_chain(&Outer(Inner)), "outer: inner");
    }

    #[derive(Debug, thiserror::Error)]
    #[error("failed to write")]
    struct Refused(#[source] Box<kube::Error>);

    #[test]
    fn the_api_servers_answer_is_said_once() {
        let answer = || kube::Error::Api(Box::new(Status::failure("no such class", "Forbidden").with_code(403)));
        assert_eq!(error_chain(&Refused(Box::new(answer()))), "failed to write: no such class");
        assert_eq!(error_chain(&answer()), "no such class");
    }
}
