//! Why the transport could not deliver a request, and how that becomes a [`StoreError`].

use std::{error::Error, sync::Arc};

use http::response::Parts;

use super::{CloudStore, xml::parse_error};
use crate::store::{
    StoreError,
    classify::{classify_answer, classify_silence, find_cause, may_pass, render_innermost},
    secret_files::CredentialsFileError,
};

/// Azure's firewall refuses with the same code as some wrong credentials get.
const FIREWALL: &str = "; if the credentials are right, add this network to the storage account's network rules";

/// It travels through `object_store` as the cause of the crate's own error, and holds no URL.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("it answered {status} {}: {}", code.as_deref().unwrap_or_default(), message.as_deref().unwrap_or("no message"))]
    Answer { status: u16, code: Option<String>, message: Option<String> },
    #[error("it can't be reached: {}", render_innermost(.0))]
    Silence(Arc<dyn Error + Send + Sync>),
    #[error(transparent)]
    File(Arc<CredentialsFileError>),
    #[error("{reason}")]
    NoToken { reason: String, passing: bool },
}

impl From<CredentialsFileError> for Failure {
    fn from(error: CredentialsFileError) -> Self {
        Self::File(Arc::new(error))
    }
}

impl Failure {
    pub(super) fn silence(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Silence(Arc::from(error.into()))
    }

    /// Of an answer that is no success. The stores explain in XML, and Microsoft's token server in JSON.
    pub(super) fn of_answer(head: &Parts, body: &[u8]) -> Self {
        let (code, message) = match serde_json::from_slice::<serde_json::Value>(body) {
            Ok(json) => {
                (json["error"].as_str().map(str::to_owned), json["error_description"].as_str().map(str::to_owned))
            }
            Err(_) => parse_error(body),
        };
        let in_head = head.headers.get("x-ms-error-code").and_then(|code| code.to_str().ok()).map(str::to_owned);
        // Later lines have the request's id and time, with which each failure would look like a new one in the status.
        let message = message.and_then(|text| Some(text.lines().next()?.split(" Trace ID:").next()?.to_owned()));
        Self::Answer { status: head.status.as_u16(), code: code.or(in_head), message }
    }

    /// Of a request for a token. `advice` is added to a refusal.
    pub(super) fn of_token(server: &str, advice: &str, error: &object_store::Error) -> Self {
        let (why, passing) = match find_cause::<Self>(error) {
            Some(failure) => (failure.to_string(), failure.may_pass()),
            None => (render_innermost(error), false),
        };
        Self::NoToken { reason: format!("{server} gives no token: {why}; {advice}"), passing }
    }

    /// The same request may be answered otherwise a moment later.
    pub(super) fn may_pass(&self) -> bool {
        match self {
            Self::Answer { status, code, .. } => may_pass(*status, code.as_deref().unwrap_or_default()),
            Self::Silence(_) => true,
            Self::File(_) => false,
            Self::NoToken { passing, .. } => *passing,
        }
    }
}

/// The HTTP status of the store's answer, if it refused.
pub(super) fn find_status(error: &object_store::Error) -> Option<u16> {
    match find_cause::<Failure>(error)? {
        Failure::Answer { status, .. } => Some(*status),
        _ => None,
    }
}

impl CloudStore {
    pub(super) fn classify(&self, verb: &'static str, key: &str, error: object_store::Error) -> StoreError {
        match find_cause::<Failure>(&error) {
            Some(failure) => self.explain(verb, key, failure),
            None => {
                let problem = format!("the answer to {verb} is unusable: {}", render_innermost(&error));
                StoreError::Damaged { key: key.to_owned(), problem }
            }
        }
    }

    pub(super) fn explain(&self, verb: &'static str, key: &str, failure: &Failure) -> StoreError {
        let request = self.bucket.request(verb, key);
        let mut error = match failure.clone() {
            Failure::Answer { status, code, message } => {
                classify_answer(request, status, code.as_deref(), message.as_deref())
            }
            Failure::Silence(cause) => classify_silence(request, None, cause),
            Failure::File(file) => file.to_store_error(),
            Failure::NoToken { reason, passing } => StoreError::NoCredentials { reason, passing },
        };
        if let StoreError::WrongCredentials { detail, code, .. } = &mut error {
            let otherwise = if code == "AuthorizationFailure" { FIREWALL } else { "" };
            let said = detail.take().map(|message| format!("{message}; ")).unwrap_or_default();
            *detail = Some(format!("{said}{}{otherwise}", self.signer.advise()));
        }
        error
    }
}
