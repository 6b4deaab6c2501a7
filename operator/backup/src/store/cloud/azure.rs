//! The client of Azure Blob Storage, and its credentials: an account key, a SAS token, or a token for a workload identity.

use std::{
    collections::HashMap,
    env,
    path::Path,
    sync::{Arc, LazyLock, Mutex, PoisonError},
};

use async_trait::async_trait;
use jiff::{Timestamp, civil::Date, tz::TimeZone};
use object_store::{
    azure::{
        AzureAccessKey, AzureAuthorizer, AzureCredential, AzureCredentialProvider, MicrosoftAzureBuilder,
        authority_hosts::AZURE_PUBLIC_CLOUD, split_sas,
    },
    client::HttpRequest,
};
use pgherd_core::backup::{cloud::AzureIdentity, record::StoreConfig};

use super::{
    Client,
    failure::Failure,
    transport::{Signer, Transport, fingerprint, no_retries},
};
use crate::store::{
    StoreError,
    connector::{Limits, build_connector, find_proxy},
    mounts::{is_mounted, render_absolute},
    secret_files::{CredentialsFileError, SecretFiles},
    trust::build_wide_trust_store,
};

/// pgherd's own name, then those that Azure's tools and its CSI drivers use.
const ACCOUNT_KEYS: [&str; 3] = ["accountKey", "AZURE_STORAGE_KEY", "azurestorageaccountkey"];
const SAS_TOKENS: [&str; 3] = ["sasToken", "AZURE_STORAGE_SAS_TOKEN", "azurestorageaccountsastoken"];
/// Names the token server of another cloud than the public one, such as Azure Government.
const AUTHORITY_VARIABLE: &str = "AZURE_AUTHORITY_HOST";

/// Tokens outlive a connection, so that each new one need not ask for another.
static PROVIDERS: LazyLock<Mutex<HashMap<AzureIdentity, AzureCredentialProvider>>> = LazyLock::new(Mutex::default);

/// The URL of the storage account.
pub(super) fn render_service(config: &StoreConfig, account: &str) -> Result<String, StoreError> {
    if account.is_empty() || !account.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit()) {
        let message =
            format!("\"{account}\" is not a storage account: its name has only lower-case letters and digits");
        return Err(StoreError::Config(message));
    }
    let endpoint = config.endpoint.trim_end_matches('/');
    Ok(if config.path_style { format!("{endpoint}/{account}") } else { endpoint.to_owned() })
}

pub(super) fn build_client(
    service: &str,
    account: &str,
    container: &str,
    transport: &Transport,
) -> object_store::Result<Arc<dyn Client>> {
    let builder = begin_builder(account, container, transport).with_endpoint(service.to_owned());
    // The transport signs. Without any credentials, the crate would prepare to ask the metadata address.
    Ok(Arc::new(builder.with_skip_signature(true).with_bearer_token_authorization("").build()?))
}

fn begin_builder(account: &str, container: &str, transport: &Transport) -> MicrosoftAzureBuilder {
    let builder = MicrosoftAzureBuilder::new().with_account(account).with_container_name(container);
    builder.with_retry(no_retries()).with_http_connector(transport.clone())
}

pub(super) fn build_signer(
    config: &StoreConfig,
    account: &str,
    identity: Option<&AzureIdentity>,
) -> Result<Arc<dyn Signer>, StoreError> {
    match (identity, config.credentials_dir.is_empty()) {
        (Some(identity), true) => Ok(Arc::new(WorkloadIdentity::of(config, account, identity)?)),
        (None, false) => {
            let signer = FromSecret { account: account.to_owned(), files: SecretFiles::of(config) };
            // Unreadable files are told at once and by name, not at the first request.
            signer.read()?;
            Ok(Arc::new(signer))
        }
        _ => Err(StoreError::Config(
            "Azure needs either credentialsSecretRef, or azure.clientId with azure.tenantId, and not both".to_owned(),
        )),
    }
}

fn authorize(credential: &AzureCredential, account: &str, request: &mut HttpRequest) -> Result<(), Failure> {
    AzureAuthorizer::new(credential, account).try_authorize(request).map_err(Failure::silence)
}

/// An account key or a SAS token.
#[derive(Debug)]
struct FromSecret {
    account: String,
    files: SecretFiles,
}

impl FromSecret {
    /// Reads the credential, and returns it with its fingerprint.
    fn read(&self) -> Result<(AzureCredential, u64), CredentialsFileError> {
        let files = &self.files;
        let find = |names| files.find(names).map(|text| text.filter(|text| !text.is_empty()));
        match (find(&ACCOUNT_KEYS)?, find(&SAS_TOKENS)?) {
            (Some(text), None) => {
                let problem = "has an accountKey that is not Base64: copy the key alone, and not the connection string";
                let key = AzureAccessKey::try_new(&text).map_err(|_| files.refuse(problem))?;
                Ok((AzureCredential::AccessKey(key), fingerprint(&text)))
            }
            (None, Some(text)) => {
                let problem = "has a sasToken that is no SAS token: it must look like sv=…&sp=…&sig=…";
                Ok((
                    AzureCredential::SASToken(parse_sas(&text).ok_or_else(|| files.refuse(problem))?),
                    fingerprint(&text),
                ))
            }
            (Some(_), Some(_)) => Err(files.refuse("has both an accountKey and a sasToken: remove one of them")),
            (None, None) => Err(files.explain_missing(&[ACCOUNT_KEYS[0], SAS_TOKENS[0]], "add one of the two")),
        }
    }
}

#[async_trait]
impl Signer for FromSecret {
    async fn sign(&self, request: &mut HttpRequest) -> Result<u64, Failure> {
        let (credential, fingerprint) = self.read()?;
        authorize(&credential, &self.account, request).map(|()| fingerprint)
    }

    fn advise(&self) -> String {
        match (self.read(), self.expires_at()) {
            (_, Some(end)) if end <= Timestamp::now() => {
                format!("the SAS token expired at {end}: put a new one into the key sasToken")
            }
            (Ok((AzureCredential::SASToken(_), _)), _) => {
                "put a token into the key sasToken that may read, write, delete and list in this container".to_owned()
            }
            _ => format!("put a current key of the account {} (azure.account) into the key accountKey", self.account),
        }
    }

    fn expires_at(&self) -> Option<Timestamp> {
        let Ok((AzureCredential::SASToken(fields), _)) = self.read() else { return None };
        parse_expiry(&fields)
    }
}

/// The portal offers a token also with a question mark before it, and as a whole URL.
fn parse_sas(text: &str) -> Option<Vec<(String, String)>> {
    let query = text.split_once('?').map_or(text, |(_, query)| query);
    split_sas(query).ok().filter(|fields| fields.iter().any(|(name, _)| name == "sig"))
}

/// A user delegation SAS also ends with its key (`ske`). A token that refers to a stored access policy may have no end of its own.
fn parse_expiry(fields: &[(String, String)]) -> Option<Timestamp> {
    let parse = |end: &str| {
        end.parse().ok().or_else(|| Some(end.parse::<Date>().ok()?.to_zoned(TimeZone::UTC).ok()?.timestamp()))
    };
    fields.iter().filter(|(name, _)| name == "se" || name == "ske").filter_map(|(_, end)| parse(end)).min()
}

/// Exchanges the token of a Kubernetes ServiceAccount for one of Microsoft Entra ID.
struct WorkloadIdentity {
    account: String,
    identity: AzureIdentity,
    authority: String,
    provider: AzureCredentialProvider,
}

/// The provider would show its token.
impl std::fmt::Debug for WorkloadIdentity {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.identity.fmt(formatter)
    }
}

impl WorkloadIdentity {
    fn of(config: &StoreConfig, account: &str, identity: &AzureIdentity) -> Result<Self, StoreError> {
        let named = env::var(AUTHORITY_VARIABLE).ok().filter(|host| !host.is_empty());
        let authority = named.as_deref().unwrap_or(AZURE_PUBLIC_CLOUD).trim_end_matches('/').to_owned();
        if !authority.starts_with("https://") || authority.parse::<http::Uri>().is_err() {
            return Err(StoreError::Config(format!(
                "{AUTHORITY_VARIABLE} is \"{authority}\", but must be https://host"
            )));
        }
        validate_token_file(&identity.token_file)?;
        let mut providers = PROVIDERS.lock().unwrap_or_else(PoisonError::into_inner);
        let provider = match providers.get(identity) {
            Some(known) => Arc::clone(known),
            None => {
                // The CA of a store says nothing of Microsoft's own token server.
                let trust = build_wide_trust_store(config.ca_file.as_deref().filter(|_| named.is_some()))?;
                let connector = build_connector(trust, find_proxy(&authority))?;
                let transport = Transport { connector, signer: None, limits: Limits::SHORT };
                let builder =
                    begin_builder(account, &config.bucket, &transport).with_credential_type("workload_identity");
                let builder = builder.with_client_id(&identity.client_id).with_tenant_id(&identity.tenant_id);
                let client =
                    builder.with_federated_token_file(&identity.token_file).with_authority_host(&authority).build();
                let client = client.map_err(|error| StoreError::Config(error.to_string()))?;
                Arc::clone(providers.entry(identity.clone()).or_insert_with(|| Arc::clone(client.credentials())))
            }
        };
        Ok(Self { account: account.to_owned(), identity: identity.clone(), authority, provider })
    }

    async fn get_token(&self) -> Result<Arc<AzureCredential>, Failure> {
        let advice = "check azure.clientId and azure.tenantId, and that the identity has a federated credential for this pod's ServiceAccount";
        self.provider.get_credential().await.map_err(|error| Failure::of_token(&self.authority, advice, &error))
    }
}

fn validate_token_file(path: &str) -> Result<(), StoreError> {
    let Err(error) = std::fs::File::open(path) else { return Ok(()) };
    let path = Path::new(path);
    let advice =
        if is_mounted(path) { "; a pod that is older than this field gets the token when it restarts" } else { "" };
    let reason = format!("the token {} for azure.clientId can't be read: {error}{advice}", render_absolute(path));
    Err(StoreError::NoCredentials { reason, passing: false })
}

#[async_trait]
impl Signer for WorkloadIdentity {
    async fn sign(&self, request: &mut HttpRequest) -> Result<u64, Failure> {
        let credential = self.get_token().await?;
        authorize(&credential, &self.account, request)?;
        Ok(if let AzureCredential::BearerToken(token) = &*credential { fingerprint(token) } else { 0 })
    }

    async fn fetch_token(&self) -> Result<(), Failure> {
        self.get_token().await.map(drop)
    }

    fn advise(&self) -> String {
        let client = &self.identity.client_id;
        format!("give the identity {client} (azure.clientId) the role Storage Blob Data Contributor on this container")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sas_token_is_read_in_each_form_that_azure_offers() {
        let end = |text: &str| parse_expiry(&parse_sas(text).unwrap()).map(|end| end.to_string());
        for text in [
            "sv=2022-11-02&se=2027-01-31T00%3A00%3A00Z&sig=a%2Bb%3D",
            "?se=2027-01-31T00:00Z&sig=a",
            "se=2027-06-01&ske=2027-01-31T00:00:00Z&sig=a",
            "se=2027-01-31&ske=2027-02-03T00:00:00Z&sig=a",
            "https://shop.blob.core.windows.net/backups?se=2027-01-31&sig=a",
        ] {
            assert_eq!(end(text).as_deref(), Some("2027-01-31T00:00:00Z"), "{text}");
        }
        assert_eq!(end("si=policy&sig=a"), None);
        for wrong in ["c2VjcmV0", "se=2027-01-31", "c2VjcmV0aQ=="] {
            assert_eq!(parse_sas(wrong), None, "{wrong}");
        }
    }
}
