//! From answers and failed connections to [`StoreError`]: which of credentials, bucket, network or TLS it was.

use std::{error::Error, io};

use super::error::{FROZEN, FULL, OTHER_CAP, STORAGE_CAP, StoreError};

/// A store that speaks TLS closes a plain connection, or answers 400 without a code.
const USE_TLS: &str = "if the store speaks TLS, write https:// in endpoint";

/// What a request was about, for the error.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub(super) endpoint: &'a str,
    pub(super) bucket: &'a str,
    /// Where the credentials come from, if that is known.
    pub(super) credentials_origin: Option<&'a str>,
    /// Like `PUT`.
    pub(super) verb: &'static str,
    /// The key or prefix.
    pub(super) key: &'a str,
}

impl Request<'_> {
    fn is_plain(&self) -> bool {
        self.endpoint.starts_with("http://")
    }

    fn refuse_credentials(&self, code: String, message: Option<String>) -> StoreError {
        StoreError::WrongCredentials {
            what: self.what(),
            origin: self.credentials_origin.map(str::to_owned),
            code,
            detail: message,
        }
    }

    pub(super) fn what(&self) -> String {
        format!("{} {}/{}", self.verb, self.bucket, self.key)
    }
}

/// Tells why a request got no usable answer. `status` is that of an answer that could not be read.
pub(super) fn classify_silence(
    request: Request<'_>,
    status: Option<u16>,
    error: impl Error + Send + Sync + 'static,
) -> StoreError {
    let endpoint = request.endpoint.to_owned();
    let mut reason = render_innermost(&error);
    let cause = find_cause::<rustls::Error>(&error);
    let tls = cause.is_some() || reason.contains("certificate");
    reason.push_str(cause.map(advise_trust).unwrap_or_default());
    let is_reset = find_cause::<io::Error>(&error).is_some_and(|error| error.kind() == io::ErrorKind::ConnectionReset);
    // Some servers close the connection, and others answer with a TLS alert, which is no HTTP.
    let is_no_http = ["connection closed", "invalid HTTP version"].iter().any(|words| reason.contains(words));
    if request.is_plain() && (is_reset || status == Some(400) || is_no_http) {
        reason.push_str(&format!("; {USE_TLS}"));
    }
    let details = Box::new(error);
    if tls {
        return StoreError::Tls { endpoint, reason, details };
    }
    StoreError::Unreachable { endpoint, what: request.what(), reason, details }
}

/// Tells what a store's refusal means.
pub(super) fn classify_answer(
    request: Request<'_>,
    status: u16,
    code: Option<&str>,
    message: Option<&str>,
) -> StoreError {
    let message: Option<String> = message.filter(|text| !text.is_empty()).map(|text| text.chars().take(300).collect());
    let says = |words| status == 403 && message.as_ref().is_some_and(|text| text.to_lowercase().contains(words));
    let code = match code {
        _ if says("storage cap exceeded") => STORAGE_CAP.to_owned(),
        _ if says("cap exceeded") => OTHER_CAP.to_owned(),
        Some(code) => code.to_owned(),
        None => status.to_string(),
    };
    let advice = advise(&code).or((request.is_plain() && code == "400").then_some(USE_TLS));
    match code.as_str() {
        "NoSuchBucket" | "ContainerNotFound" => return StoreError::NoSuchBucket(request.bucket.to_owned()),
        "NoSuchKey" | "BlobNotFound" => return StoreError::NoSuchObject(request.key.to_owned()),
        "NoSuchUpload" => return StoreError::Aborted(request.key.to_owned()),
        // The last is versitygw's for an unknown key, with 404.
        "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken" | "ExpiredToken" | "XAdminUserNotFound" => {
            return request.refuse_credentials(code, message);
        }
        // Azure answers so with 400.
        "InvalidAuthenticationInfo" => return request.refuse_credentials(code, message),
        _ if matches!(status, 401 | 403) && advice.is_none() => {
            return request.refuse_credentials(code, message);
        }
        _ => {}
    }
    let mut message = message.unwrap_or_else(|| "no message".to_owned());
    if let Some(advice) = advice {
        message.push_str("; ");
        message.push_str(advice);
    }
    let passing = may_pass(status, &code);
    StoreError::Other { what: request.what(), code, message, passing }
}

/// What helps where other keys would be refused as well, though most of these come with 403.
fn advise(code: &str) -> Option<&'static str> {
    Some(match code {
        "RequestTimeTooSkewed" => {
            "this machine's clock and the store's differ by more than 15 minutes: set the clock (NTP)"
        }
        _ if FROZEN.contains(&code) => {
            "the object was moved to an archive class: restore it there first, and take pgherd's objects out of that lifecycle rule"
        }
        "SecondLevelDomainForbidden" | "PathStyleDomainForbidden" => {
            "the store wants the bucket in the host's name: set pathStyle: false (by hand --virtual-hosted)"
        }
        "AuthorizationHeaderMalformed" | "PermanentRedirect" | "IllegalLocationConstraintException" => {
            "the bucket is in another region: set region, and the endpoint of that region"
        }
        _ if FULL.contains(&code) => {
            "the store has no room left for this bucket: raise its quota, or delete what is not needed"
        }
        OTHER_CAP => "the account has reached its limit for downloads or requests: raise that limit",
        "ServerBusy" | "SlowDown" | "TooManyRequests" | "429" => {
            "the store throttles this account, and pgherd tries again with fewer requests: if that lasts, lower spec.backup.parallelism or spec.backup.maxRate, or have the account's limits raised"
        }
        "KeyBasedAuthenticationNotPermitted" => {
            "the storage account accepts no account keys: use workload identity by azure.clientId and azure.tenantId"
        }
        "RetentionPolicyNotMet"
        | "ObjectUnderActiveHold"
        | "BlobImmutableDueToPolicy"
        | "BlobImmutableDueToLegalHold" => {
            "the bucket forbids replacing and deleting objects, and every backup to Azure or Google needs both: use a bucket without a retention policy, an immutability policy or a hold"
        }
        "AccountProblem" | "UserProjectAccountProblem" | "AllAccessDisabled" | "NotSignedUp" | "AccountIsDisabled" => {
            "the account is closed or unpaid: ask the store's provider"
        }
        _ => return None,
    })
}

/// What helps where the store's certificate is signed by a CA that is not known here, or where it has none.
fn advise_trust(error: &rustls::Error) -> &'static str {
    match error {
        rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer) => {
            "; give the CA that signed the store's certificate: caSecretRef names a Secret with the key ca.crt (by hand --store-ca)"
        }
        rustls::Error::InvalidMessage(_) => {
            "; the port in endpoint does not speak TLS: name one that does, or write http://"
        }
        _ => "",
    }
}

/// An answer that says nothing about the next one. The last five are of a body that was another one when it arrived, or stopped coming.
pub(super) fn may_pass(status: u16, code: &str) -> bool {
    let of_store =
        ["SlowDown", "SlowDownRead", "SlowDownWrite", "InternalError", "ServiceUnavailable", "OperationAborted"];
    let of_body =
        ["BadDigest", "Md5Mismatch", "XAmzContentSHA256Mismatch", "XAmzContentChecksumMismatch", "RequestTimeout"];
    matches!(status, 408 | 429 | 500 | 502 | 503 | 504) || of_store.contains(&code) || of_body.contains(&code)
}

/// Walks the causes, also through `io::Error`, whose `source()` skips the error that it wraps.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| {
        let error = *error;
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        match wrapped {
            Some(inner) => Some(inner as &(dyn Error + 'static)),
            None => error.source(),
        }
    })
}

pub(super) fn find_cause<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    causes(error).find_map(|cause| cause.downcast_ref::<T>())
}

pub(super) fn render_innermost(error: &(dyn Error + 'static)) -> String {
    let said = causes(error).last().map(ToString::to_string).unwrap_or_default();
    // rustls sends whoever reads a connection's unexpected end to its manual for programmers.
    let said = said.split_once(": https://docs.rs/").map_or(said.as_str(), |(said, _)| said);
    said.chars().take(300).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_passes_by_itself_is_told_from_what_somebody_must_change() {
        for (status, code) in
            [(503, "SlowDown"), (500, "500"), (200, "InternalError"), (400, "BadDigest"), (429, "429")]
        {
            assert!(may_pass(status, code), "{status} {code}");
        }
        for (status, code) in [
            (400, "InvalidRequest"),
            (404, "NoSuchUpload"),
            (416, "InvalidRange"),
            (501, "NotImplemented"),
            (507, "507"),
        ] {
            assert!(!may_pass(status, code), "{status} {code}");
        }
    }

    #[test]
    fn only_refusals_that_other_keys_would_mend_are_called_wrong_credentials() {
        let request = Request { endpoint: "https://s3", bucket: "b", credentials_origin: None, verb: "PUT", key: "k" };
        let answer = |status: u16, code: &str| classify_answer(request, status, Some(code), Some("said the store"));
        for (status, code) in [(403, "AccessDenied"), (403, "InvalidAccessKeyId"), (401, "Unauthorized")] {
            assert!(matches!(answer(status, code), StoreError::WrongCredentials { .. }), "{code}");
        }
        for (status, code, advice) in [
            (403, "RequestTimeTooSkewed", "set the clock"),
            (403, "InvalidObjectState", "archive class"),
            (403, "SecondLevelDomainForbidden", "pathStyle: false"),
            (403, "QuotaExceeded", "quota"),
            (409, "BlobArchived", "archive class"),
            (400, "AuthorizationHeaderMalformed", "set region"),
        ] {
            let error = answer(status, code);
            assert!(matches!(error, StoreError::Other { passing: false, .. }), "{error:?}");
            let text = error.to_string();
            assert!(text.contains(code) && text.contains("said the store; ") && text.contains(advice), "{text}");
        }
    }

    #[test]
    fn a_refusal_has_the_message_of_the_store_and_a_full_account_is_no_wrong_key() {
        let request = Request { endpoint: "https://s3", bucket: "b", credentials_origin: None, verb: "PUT", key: "k" };
        let deny = |message| classify_answer(request, 403, Some("AccessDenied"), Some(message));
        let of_kms = deny("not authorized to perform: kms:GenerateDataKey");
        assert!(!of_kms.is_full() && of_kms.to_string().contains("kms:GenerateDataKey"), "{of_kms}");
        let full = deny("Cannot upload files, storage cap exceeded. See the Caps & Alerts page to increase your cap.");
        assert!(full.is_full() && full.to_string().contains("Caps & Alerts"), "{full}");
        let capped = deny("Cannot download file, download bandwidth or transaction (Class B) cap exceeded.");
        assert!(!capped.is_full() && !matches!(capped, StoreError::WrongCredentials { .. }), "{capped}");
    }

    #[test]
    fn a_ca_that_nobody_gave_is_asked_for_by_its_field() {
        let error = rustls::Error::InvalidCertificate;
        assert!(advise_trust(&error(rustls::CertificateError::UnknownIssuer)).contains("caSecretRef"));
        assert_eq!(advise_trust(&error(rustls::CertificateError::Expired)), "", "another CA would not help");
    }

    #[test]
    fn a_connection_that_ends_is_no_matter_for_a_manual() {
        let told =
            "peer closed connection without sending TLS close_notify: https://docs.rs/rustls/latest/#unexpected-eof";
        let error = io::Error::new(io::ErrorKind::UnexpectedEof, io::Error::other(told));
        assert_eq!(render_innermost(&error), "peer closed connection without sending TLS close_notify");
    }
}
