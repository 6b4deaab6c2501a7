//! Questions of the operator that take longer than it waits for an answer. It asks again and again; one look serves them all.

use std::{fmt::Debug, sync::Arc, time::Duration};

use tokio::{sync::Mutex, time::Instant};

/// An answer waits so long to be fetched. It is given once: the operator keeps it, and must know how old it is.
const VALID: Duration = Duration::from_secs(10);

/// The last question, and what came of it.
#[derive(Debug)]
pub struct Inquiry<Q, A>(Mutex<Option<Asked<Q, A>>>);

#[derive(Debug)]
struct Asked<Q, A> {
    question: Q,
    /// None while it is being looked for.
    answer: Option<A>,
    at: Instant,
}

impl<Q, A> Default for Inquiry<Q, A> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<Q, A> Inquiry<Q, A>
where
    Q: Clone + Debug + PartialEq + Send + 'static,
    A: Debug + Send + 'static,
{
    /// The answer; None while `look` is under way, which runs once for all who ask the same.
    pub async fn ask(self: &Arc<Self>, question: Q, look: impl Future<Output = A> + Send + 'static) -> Option<A> {
        let mut known = self.0.lock().await;
        if let Some(asked) = known.as_ref().filter(|asked| asked.question == question)
            && (asked.answer.is_none() || asked.at.elapsed() < VALID)
        {
            return known.take_if(|asked| asked.answer.is_some())?.answer;
        }
        *known = Some(Asked { question: question.clone(), answer: None, at: Instant::now() });
        let inquiry = Arc::clone(self);
        drop(tokio::spawn(async move {
            let answer = look.await;
            tracing::debug!(?question, ?answer, "looked for what the operator asks");
            let mut known = inquiry.0.lock().await;
            if let Some(asked) = known.as_mut().filter(|asked| asked.question == question) {
                (asked.answer, asked.at) = (Some(answer), Instant::now());
            }
        }));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_question_is_looked_into_once_and_anew_when_the_answer_is_old() {
        let inquiry = Arc::new(Inquiry::default());
        let look = |answer: u32| async move {
            tokio::time::sleep(Duration::from_secs(5)).await;
            answer
        };
        assert_eq!(inquiry.ask("a", look(1)).await, None);
        assert_eq!(inquiry.ask("a", look(2)).await, None);
        tokio::time::sleep(Duration::from_secs(6)).await;
        assert_eq!(inquiry.ask("a", look(3)).await, Some(1));
        assert_eq!(inquiry.ask("a", look(3)).await, None, "it was fetched");
        tokio::time::sleep(2 * VALID).await;
        assert_eq!(inquiry.ask("a", look(4)).await, None);
        assert_eq!(inquiry.ask("b", look(5)).await, None, "another question");
        tokio::time::sleep(Duration::from_secs(6)).await;
        assert_eq!(inquiry.ask("b", look(6)).await, Some(5));
    }
}
