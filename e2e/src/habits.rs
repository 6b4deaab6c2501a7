//! What each ordinary client does. They have the settings that `docs/connect.md` advises, and no timeouts for their statements.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::{SinkExt, TryStreamExt, future::try_join_all};
use pgherd_e2e::{
    Result,
    ordinary::{ClientState, Habit, Report},
};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::sleep,
};
use tokio_postgres::{AsyncMessage, Client};

use crate::session::Connector;

/// The manual's advice for all clients.
const KEEPALIVES: &str = "connect_timeout=5 keepalives_idle=5 keepalives_interval=2 keepalives_count=3";
/// Its further advice for clients that send only small statements.
const SMALL_STATEMENTS: &str = "tcp_user_timeout=10000";
/// A transfer has so many rows of a kilobyte, which is more than the buffers of two connections hold.
const ROWS: u64 = 30_000;
const IDLE_CONNECTIONS: usize = 2;
const STEADY_PAUSE: Duration = Duration::from_millis(50);

/// A connection. It is closed when this is dropped.
pub(crate) struct Session {
    pub(crate) client: Client,
    /// A notification, or the error with which the connection has ended.
    events: mpsc::UnboundedReceiver<Result<()>>,
    _task: JoinSet<()>,
}

impl Session {
    pub(crate) async fn open(connector: &Connector, settings: &str) -> Result<Self> {
        let (config, tls) = connector.with_settings(settings)?;
        let (client, mut connection) = config.connect(tls).await?;
        let ((sender, events), mut task) = (mpsc::unbounded_channel(), JoinSet::new());
        task.spawn(async move {
            let end = loop {
                match poll_fn(|context| connection.poll_message(context)).await {
                    Some(Ok(AsyncMessage::Notification(_))) => drop(sender.send(Ok(()))),
                    Some(Ok(_)) => {}
                    Some(Err(error)) => break error.into(),
                    None => break "the connection has ended".into(),
                }
            };
            drop(sender.send(Err(end)));
        });
        Ok(Self { client, events, _task: task })
    }

    async fn await_event(&mut self) -> Result<()> {
        self.events.recv().await.ok_or("the connection has ended")?
    }

    /// Does nothing until the run is to finish, but notices the end of the connection.
    async fn stay_idle(&mut self, mut finish: watch::Receiver<bool>) -> Result<()> {
        tokio::select! {
            event = self.await_event() => event.and(Err("an unexpected notification".into())),
            finished = finish.wait_for(|is_finished| *is_finished) => Ok(finished.map(drop)?),
        }
    }
}

/// One client of a run.
pub(crate) struct Member {
    pub(crate) connector: Arc<Connector>,
    pub(crate) host: String,
    pub(crate) run: u32,
    pub(crate) finish: watch::Receiver<bool>,
    pub(crate) report: Arc<Mutex<Report>>,
}

impl Member {
    pub(crate) async fn live(self, habit: Habit) {
        let state = match self.follow(habit).await {
            Ok(()) => ClientState::Done,
            Err(error) => {
                ClientState::Failed(format!("{error}: {}", error.source().map(ToString::to_string).unwrap_or_default()))
            }
        };
        self.note(|report| report.state = state);
    }

    fn note(&self, change: impl FnOnce(&mut Report)) {
        change(&mut self.report.lock().unwrap_or_else(PoisonError::into_inner));
    }

    fn note_running(&self) {
        self.note(|report| report.state = ClientState::Running);
    }

    async fn open(&self, more: &str) -> Result<Session> {
        let session = Session::open(&self.connector, &format!("host={} {KEEPALIVES} {more}", self.host)).await?;
        session.client.batch_execute("SELECT 1").await?;
        Ok(session)
    }

    async fn follow(&self, habit: Habit) -> Result<()> {
        if habit == Habit::IdlePool {
            return self.keep_idle_pool().await;
        }
        let mut session = self.open(if habit == Habit::Steady { SMALL_STATEMENTS } else { "" }).await?;
        let (client, run) = (&session.client, self.run);
        match habit {
            Habit::LongQuery => {
                self.note_running();
                Ok(client.batch_execute(&format!("SELECT await_finish({run})")).await?)
            }
            Habit::OpenTransaction => {
                client.batch_execute(&format!("BEGIN; SELECT pg_advisory_xact_lock({run}, pg_backend_pid())")).await?;
                self.note_running();
                session.stay_idle(self.finish.clone()).await?;
                Ok(session.client.batch_execute("COMMIT").await?)
            }
            Habit::SlowDownload => self.download(client).await,
            Habit::SlowUpload => self.upload(client).await,
            Habit::Listener => {
                client.batch_execute(&format!("LISTEN finished_{run}")).await?;
                self.note_running();
                session.await_event().await
            }
            Habit::Steady | Habit::IdlePool => {
                self.note_running();
                while !*self.finish.borrow() {
                    client.batch_execute("SELECT 1").await?;
                    self.note(|report| report.transactions += 1);
                    sleep(STEADY_PAUSE).await;
                }
                Ok(())
            }
        }
    }

    async fn keep_idle_pool(&self) -> Result<()> {
        let mut sessions = try_join_all((0..IDLE_CONNECTIONS).map(|_| self.open(""))).await?;
        self.note_running();
        try_join_all(sessions.iter_mut().map(|session| session.stay_idle(self.finish.clone()))).await?;
        try_join_all(sessions.iter().map(|session| session.client.batch_execute("SELECT 1"))).await?;
        Ok(())
    }

    async fn download(&self, client: &Client) -> Result<()> {
        client.batch_execute("BEGIN").await?;
        let copy =
            format!("COPY (SELECT repeat('x', 999) FROM (SELECT generate_series(1, {ROWS})) AS numbers) TO STDOUT");
        let mut rows = pin!(client.copy_out(&copy).await?);
        let mut bytes = rows.try_next().await?.ok_or("no row came")?.len() as u64;
        self.note_running();
        self.finish.clone().wait_for(|is_finished| *is_finished).await?;
        while let Some(row) = rows.try_next().await? {
            bytes += row.len() as u64;
        }
        if bytes != ROWS * 1_000 {
            return Err(format!("only {bytes} bytes came").into());
        }
        Ok(client.batch_execute("COMMIT").await?)
    }

    /// The table's trigger holds the first row until the run finishes.
    async fn upload(&self, client: &Client) -> Result<()> {
        client.batch_execute("BEGIN").await?;
        let mut rows = pin!(client.copy_in("COPY sink FROM STDIN").await?);
        self.note_running();
        let row = Bytes::from(format!("{}\t{}\n", self.run, "x".repeat(999)));
        for _ in 0..ROWS {
            rows.feed(row.clone()).await?;
        }
        rows.finish().await?;
        Ok(client.batch_execute("COMMIT").await?)
    }
}
