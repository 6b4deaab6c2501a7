//! Watches every HTTP request to a store, of whatever kind the store is. A request is given up only when it has stopped moving, so a
//! large body may take as long as a slow connection needs. The [`Throttle`] hears of each answer.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use aws_smithy_runtime_api::client::{
    http::{HttpConnector, HttpConnectorFuture, SharedHttpConnector},
    orchestrator::HttpRequest,
    result::ConnectorError,
};
use aws_smithy_types::body::SdkBody;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use pgherd_core::watchdog::Watchdog;
use tokio::time::{Instant, timeout};

use super::{connector::Limits, throttle::Throttle};

/// A body is handed to the connection in pieces of this size, each of which shows that the one before has left.
pub(super) const PIECE_BYTES: usize = 128 << 10;
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// The same connections, watched.
pub(super) fn watch(connector: SharedHttpConnector, throttle: &Arc<Throttle>) -> SharedHttpConnector {
    SharedHttpConnector::new(Watched { connector, throttle: Arc::clone(throttle) })
}

#[derive(Debug)]
struct Watched {
    connector: SharedHttpConnector,
    throttle: Arc<Throttle>,
}

impl HttpConnector for Watched {
    fn call(&self, mut request: HttpRequest) -> HttpConnectorFuture {
        let pieces = Arc::new(AtomicUsize::new(0));
        if request.body().content_length().is_some_and(|length| length > PIECE_BYTES as u64) {
            let pieces = Arc::clone(&pieces);
            let count =
                move |body| SdkBody::from_body_1_x(Counted { body, rest: Bytes::new(), pieces: Arc::clone(&pieces) });
            *request.body_mut() = request.take_body().map(count);
        }
        let (throttle, generation) = (Arc::clone(&self.throttle), self.throttle.generation());
        let mut call = Box::pin(self.connector.call(request));
        HttpConnectorFuture::new(async move {
            let mut watchdog = Watchdog::new(Instant::now());
            while !watchdog.has_stalled(Limits::USUAL.attempt, Instant::now()) {
                if let Ok(answer) = timeout(LOOK_EVERY, &mut call).await {
                    return answer.inspect(|answer| throttle.observe(generation, answer.status().as_u16()));
                }
                watchdog.observe(Some(pieces.load(Ordering::Relaxed)), Instant::now());
            }
            let seconds = Limits::USUAL.attempt.as_secs();
            Err(ConnectorError::timeout(format!("the request has not advanced for {seconds} s").into()))
        })
    }
}

/// A body that counts the pieces which the connection has taken.
struct Counted {
    body: SdkBody,
    /// Taken from `body`, and not handed on yet.
    rest: Bytes,
    pieces: Arc<AtomicUsize>,
}

impl Body for Counted {
    type Data = Bytes;
    type Error = aws_smithy_types::body::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        if self.rest.is_empty() {
            let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(context)) else { return Poll::Ready(None) };
            match frame?.into_data() {
                Ok(data) => self.rest = data,
                Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
            }
        }
        self.pieces.fetch_add(1, Ordering::Relaxed);
        let length = self.rest.len().min(PIECE_BYTES);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && Body::is_end_stream(&self.body)
    }

    fn size_hint(&self) -> SizeHint {
        let length = Body::size_hint(&self.body).exact();
        length.map_or_else(SizeHint::new, |length| SizeHint::with_exact(length + self.rest.len() as u64))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
    use http_body_util::BodyExt;
    use tokio::time::sleep;

    use super::*;

    /// A connection that takes a minute for each piece of a body, and stops for good after this many.
    #[derive(Debug)]
    pub(in crate::store) struct SlowConnection(pub(in crate::store) usize);

    impl HttpConnector for SlowConnection {
        fn call(&self, mut request: HttpRequest) -> HttpConnectorFuture {
            let mut left = self.0;
            HttpConnectorFuture::new(async move {
                while let Some(frame) = request.body_mut().frame().await {
                    for _ in frame.unwrap().into_data().unwrap().chunks(PIECE_BYTES) {
                        sleep(if left > 0 { Duration::from_secs(60) } else { Duration::MAX }).await;
                        left -= 1;
                    }
                }
                let mut answer = HttpResponse::new(200.try_into().unwrap(), SdkBody::empty());
                answer.headers_mut().insert("etag", "\"1\"");
                Ok(answer)
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_given_up_only_when_it_has_stopped_moving() {
        let send = |pieces| {
            let connector = watch(SharedHttpConnector::new(SlowConnection(pieces)), &Arc::default());
            connector.call(HttpRequest::new(SdkBody::from(vec![0; 40 * PIECE_BYTES])))
        };
        assert!(send(40).await.is_ok());
        assert!(send(20).await.unwrap_err().is_timeout());
    }
}
