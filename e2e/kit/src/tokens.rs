//! Servers that give short-lived tokens to a workload identity, as Microsoft Entra ID and Google's metadata server do.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use jiff::Timestamp;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use crate::{
    Tls,
    http::{answer, serve},
};

pub const CLIENT_ID: &str = "11111111-0000-0000-0000-000000000000";
pub const TENANT_ID: &str = "22222222-0000-0000-0000-000000000000";

#[derive(Debug)]
pub struct TokenServer {
    pub address: SocketAddr,
    issued: Arc<AtomicUsize>,
}

/// A JSON web token without a valid signature.
fn render_token(key_id: &str, seconds: i64) -> String {
    let now = Timestamp::now().as_second();
    let issuer = format!("https://sts.windows.net/{TENANT_ID}/");
    let claims = json!({"aud": "https://storage.azure.com", "iss": issuer, "iat": now - 60, "nbf": now - 60, "exp": now + seconds});
    let parts = [json!({"alg": "RS256", "typ": "JWT", "kid": key_id}), claims, json!("unsigned")];
    parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".")
}

/// The header (0) or the claims (1) of a JSON web token.
pub(crate) fn read_token(token: &str, part: usize) -> Option<Value> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(part)?).ok()?).ok()
}

impl TokenServer {
    /// Exchanges a token that `is_trusted` for one that Azurite takes for so many seconds.
    pub fn start_azure(
        address: &str,
        tls: &Tls,
        seconds: i64,
        is_trusted: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        let issued = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&issued);
        let address = serve(address, Some(tls), move |head, body, client| {
            let form = String::from_utf8_lossy(&body);
            let field = |name: &str| {
                let value = form.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
                percent_decode_str(value.unwrap_or_default()).decode_utf8_lossy().into_owned()
            };
            let is_known = head.word(1) == format!("/{TENANT_ID}/oauth2/v2.0/token") && field("client_id") == CLIENT_ID;
            if !is_known || !is_trusted(&field("client_assertion")) {
                let refusal = json!({"error": "invalid_client", "error_description": "AADSTS70021: No matching federated identity"});
                return answer(client, "400 Bad Request", &refusal.to_string());
            }
            count.fetch_add(1, Ordering::Relaxed);
            answer(
                client,
                "200 OK",
                &json!({"access_token": render_token("", seconds), "expires_in": seconds}).to_string(),
            )
        });
        Self { address, issued }
    }

    /// Gives tokens that a [`crate::google::GoogleProxy`] with this key id takes for so many seconds.
    #[must_use]
    pub fn start_google(key_id: &str, seconds: i64) -> Self {
        let (issued, key_id) = (Arc::new(AtomicUsize::new(0)), key_id.to_owned());
        let count = Arc::clone(&issued);
        let address = serve("127.0.0.1:0", None, move |head, _, client| {
            let is_for_token = head.word(1).starts_with("/computeMetadata/v1/instance/service-accounts/default/token");
            if !is_for_token || head.get("metadata-flavor") != Some("Google") {
                return answer(client, "403 Forbidden", "");
            }
            count.fetch_add(1, Ordering::Relaxed);
            answer(
                client,
                "200 OK",
                &json!({"access_token": render_token(&key_id, seconds), "expires_in": seconds}).to_string(),
            )
        });
        Self { address, issued }
    }

    /// How many tokens it has given.
    #[must_use]
    pub fn issued(&self) -> usize {
        self.issued.load(Ordering::Relaxed)
    }
}
