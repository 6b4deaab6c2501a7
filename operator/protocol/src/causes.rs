//! An error with its causes, in words for a status or a log.

use std::error::Error;

/// An error and all of its sources, joined by colons. A source that only repeats what was said is left out.
#[must_use]
pub fn describe_chain(error: &(dyn Error + 'static)) -> String {
    let (mut text, mut next) = (String::new(), Some(error));
    while let Some(cause) = next {
        let answer = api_answer(cause);
        let said = answer.map_or_else(|| cause.to_string(), str::to_owned);
        if !text.contains(&said) {
            text = if text.is_empty() { said } else { format!("{text}: {said}") };
        }
        // The source of an answer is the same once more.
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
        assert_eq!(describe_chain(&Outer(Inner)), "outer: inner");
    }

    #[derive(Debug, thiserror::Error)]
    #[error("failed to write")]
    struct Refused(#[source] Box<kube::Error>);

    #[test]
    fn the_api_servers_answer_is_said_once() {
        let answer = || kube::Error::Api(Box::new(Status::failure("no such class", "Forbidden").with_code(403)));
        assert_eq!(describe_chain(&Refused(Box::new(answer()))), "failed to write: no such class");
        assert_eq!(describe_chain(&answer()), "no such class");
    }
}
