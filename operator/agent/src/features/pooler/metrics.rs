//! Serves PgBouncer's metrics while `spec.monitoring` is set. They have the names that pgbouncer_exporter gives them.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use axum::{Router, extract::State, http::header::CONTENT_TYPE, response::IntoResponse, routing::get};
use pgherd_core::agent_api::METRICS_PORT;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{LOOK_EVERY, console::Console, listing::Listing};
use crate::{
    base::causes::describe_chain,
    observe::metrics::{
        listen,
        text::{Exposition, Figure, MEDIA_TYPE},
    },
};

const TIMEOUT: Duration = Duration::from_secs(5);
const UP: Figure<'_> = Figure::gauge("pgbouncer_up", "Whether PgBouncer answers.");
const LONGEST_WAIT: Figure<'_> =
    Figure::gauge("pgbouncer_pools_client_maxwait_seconds", "For how long the oldest waiting client has waited.");
/// The columns of `SHOW POOLS` that count connections.
const COUNTS: [(&str, Figure<'_>); 4] = [
    ("cl_active", Figure::gauge("pgbouncer_pools_client_active_connections", "Clients that are served or idle.")),
    (
        "cl_waiting",
        Figure::gauge("pgbouncer_pools_client_waiting_connections", "Clients that wait for a server connection."),
    ),
    ("sv_active", Figure::gauge("pgbouncer_pools_server_active_connections", "Server connections that a client uses.")),
    (
        "sv_idle",
        Figure::gauge("pgbouncer_pools_server_idle_connections", "Server connections that are ready for a client."),
    ),
];

/// Serves for as long as the `listing` is kept. `folder` has PgBouncer's socket.
pub(super) async fn serve(folder: PathBuf, mut listing: watch::Receiver<Listing>) {
    let router = Router::new().route("/metrics", get(show)).with_state(folder);
    while await_setting(&mut listing, true).await {
        tokio::select! {
            () = listen(&router, METRICS_PORT) => sleep(LOOK_EVERY).await,
            _ = await_setting(&mut listing, false) => {}
        }
    }
}

/// False if the listing can't change any more.
async fn await_setting(listing: &mut watch::Receiver<Listing>, is_on: bool) -> bool {
    listing.wait_for(|listing| listing.config.serves_metrics == is_on).await.is_ok()
}

async fn show(State(folder): State<PathBuf>) -> impl IntoResponse {
    let scraped = scrape(&folder).await.inspect_err(|error| tracing::warn!(error, "failed to read PgBouncer's pools"));
    let up = f64::from(scraped.is_ok());
    let mut metrics = scraped.unwrap_or_default();
    metrics.add(UP, &[], up).map(|()| ([(CONTENT_TYPE, MEDIA_TYPE)], metrics.render()))
}

async fn scrape(folder: &Path) -> Result<Exposition, String> {
    let list = async { Console::open(folder).await?.show("POOLS").await };
    let pools = timeout(TIMEOUT, list).await.map_err(|error| error.to_string())?;
    let mut metrics = Exposition::default();
    for pool in pools.map_err(|error| describe_chain(&error))? {
        let text =
            |column: &str| pool.try_get(column).ok().flatten().ok_or_else(|| format!("SHOW POOLS lacks {column}"));
        let number = |column: &str| text(column)?.parse::<f64>().map_err(|error| format!("{column}: {error}"));
        let labels = [("database", text("database")?), ("user", text("user")?)];
        for (column, figure) in COUNTS {
            metrics.add(figure, &labels, number(column)?)?;
        }
        metrics.add(LONGEST_WAIT, &labels, number("maxwait")? + number("maxwait_us")? / 1e6)?;
    }
    Ok(metrics)
}
