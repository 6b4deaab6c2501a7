//! The operator's HTTP server: `/livez`, `/readyz` and `/metrics`. Plain HTTP, nothing secret.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use axum::{Router, extract::State, http::StatusCode, http::header, response::IntoResponse, routing::get};
use pgherd_agent::network::plain::serve_plain;
use prometheus_client::{encoding::text::encode, registry::Registry};
use tokio::net::TcpListener;

/// Where the kubelet and Prometheus ask.
pub const PORT: u16 = 8080;

/// True once the watches have shown what is there. A pod that does not lead is ready as well: it is ready to take over.
#[derive(Clone, Debug, Default)]
pub struct Readiness(Arc<AtomicBool>);

impl Readiness {
    /// Sets whether the operator is ready.
    pub fn set(&self, ready: bool) {
        self.0.store(ready, Ordering::Release);
    }

    fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

#[derive(Clone)]
struct Shared {
    readiness: Readiness,
    registry: Arc<Registry>,
}

/// Serves until it is dropped.
pub async fn serve(listener: TcpListener, readiness: Readiness, registry: Arc<Registry>) {
    serve_plain(listener, router(readiness, registry)).await;
}

fn router(readiness: Readiness, registry: Arc<Registry>) -> Router {
    Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(Shared { readiness, registry })
}

async fn readyz(State(shared): State<Shared>) -> impl IntoResponse {
    if shared.readiness.get() {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not everything was read from the API server yet\n")
    }
}

async fn metrics(State(shared): State<Shared>) -> impl IntoResponse {
    let mut text = String::new();
    match encode(&mut text, &shared.registry) {
        Ok(()) => {
            let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            (StatusCode::OK, [(header::CONTENT_TYPE, content_type)], text)
        }
        Err(_) => {
            (StatusCode::INTERNAL_SERVER_ERROR, [(header::CONTENT_TYPE, "text/plain")], "failed to encode\n".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

    use pgherd_agent::network::plain::bind_any;
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn the_kubelet_reaches_it_by_ipv4_and_by_ipv6() {
        let listener = bind_any(0).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, Readiness::default(), Arc::default()));
        let mut ways: Vec<IpAddr> = vec![Ipv4Addr::LOCALHOST.into()];
        // Another socket tells whether this machine has IPv6. The listener under test can't be asked that.
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.is_ok();
        ways.extend(has_ipv6.then_some(IpAddr::from(Ipv6Addr::LOCALHOST)));
        for way in ways {
            TcpStream::connect((way, address.port())).await.unwrap_or_else(|error| panic!("{way}: {error}"));
        }
    }
}
