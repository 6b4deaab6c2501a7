//! The Job's side: asks the agent beside the data directory for a backup and hears how it goes. The backup lasts as long as the
//! connection, so that one whose Job is gone is gone as well.

use std::{error::Error, io, time::Duration};

use bytes::{Bytes, BytesMut};
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use pgherd_backup::{create::BackupProgress, replication::tls::TlsError};
use pgherd_controllers::{
    job_api::backup::{
        config::{BackupJobConfig, LocalConfig, SourceConfig},
        outcome::{BackupFailure, BackupOutcome},
    },
    telemetry::error_chain,
};
use pgherd_core::backup::local::{LOCAL_BACKUP_PATH, LocalBackupRequest};
use pgherd_crds::Reason;
use pgherd_protocol::client::{Connection, describe_refusal, read_answer};
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;

use super::Line;
use crate::commands::{
    backup::{CONNECT_TIMEOUT, build_tls, failure::describe_failure},
    first_connection::await_connection,
};

/// The agent has only to start a process.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Something is said every other second.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// Nothing that is said is longer.
const MAX_LINE: usize = 1 << 20;

/// Why the agent's backup came to no end.
#[derive(Debug, thiserror::Error)]
enum AskError {
    #[error("the certificates for the agent cannot be used")]
    Tls(#[from] TlsError),
    #[error("connecting to the agent at {0}")]
    Connect(String, #[source] io::Error),
    #[error("talking to the agent")]
    Http(#[source] Box<dyn Error + Send + Sync>),
    #[error("the request for the agent")]
    Render(#[source] serde_json::Error),
    #[error("the agent does not answer")]
    NoAnswer,
    #[error("the agent refused ({0}): {1}")]
    Refused(StatusCode, String),
    #[error("the agent has said nothing for a minute")]
    Silent,
    #[error("the agent's answer is not understood; it may run another version of pgherd")]
    Garbled(#[source] serde_json::Error),
    #[error("the agent's answer has a line that is too long")]
    TooLong,
    #[error("the backup was cut off: its process or the instance ended")]
    BrokeOff,
}

impl AskError {
    /// Another attempt streams, whatever this was.
    fn describe(&self) -> BackupFailure {
        let reason = match self {
            Self::Silent | Self::Garbled(_) | Self::TooLong | Self::BrokeOff => Reason::LocalBackupLost,
            _ => Reason::LocalBackupNotBegun,
        };
        BackupFailure { reason: reason.to_string(), error: error_chain(self), retry: true }
    }
}

/// Has the agent make the backup; returns its outcome, or why there is none.
pub(in crate::commands::backup) async fn back_up_by_agent(
    config: &BackupJobConfig,
    local: LocalConfig,
    progress: watch::Sender<BackupProgress>,
    cancel: &CancellationToken,
) -> BackupOutcome {
    tokio::select! {
        biased;
        () = cancel.cancelled() => BackupOutcome::Failed(describe_failure(&pgherd_backup::create::BackupError::Cancelled)),
        outcome = converse(config, local, &progress) => match outcome {
            Ok(outcome) => outcome,
            Err(error) => BackupOutcome::Failed(error.describe()),
        },
    }
}

async fn converse(
    config: &BackupJobConfig,
    local: LocalConfig,
    progress: &watch::Sender<BackupProgress>,
) -> Result<BackupOutcome, AskError> {
    let request = LocalBackupRequest {
        backup_uid: config.backup_uid.clone(),
        attempt: config.attempt,
        location: config.location.clone(),
        min_level: config.compression.and_then(|levels| levels.min_level),
        max_level: config.compression.and_then(|levels| levels.max_level),
        max_rate: config.max_rate,
        made_by: config.made_by.clone(),
        keeps_all_wal: config.keeps_all_wal,
    };
    let request = Bytes::from(serde_json::to_vec(&request).map_err(AskError::Render)?);
    // The backup ends with its connection.
    let (body, _connection) = ask(&config.source, local.agent_port, request).await?;
    hear(body, progress).await
}

/// Sends the request; the connection comes with the answer.
async fn ask(source: &SourceConfig, port: u16, request: Bytes) -> Result<(Incoming, Connection), AskError> {
    let tls = build_tls(source).client_config()?;
    let open = || Connection::open(tls.clone(), &source.host, (source.host.as_str(), port));
    let mut connection = await_connection(CONNECT_TIMEOUT, open)
        .await
        .map_err(|error| AskError::Connect(format!("{}:{port}", source.host), error))?;
    let answer = timeout(BEGIN_TIMEOUT, connection.send(Method::POST, LOCAL_BACKUP_PATH, request));
    let answer = answer.await.map_err(|_| AskError::NoAnswer)?.map_err(|error| AskError::Http(error.into()))?;
    if answer.status().is_success() {
        return Ok((answer.into_body(), connection));
    }
    let answer = timeout(BEGIN_TIMEOUT, read_answer(answer, MAX_LINE)).await.map_err(|_| AskError::NoAnswer)?;
    let (status, answer) = answer.map_err(|error| AskError::Http(error.into()))?;
    let said = match describe_refusal(&answer) {
        said if said.is_empty() && status == StatusCode::NOT_FOUND => {
            "its version of pgherd does not support this backup method".to_owned()
        }
        said => said,
    };
    Err(AskError::Refused(status, said))
}

/// Passes on how far the backup is, until it says how it ended.
async fn hear(mut body: Incoming, progress: &watch::Sender<BackupProgress>) -> Result<BackupOutcome, AskError> {
    let mut lines = Lines::default();
    loop {
        let frame = timeout(SILENCE_TIMEOUT, body.frame()).await.map_err(|_| AskError::Silent)?;
        let frame = frame.ok_or(AskError::BrokeOff)?.map_err(|_| AskError::BrokeOff)?;
        let Ok(data) = frame.into_data() else { continue };
        for line in lines.add(&data)? {
            match line {
                Line::Progress(line) => progress.send_modify(|progress| line.apply(progress)),
                Line::Outcome(outcome) => return Ok(outcome),
            }
        }
    }
}

/// Lines from pieces that end anywhere.
#[derive(Default)]
struct Lines {
    rest: BytesMut,
}

impl Lines {
    fn add(&mut self, piece: &[u8]) -> Result<Vec<Line>, AskError> {
        self.rest.extend_from_slice(piece);
        let mut lines = Vec::new();
        while let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
            let line = self.rest.split_to(end + 1);
            lines.push(serde_json::from_slice(&line).map_err(AskError::Garbled)?);
        }
        if self.rest.len() > MAX_LINE { Err(AskError::TooLong) } else { Ok(lines) }
    }
}

#[cfg(test)]
mod tests {
    use pgherd_test_kit::agent::Pki;
    use serde_json::{from_value, json};

    use super::*;
    use crate::commands::backup::local::ProgressLine;

    fn complete() -> BackupOutcome {
        let outcome = json!({"outcome": "completed", "id": "b", "destination": "s3://b/", "systemId": "7", "serverVersion": 170_006,
            "timeline": 1, "startLsn": "0/3000060", "stopLsn": "0/3000120", "startedAt": "", "completedAt": "", "bytes": 9,
            "storedBytes": 3, "chainLength": 1, "tookMs": 2, "streamMs": 1});
        from_value(outcome).unwrap()
    }

    #[test]
    fn lines_come_in_pieces_and_what_never_ends_is_refused() {
        let progress = Line::Progress(ProgressLine { bytes_done: 7, ..ProgressLine::default() });
        let outcome = Line::Outcome(complete());
        let said: Vec<u8> = [&progress, &outcome]
            .iter()
            .flat_map(|line| [serde_json::to_vec(line).unwrap(), vec![b'\n']].concat())
            .collect();
        for size in [1, 3, said.len()] {
            let mut lines = Lines::default();
            let heard: Vec<Line> = said.chunks(size).flat_map(|piece| lines.add(piece).unwrap()).collect();
            assert_eq!(heard, [progress.clone(), outcome.clone()]);
        }
        let mut lines = Lines::default();
        assert!(matches!(lines.add(&vec![b' '; MAX_LINE + 1]), Err(AskError::TooLong)));
        assert!(matches!(Lines::default().add(b"no\n"), Err(AskError::Garbled(_))));
    }

    /// What a Job makes of an agent that answers so; and the bytes of the last progress.
    async fn ask_one_that_answers(status: u16, answer: Vec<&Line>, more: &str) -> (BackupOutcome, u64) {
        let (pki, dir) = (Pki::default(), tempfile::tempdir().unwrap());
        let (certificate_pem, key_pem) = pki.issue("pgherd");
        for (name, pem) in
            [("server-ca.crt", pki.ca.clone()), ("replication.crt", certificate_pem), ("replication.key", key_pem)]
        {
            std::fs::write(dir.path().join(name), pem).unwrap();
        }
        let lines = answer.iter().map(|line| serde_json::to_string(line).unwrap() + "\n");
        let answer = lines.collect::<String>() + more;
        let port = pki
            .serve_on("localhost", (std::net::Ipv4Addr::LOCALHOST, 0), move |path| {
                assert_eq!(path, LOCAL_BACKUP_PATH);
                (status, answer.clone())
            })
            .await;
        let store = json!({"endpoint": "https://minio", "bucket": "b", "pathStyle": true, "credentialsDir": "/c"});
        let config = BackupJobConfig {
            namespace: "prod".into(),
            backup: "b".into(),
            backup_uid: "u".into(),
            attempt: 1,
            source: SourceConfig {
                pod: "shop-1".into(),
                host: "localhost".into(),
                port: 5432,
                user: "pgherd".into(),
                tls_dir: dir.path().display().to_string(),
            },
            primary_host: None,
            location: from_value(json!({"store": store, "cluster": "shop", "systemId": "7"})).unwrap(),
            compression: None,
            max_rate: None,
            parallelism: None,
            incremental: None,
            by_hand_reason: None,
            local: None,
            made_by: Default::default(),
            keeps_all_wal: false,
        };
        let (sender, receiver) = watch::channel(BackupProgress::default());
        let local = LocalConfig { agent_port: port };
        let outcome = back_up_by_agent(&config, local, sender, &CancellationToken::new()).await;
        let done = receiver.borrow().bytes_done;
        (outcome, done)
    }

    #[tokio::test]
    async fn an_outcome_comes_from_the_agent_and_all_else_is_a_failure_that_says_why() {
        let progress = Line::Progress(ProgressLine { bytes_done: 7, ..ProgressLine::default() });
        let completed = complete();
        let outcome = Line::Outcome(completed.clone());
        assert_eq!(ask_one_that_answers(200, vec![&progress, &outcome], "").await, (completed, 7));
        for (status, more, reason, said) in [
            (200, "", "LocalBackupLost", "cut off"),
            (200, "{\"outcome\"", "LocalBackupLost", "cut off"),
            (200, "words\n", "LocalBackupLost", "is not understood"),
            (409, r#"{"error":"not now: it is being rebuilt"}"#, "LocalBackupNotBegun", "being rebuilt"),
            (404, "", "LocalBackupNotBegun", "does not support this backup method"),
        ] {
            let answer = if status == 200 { vec![&progress] } else { vec![] };
            let (outcome, _) = ask_one_that_answers(status, answer, more).await;
            let BackupOutcome::Failed(failure) = outcome else { panic!("{outcome:?}") };
            assert_eq!((failure.reason.as_str(), failure.retry), (reason, true), "{}", failure.error);
            assert!(failure.error.contains(said), "{}", failure.error);
        }
    }

    #[test]
    fn whatever_went_wrong_another_attempt_follows() {
        let refused = AskError::Refused(StatusCode::CONFLICT, "not now".to_owned()).describe();
        assert_eq!((refused.reason.as_str(), refused.retry), ("LocalBackupNotBegun", true));
        let lost = AskError::BrokeOff.describe();
        assert_eq!((lost.reason.as_str(), lost.retry), ("LocalBackupLost", true));
    }
}
