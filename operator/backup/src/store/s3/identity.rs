//! The identity that Amazon EKS gives a pod: by environment variables that name a role or an address, and the file with the token that
//! proves who asks. Which one it is, what is asked, and what the answer says. Pure, but for reading the token.

use std::{fs, time::SystemTime};

use aws_credential_types::Credentials;
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use aws_smithy_types::body::SdkBody;
use aws_smithy_xml::decode::{Document, try_data};
use jiff::Timestamp;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

/// Where EKS Pod Identity answers. What is sent there in the clear does not leave the node.
const NODE_HOSTS: [&str; 2] = ["169.254.170.23", "[fd00:ec2::23]"];
/// What AWS shows of a session beside the role.
const SESSION: &str = "pgherd";

/// Why a pod has no credentials of its own.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(super) struct IdentityError {
    /// What is wrong, and what helps.
    pub(super) reason: String,
    /// A little later it may be otherwise.
    pub(super) passing: bool,
}

impl IdentityError {
    pub(super) fn lasting(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), passing: false }
    }

    pub(super) fn passing(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), passing: true }
    }
}

/// Who gives a pod its credentials.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Identity {
    /// AWS STS, for a token of the pod's ServiceAccount (IAM roles for service accounts).
    Role { endpoint: String, role: String, token_file: String },
    /// The agent of EKS Pod Identity on the pod's node.
    Node { uri: String, token_file: String },
}

impl Identity {
    /// Finds it by the environment. The instance metadata service is never asked: the role of a node is no pod's own.
    pub(super) fn find(env: impl Fn(&str) -> Option<String>) -> Result<Self, IdentityError> {
        let env = |name: &str| env(name).filter(|value| !value.is_empty());
        if let (Some(role), Some(token_file)) = (env("AWS_ROLE_ARN"), env("AWS_WEB_IDENTITY_TOKEN_FILE")) {
            let region = env("AWS_REGION").or_else(|| env("AWS_DEFAULT_REGION"));
            let endpoint = env("AWS_ENDPOINT_URL_STS").unwrap_or_else(|| render_sts(region.as_deref()));
            check_address("AWS_ENDPOINT_URL_STS", &endpoint)?;
            return Ok(Self::Role { endpoint, role, token_file });
        }
        let uri = env("AWS_CONTAINER_CREDENTIALS_FULL_URI");
        if let (Some(uri), Some(token_file)) = (uri, env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")) {
            check_address("AWS_CONTAINER_CREDENTIALS_FULL_URI", &uri)?;
            return Ok(Self::Node { uri, token_file });
        }
        Err(IdentityError::lasting(
            "credentialsSecretRef names no Secret, and Amazon EKS gave this pod no identity (neither AWS_ROLE_ARN with \
             AWS_WEB_IDENTITY_TOKEN_FILE nor AWS_CONTAINER_CREDENTIALS_FULL_URI with AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE is set): name a \
             Secret; or set eks.amazonaws.com/role-arn in spec.serviceAccount.annotations, which restarts the instances; or make a Pod Identity \
             association, and annotate the PostgresCluster with pgherd.dev/restart=now",
        ))
    }

    /// The address that is asked.
    pub(super) fn address(&self) -> &str {
        match self {
            Self::Role { endpoint, .. } => endpoint,
            Self::Node { uri, .. } => uri,
        }
    }

    /// What is asked, with the token as it is now: the kubelet renews it.
    pub(super) fn build_request(&self) -> Result<HttpRequest, IdentityError> {
        let (Self::Role { token_file, .. } | Self::Node { token_file, .. }) = self;
        let token = fs::read_to_string(token_file)
            .map_err(|error| IdentityError::lasting(format!("reading the pod's token {token_file}: {error}")))?;
        let token = token.trim();
        let unusable = |what: &str| IdentityError::lasting(format!("{what} can't be asked for credentials"));
        let mut request = match self {
            Self::Role { role, .. } => {
                let mut request = HttpRequest::new(SdkBody::from(render_form(role, token)));
                request.set_method("POST").map_err(|_| unusable("AWS STS"))?;
                request.headers_mut().insert("content-type", "application/x-www-form-urlencoded");
                request
            }
            Self::Node { .. } => {
                let mut request = HttpRequest::new(SdkBody::empty());
                let header = request.headers_mut().try_insert("authorization", token.to_owned());
                header.map_err(|_| IdentityError::lasting(format!("the pod's token {token_file} is not one line")))?;
                request
            }
        };
        request.set_uri(self.address()).map_err(|_| unusable(self.address()))?;
        Ok(request)
    }

    /// What was answered, with the time until which it holds.
    pub(super) fn read_answer(&self, status: u16, body: &[u8]) -> Result<(Credentials, SystemTime), IdentityError> {
        let answer = match self {
            Self::Role { .. } => read_xml(body),
            Self::Node { .. } => serde_json::from_slice(body).unwrap_or_default(),
        };
        let Answer { access_key_id, secret_access_key, token, expiration, code, message } = answer;
        if status != 200 {
            let code = code.unwrap_or_else(|| status.to_string());
            // The node's agent refuses in plain text.
            let message = message.unwrap_or_else(|| String::from_utf8_lossy(body).trim().to_owned());
            let message: String = message.chars().take(300).collect();
            let reason = format!("{} refuses this pod's identity with {code}: {message}", self.address());
            // STS also calls a token invalid while it can't fetch the issuer's keys.
            let passing = status >= 500
                || status == 429
                || matches!(code.as_str(), "Throttling" | "IDPCommunicationError" | "InvalidIdentityToken");
            return Err(IdentityError { reason, passing });
        }
        let (Some(id), Some(secret), Some(token), Some(until)) = (access_key_id, secret_access_key, token, expiration)
        else {
            return Err(IdentityError::passing(format!("{} answered without credentials", self.address())));
        };
        let until = until.parse::<Timestamp>().map_err(|error| {
            IdentityError::passing(format!("{} gave credentials with an unknown end: {error}", self.address()))
        })?;
        let until = SystemTime::from(until);
        Ok((Credentials::new(id, secret, Some(token), Some(until), "pod"), until))
    }
}

/// Both kinds of answers, and of refusals.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Answer {
    access_key_id: Option<String>,
    secret_access_key: Option<String>,
    token: Option<String>,
    expiration: Option<String>,
    #[serde(alias = "code")]
    code: Option<String>,
    #[serde(alias = "message")]
    message: Option<String>,
}

/// The names of what is wanted are the same wherever it stands in the document.
fn read_xml(body: &[u8]) -> Answer {
    let mut answer = Answer::default();
    let Ok(mut document) = Document::try_from(body) else { return answer };
    while let Some(element) = document.next_start_element() {
        let field = match element.local() {
            "AccessKeyId" => &mut answer.access_key_id,
            "SecretAccessKey" => &mut answer.secret_access_key,
            "SessionToken" => &mut answer.token,
            "Expiration" => &mut answer.expiration,
            "Code" => &mut answer.code,
            "Message" => &mut answer.message,
            _ => continue,
        };
        *field = try_data(&mut document).ok().map(|text| text.trim().to_owned());
    }
    answer
}

/// The regional endpoint, as AWS advises; without a region the global one.
fn render_sts(region: Option<&str>) -> String {
    let Some(region) = region else { return "https://sts.amazonaws.com".to_owned() };
    let domain = match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    };
    format!("https://sts.{region}.{domain}")
}

/// Whoever reads the pod's token on the way can take its role.
fn check_address(variable: &str, address: &str) -> Result<(), IdentityError> {
    let Some(rest) = address.strip_prefix("http://") else {
        return match address.starts_with("https://") {
            true => Ok(()),
            false => Err(IdentityError::lasting(format!("{variable} is \"{address}\", which is not an address"))),
        };
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    };
    let is_loopback = host.parse::<std::net::Ipv4Addr>().is_ok_and(|ip| ip.is_loopback()) || host == "[::1]";
    if is_loopback || NODE_HOSTS.contains(&host) {
        return Ok(());
    }
    Err(IdentityError::lasting(format!(
        "{variable} is \"{address}\": the pod's token is sent over https://, or within its node only"
    )))
}

/// The form of `AssumeRoleWithWebIdentity`.
fn render_form(role: &str, token: &str) -> String {
    let fields = [
        ("Action", "AssumeRoleWithWebIdentity"),
        ("Version", "2011-06-15"),
        ("RoleArn", role),
        ("RoleSessionName", SESSION),
        ("WebIdentityToken", token),
    ];
    fields.map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC))).join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(env: &[(&str, &str)]) -> Result<Identity, IdentityError> {
        let value = |name: &str| env.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        Identity::find(value)
    }

    const ROLE: [(&str, &str); 2] = [("AWS_ROLE_ARN", "arn:aws:iam::1:role/pg"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/t")];

    #[test]
    fn a_role_is_asked_for_in_the_pods_region() {
        let asked = |name: &str, value: &str| {
            find(&[ROLE[0], ROLE[1], (name, value)]).map(|found| found.address().to_owned()).unwrap()
        };
        assert_eq!(asked("AWS_REGION", ""), "https://sts.amazonaws.com");
        assert_eq!(asked("AWS_REGION", "eu-west-3"), "https://sts.eu-west-3.amazonaws.com");
        assert_eq!(asked("AWS_DEFAULT_REGION", "cn-north-1"), "https://sts.cn-north-1.amazonaws.com.cn");
        assert_eq!(asked("AWS_ENDPOINT_URL_STS", "http://127.0.0.1:9"), "http://127.0.0.1:9");
    }

    #[test]
    fn nothing_but_the_two_identities_of_a_pod_is_used() {
        for env in [
            &[][..],
            &ROLE[..1],
            &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/")],
            &[("AWS_ROLE_ARN", ""), ROLE[1]],
        ] {
            let error = find(env).unwrap_err();
            assert!(!error.passing && error.reason.contains("credentialsSecretRef"), "{error}");
        }
    }

    #[test]
    fn a_token_goes_over_tls_or_nowhere_far() {
        for good in ["https://sts.example", "http://127.0.0.1:80/v1", "http://[::1]/v1", "http://[::1]:80"] {
            assert_eq!(check_address("X", good), Ok(()), "{good}");
        }
        for bad in
            ["http://store.example/", "http://127.0.0.1.example", "http://127.0.0.1:80@store.example/", "ftp://x", ""]
        {
            assert!(check_address("X", bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_answer_without_credentials_is_told() {
        let role = find(&ROLE).unwrap();
        let refusal = b"<ErrorResponse><Error><Type>Sender</Type><Code>AccessDenied</Code><Message>Not &amp; authorized</Message></Error></ErrorResponse>";
        let error = role.read_answer(403, refusal).unwrap_err();
        assert!(!error.passing && error.reason.ends_with("with AccessDenied: Not & authorized"), "{error}");
        assert!(role.read_answer(503, b"busy").unwrap_err().passing);
        assert!(role.read_answer(200, b"<html>").unwrap_err().reason.contains("without credentials"));
    }
}
