//! Serves PgBouncer's metrics while `spec.monitoring` is set. They have the names that pgbouncer_exporter gives them.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use axum::{Router, extract::State, http::header::CONTENT_TYPE, response::IntoResponse, routing::get};
use pgherd_core::agent_api::{METRICS_PORT, paths};
use tokio::time::{sleep, timeout};

use super::{LOOK_EVERY, console::list_pools, settings::read_config};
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

/// Never ends. `folder` has PgBouncer's socket.
pub(super) async fn serve(folder: PathBuf) {
    let router = Router::new().route("/metrics", get(show)).with_state(folder);
    loop {
        await_setting(true).await;
        tokio::select! {
            () = listen(&router, METRICS_PORT) => sleep(LOOK_EVERY).await,
            () = await_setting(false) => {}
        }
    }
}

/// The pooler's main loop reports a file that can't be read.
async fn await_setting(is_on: bool) {
    while !read_config(Path::new(paths::POOLER_CONFIG)).is_ok_and(|config| config.serves_metrics == is_on) {
        sleep(LOOK_EVERY).await;
    }
}

async fn show(State(folder): State<PathBuf>) -> impl IntoResponse {
    let scraped = scrape(&folder).await.inspect_err(|error| tracing::warn!(error, "failed to read PgBouncer's pools"));
    let up = f64::from(scraped.is_ok());
    let mut metrics = scraped.unwrap_or_default();
    metrics.add(UP, &[], up).map(|()| ([(CONTENT_TYPE, MEDIA_TYPE)], metrics.render()))
}

async fn scrape(folder: &Path) -> Result<Exposition, String> {
    let pools = timeout(TIMEOUT, list_pools(folder)).await.map_err(|error| error.to_string())?;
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
