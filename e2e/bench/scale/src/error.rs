//! Why a run ends early, and the bounded wait whose end is one of the reasons.

use std::time::Duration;

use tokio::time::{sleep, timeout};

/// Long, since the machine may be full: a slow reaction is a figure, not a failure.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("failed to {0}")]
    Failed(String, #[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("after {TIMEOUT:?} still waiting for {0}")]
    Late(String),
    #[error("{0} is missing")]
    Missing(String),
}

/// Says at what an error came about.
pub(crate) trait Doing<T> {
    fn doing(self, what: &str) -> Result<T>;
}

impl<T, E: std::error::Error + Send + Sync + 'static> Doing<T> for std::result::Result<T, E> {
    fn doing(self, what: &str) -> Result<T> {
        self.map_err(|source| Error::Failed(what.to_owned(), Box::new(source)))
    }
}

/// Looks ten times a second until there is something, for at most [`TIMEOUT`].
pub(crate) async fn until<T>(what: &str, mut look: impl AsyncFnMut() -> Result<Option<T>>) -> Result<T> {
    let looks = async {
        loop {
            if let Some(found) = look().await? {
                return Ok(found);
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(TIMEOUT, looks).await.map_err(|_| Error::Late(what.to_owned()))?
}
