//! Keeps the list of the primary's buffers current. The primary asks PostgreSQL, and a replica asks the primary's agent.

use std::{error::Error, io, sync::Arc, time::Duration};

use bytes::Bytes;
use http::Method;
use pgherd_core::{
    agent_api::PagesRequest,
    postgres::buffered_pages::{BufferedPages, HEADER, Listing, MAX_BYTES, MAX_EXTENTS},
};
use pgherd_protocol::client::{Connection, describe_refusal, read_answer};
use tokio::{
    fs,
    time::{Instant, timeout},
};

use super::{STALL_TIMEOUT, WarmingError, is_calm};
use crate::{
    network::tls::build_client_config,
    postgres::{buffer_function::ensure_buffer_function, sql::Session},
    state::{agent::Agent, warming::PageList},
};

/// If the primary has failed, this instance may soon need the list that it has.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// This is for a server that hangs. `prepare.sql` sets the limit that fits the size of the buffers.
const LISTING_TIMEOUT: Duration = Duration::from_mins(5);

/// Takes the list that an earlier pod has left on the volume.
pub(super) async fn load(agent: &Agent) -> Result<(), WarmingError> {
    match fs::read(agent.layout.buffered_pages()).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        bytes => *agent.warming.list.lock().await = PageList::new(bytes?.into()),
    }
    Ok(())
}

/// Answers `POST /v1/buffered-pages`.
pub(crate) async fn answer_replica(agent: &Agent, request: PagesRequest) -> Result<Bytes, WarmingError> {
    if request.is_urgent && agent.lease.led_term().is_some() && is_calm(agent) {
        refresh(agent, true).await?;
    }
    let list = agent.warming.list.lock().await;
    Ok(if list.checksum == request.known { Bytes::new() } else { list.bytes.clone() })
}

/// Gets a newer list if there is one. With `is_urgent`, a switchover waits for it.
pub(super) async fn refresh(agent: &Agent, is_urgent: bool) -> Result<(), WarmingError> {
    let work = async {
        let mut list = agent.warming.list.lock().await;
        let known = list.checksum;
        if agent.lease.led_term().is_some() {
            list_own(agent, &mut list, is_urgent).await?;
        } else if let Some(bytes) =
            fetch(agent, PagesRequest { known, is_urgent }).await.map_err(WarmingError::Fetch)?
        {
            *list = PageList::new(bytes);
        }
        if list.checksum != known && !agent.board.status().volume_nearly_full {
            // It is not synced. After a power failure, a damaged list is refused, or causes some needless reads.
            fs::write(agent.layout.buffered_pages(), &list.bytes).await?;
        }
        Ok(())
    };
    let limit = if agent.lease.led_term().is_some() { LISTING_TIMEOUT } else { STALL_TIMEOUT };
    timeout(limit, work).await.unwrap_or(Err(WarmingError::Stalled))
}

async fn list_own(agent: &Agent, list: &mut PageList, is_urgent: bool) -> Result<(), WarmingError> {
    let (listed_at, last) = list.own.unwrap_or((Instant::now(), Listing::default()));
    let is_outdated = |allocated| last.is_outdated(allocated, listed_at.elapsed(), is_urgent);
    // A new session is costly, so an idle primary opens none.
    if !is_urgent && !agent.server.sample().and_then(|sample| sample.allocated_buffers).is_some_and(is_outdated) {
        return Ok(());
    }
    let session = Session::connect_own(&agent.layout, "postgres", LISTING_TIMEOUT).await?;
    let counted = session.query("SELECT buffers_alloc FROM pg_stat_bgwriter", &[]).await?;
    let allocated = counted.first().map_or(0, |row| row.get::<_, i64>(0).unsigned_abs());
    let began = Instant::now();
    if !is_outdated(allocated) {
        return Ok(());
    }
    // The failure is counted first, because a timeout drops this function.
    list.own = Some((began, Listing { failures: last.failures.saturating_add(1), ..last }));
    ensure_buffer_function(&session).await?;
    session.execute(include_str!("prepare.sql")).await?;
    let rows = session.query(include_str!("list.sql"), &[&(MAX_EXTENTS as i64)]).await?;
    let bytes = [HEADER, rows.first().ok_or(WarmingError::Format)?.get(0)].concat();
    let pages = BufferedPages::parse(&bytes).ok_or(WarmingError::Format)?;
    let listing =
        Listing { allocated, pages: pages.count(), is_full: pages.is_full(), took: began.elapsed(), failures: 0 };
    *list = PageList { own: Some((began, listing)), ..PageList::new(bytes.into()) };
    Ok(())
}

/// None if the primary has no other list, and in a standby cluster, which has no primary.
async fn fetch(agent: &Agent, request: PagesRequest) -> Result<Option<Bytes>, Box<dyn Error + Send + Sync>> {
    let holder = agent.lease.known().and_then(|register| register.holder).filter(|it| it.pod != agent.identity.pod);
    let Some((address, pod)) = holder.and_then(|holder| Some((holder.address?, holder.pod))) else { return Ok(None) };
    let (host, port) = agent.layout.peer_agent(&agent.config().cluster, &agent.identity.namespace, &pod);
    let tls = Arc::new(build_client_config(&agent.layout.tls())?);
    let mut connection = timeout(CONNECT_TIMEOUT, Connection::open(tls, &host, (address, port))).await??;
    let answer = connection.send(Method::POST, "/v1/buffered-pages", serde_json::to_vec(&request)?.into()).await?;
    let (status, bytes) = read_answer(answer, MAX_BYTES).await?;
    if !status.is_success() {
        return Err(format!("{pod} answered {status} {}", describe_refusal(&bytes)).into());
    }
    Ok((!bytes.is_empty()).then_some(bytes))
}
