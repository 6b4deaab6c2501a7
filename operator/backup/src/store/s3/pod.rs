//! Credentials of the pod's own identity. They are asked for once for the process and renewed before they end.

use std::{
    collections::HashMap,
    env,
    sync::{Arc, LazyLock, Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use aws_credential_types::{
    Credentials,
    provider::{ProvideCredentials, error::CredentialsError, future},
};
use aws_smithy_runtime_api::client::http::HttpConnector;
use aws_smithy_types::byte_stream::ByteStream;
use tokio::time::timeout;

use super::identity::{Identity, IdentityError};
use crate::store::{
    StoreError,
    connector::{build_connector, find_proxy},
    trust::build_trust_store,
};

/// They are renewed so long before they end, or after three quarters of their time if that is later.
const EARLY: Duration = Duration::from_secs(600);
/// Before a failed renewal is tried again while the old ones hold.
const PAUSE: Duration = Duration::from_secs(30);
/// One question.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Before the second and the third question, while there are no credentials at all.
const RETRIES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

impl From<IdentityError> for StoreError {
    fn from(error: IdentityError) -> Self {
        Self::NoCredentials { reason: error.reason, passing: error.passing }
    }
}

/// What is known of each identity: by its address, role and token.
type Known = HashMap<Identity, PodCredentials>;

static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(Mutex::default);

/// The credentials of one identity.
#[derive(Clone, Debug)]
pub(super) struct PodCredentials {
    identity: Identity,
    last: Arc<tokio::sync::Mutex<Option<Last>>>,
}

#[derive(Debug)]
struct Last {
    /// Shows no secret when it is printed.
    credentials: Credentials,
    until: SystemTime,
    renew_at: SystemTime,
}

impl PodCredentials {
    /// Those of this process. Nothing is sent yet.
    pub(super) fn find() -> Result<Self, IdentityError> {
        Ok(Self::of(Identity::find(|name| env::var(name).ok())?))
    }

    fn of(identity: Identity) -> Self {
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || Self { identity: identity.clone(), last: Arc::default() };
        known.entry(identity.clone()).or_insert_with(new).clone()
    }

    /// Whoever comes while they are asked for waits for the same answer.
    async fn provide(&self, now: SystemTime) -> Result<Credentials, IdentityError> {
        let mut last = self.last.lock().await;
        let Some(held) = last.as_mut().filter(|held| now < held.until) else {
            return Ok(last.insert(self.ask_with_retries(now).await?).credentials.clone());
        };
        if now >= held.renew_at {
            match self.ask(now).await {
                Ok(renewed) => *held = renewed,
                Err(error) => {
                    tracing::warn!(%error, "the store's credentials could not be renewed; the old ones still hold");
                    held.renew_at = now + PAUSE;
                }
            }
        }
        Ok(held.credentials.clone())
    }

    async fn ask_with_retries(&self, now: SystemTime) -> Result<Last, IdentityError> {
        for pause in RETRIES {
            match self.ask(now).await {
                Err(error) if error.passing => tokio::time::sleep(pause).await,
                answered => return answered,
            }
        }
        self.ask(now).await
    }

    async fn ask(&self, now: SystemTime) -> Result<Last, IdentityError> {
        let address = self.identity.address();
        let unreachable = |why: String| IdentityError::passing(format!("{address} can't be reached: {why}"));
        let request = self.identity.build_request()?;
        // A connection once an hour is not worth keeping. It trusts the public roots: the CA of a store says nothing of AWS.
        let proxy = find_proxy(address).filter(|_| matches!(self.identity, Identity::Role { .. }));
        let connector = build_trust_store(None).and_then(|trust| build_connector(trust, proxy));
        let connector = connector.map_err(|error| IdentityError::lasting(error.to_string()))?;
        let answer = timeout(TIMEOUT, async {
            let answer = connector.call(request).await.map_err(|error| unreachable(describe(&error)))?;
            let status = answer.status().as_u16();
            let body = ByteStream::new(answer.into_body()).collect().await;
            Ok((status, body.map_err(|error| unreachable(error.to_string()))?.into_bytes()))
        });
        let (status, body) = answer.await.map_err(|_| unreachable("no answer within 5 seconds".to_owned()))??;
        let (credentials, until) = self.identity.read_answer(status, &body)?;
        let lasts = until.duration_since(now).unwrap_or_default();
        Ok(Last { credentials, until, renew_at: until - EARLY.min(lasts / 4) })
    }
}

/// The innermost cause: those around it say no more than that there was one.
fn describe(error: &(dyn std::error::Error + 'static)) -> String {
    std::iter::successors(Some(error), |error| error.source()).last().map(ToString::to_string).unwrap_or_default()
}

impl ProvideCredentials for PodCredentials {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        let provided = async { self.provide(SystemTime::now()).await.map_err(CredentialsError::provider_error) };
        future::ProvideCredentials::new(provided)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Read, Write},
        net::{TcpListener, TcpStream},
    };

    use aws_smithy_http_client::proxy::ProxyConfig;
    use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
    use jiff::Timestamp;

    use aws_smithy_http_client::tls::TrustStore;

    use super::*;

    /// Answers each request with the next of these, and keeps what came; then it is gone.
    struct Giver {
        address: String,
        asked: Arc<Mutex<Vec<String>>>,
    }

    impl Giver {
        fn start(answers: Vec<(u16, String)>) -> Self {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = format!("http://{}/v1", listener.local_addr().unwrap());
            let asked = Arc::new(Mutex::new(Vec::new()));
            let seen = Arc::clone(&asked);
            std::thread::spawn(move || {
                for (status, body) in answers {
                    let (client, _) = listener.accept().unwrap();
                    seen.lock().unwrap().push(read_request(&client));
                    let length = body.len();
                    write!(
                        &client,
                        "HTTP/1.1 {status} X\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
                    )
                    .unwrap();
                }
            });
            Self { address, asked }
        }

        fn asked(&self) -> Vec<String> {
            self.asked.lock().unwrap().clone()
        }
    }

    fn read_request(client: &TcpStream) -> String {
        let (mut reader, mut text, mut length) = (BufReader::new(client), String::new(), 0);
        loop {
            let mut line = String::new();
            reader.read_line(&mut line).unwrap();
            if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().unwrap();
            }
            text.push_str(&line);
            if line.trim().is_empty() {
                break;
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).unwrap();
        text + &String::from_utf8(body).unwrap()
    }

    fn at(time: &str) -> SystemTime {
        time.parse::<Timestamp>().unwrap().into()
    }

    fn write_token() -> (tempfile::TempDir, String) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        std::fs::write(&path, "to+ken\n").unwrap();
        let path = path.display().to_string();
        (dir, path)
    }

    #[tokio::test]
    async fn a_role_is_taken_by_the_pods_token_and_renewed_before_it_ends() {
        let issued = |id: &str, until: &str| {
            let text = format!(
                "<AssumeRoleWithWebIdentityResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><AssumeRoleWithWebIdentityResult>\
                 <AssumedRoleUser><Arn>a</Arn></AssumedRoleUser><Credentials><SessionToken>\n  session\n </SessionToken>\
                 <SecretAccessKey>secret</SecretAccessKey><Expiration>{until}</Expiration><AccessKeyId>{id}</AccessKeyId></Credentials>\
                 </AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
            );
            (200, text)
        };
        let answers = vec![
            (400, "<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>".to_owned()),
            issued("first", "2030-01-01T01:00:00Z"),
            (500, String::new()),
            issued("second", "2030-01-01T02:00:00Z"),
        ];
        let (giver, (_dir, token_file)) = (Giver::start(answers), write_token());
        let identity =
            Identity::Role { endpoint: giver.address.clone(), role: "arn:aws:iam::1:role/pg".to_owned(), token_file };
        let pod = PodCredentials::of(identity.clone());
        let first = pod.provide(at("2030-01-01T00:00:00Z")).await.unwrap();
        assert_eq!((first.access_key_id(), first.session_token()), ("first", Some("session")));
        let request = giver.asked()[1].clone();
        assert!(request.starts_with("POST /v1 "), "{request}");
        assert!(request.contains("RoleArn=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fpg&"), "{request}");
        assert!(request.ends_with("&WebIdentityToken=to%2Bken"), "{request}");
        let id = async |time: &str| {
            PodCredentials::of(identity.clone()).provide(at(time)).await.map(|given| given.access_key_id().to_owned())
        };
        assert_eq!(id("2030-01-01T00:49:00Z").await.unwrap(), "first");
        assert_eq!(giver.asked().len(), 2, "they are kept for the process");
        assert_eq!(id("2030-01-01T00:50:01Z").await.unwrap(), "first", "a renewal that fails takes nothing away");
        assert_eq!(id("2030-01-01T00:50:20Z").await.unwrap(), "first");
        assert_eq!(giver.asked().len(), 3, "it is not tried again at once");
        assert_eq!(id("2030-01-01T00:51:00Z").await.unwrap(), "second");
        let gone = id("2030-01-01T02:00:00Z").await.unwrap_err();
        assert!(gone.passing && gone.reason.contains("can't be reached"), "{gone}");
    }

    #[tokio::test]
    async fn the_agent_of_the_node_is_shown_the_token() {
        let answer = r#"{"AccessKeyId": "id", "SecretAccessKey": "secret", "Token": "session", "Expiration": "2030-01-01T06:00:00Z", "AccountId": "1"}"#;
        let (giver, (_dir, token_file)) = (Giver::start(vec![(200, answer.to_owned())]), write_token());
        let pod = PodCredentials::of(Identity::Node { uri: giver.address.clone(), token_file });
        let given = pod.provide(at("2030-01-01T00:00:00Z")).await.unwrap();
        assert_eq!(
            (given.access_key_id(), given.secret_access_key(), given.session_token()),
            ("id", "secret", Some("session"))
        );
        let request = giver.asked()[0].to_lowercase();
        assert!(request.starts_with("get /v1 ") && request.contains("authorization: to+ken\r\n"), "{request}");
        assert!(!format!("{pod:?}").contains("session"));
    }

    #[tokio::test]
    async fn a_refusal_in_plain_text_is_shown() {
        let (giver, (_dir, token_file)) = (Giver::start(vec![(400, "no association\n".to_owned())]), write_token());
        let pod = PodCredentials::of(Identity::Node { uri: giver.address, token_file });
        let error = pod.provide(at("2030-01-01T00:00:00Z")).await.unwrap_err();
        assert!(error.reason.ends_with("with 400: no association"), "{error}");
    }

    #[tokio::test]
    async fn a_proxy_is_used_and_passed_by_only_if_it_never_answered() {
        let (proxy, target) = (Giver::start(vec![(201, String::new())]), Giver::start(vec![(202, String::new())]));
        let connect =
            || build_connector(TrustStore::empty(), Some(ProxyConfig::all(proxy.address.as_str()).unwrap())).unwrap();
        let (first, request) = (connect(), || HttpRequest::get(&target.address).unwrap());
        assert_eq!(first.call(request()).await.unwrap().status().as_u16(), 201);
        assert!(first.call(request()).await.is_err(), "the proxy is gone");
        assert_eq!(connect().call(request()).await.unwrap().status().as_u16(), 202);
    }
}
