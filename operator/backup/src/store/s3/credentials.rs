//! Credentials from files, read anew for every request: a rotated Secret needs no restart. Of the last ones is kept what tells
//! that they have changed: a request that was on its way with those of before is sent again.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

use aws_credential_types::{
    Credentials,
    provider::{ProvideCredentials, error::CredentialsError, future},
};
use aws_smithy_runtime_api::client::{
    interceptors::context::InterceptorContext,
    retries::classifiers::{ClassifyRetry, RetryAction},
};
use pgherd_core::backup::record::CredentialKeys;

use crate::store::{
    connector::Limits,
    secret_files::{CredentialsFileError, SecretFiles},
};

/// The usual names, in the order in which they are looked for: pgherd's own, those of an ObjectBucketClaim's Secret, and others that are
/// in use.
const ACCESS_KEY_IDS: [&str; 3] = ["accessKeyId", "AWS_ACCESS_KEY_ID", "ACCESS_KEY_ID"];
const SECRET_ACCESS_KEYS: [&str; 4] =
    ["secretAccessKey", "AWS_SECRET_ACCESS_KEY", "SECRET_ACCESS_KEY", "ACCESS_SECRET_KEY"];
const SESSION_TOKENS: [&str; 3] = ["sessionToken", "AWS_SESSION_TOKEN", "ACCESS_SESSION_TOKEN"];

/// The keys of S3 in a mounted Secret.
#[derive(Clone, Debug)]
pub(super) struct FileCredentials {
    files: SecretFiles,
    keys: CredentialKeys,
    last: Arc<Mutex<Option<Last>>>,
}

/// What the files held last.
#[derive(Debug)]
struct Last {
    /// Shows no secret when it is printed.
    credentials: Credentials,
    /// When something else stood there before; None for the first ones.
    changed_at: Option<Instant>,
}

impl FileCredentials {
    /// `keys` names files that have none of the usual names.
    pub(super) fn new(files: SecretFiles, keys: Option<CredentialKeys>) -> Self {
        Self { files, keys: keys.unwrap_or_default(), last: Arc::default() }
    }

    /// Reads the files.
    pub(super) fn read(&self) -> Result<Credentials, CredentialsFileError> {
        let credentials = self.read_files()?;
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        match last.as_mut() {
            Some(known) if known.credentials == credentials => {}
            Some(known) => *known = Last { credentials: credentials.clone(), changed_at: Some(Instant::now()) },
            None => *last = Some(Last { credentials: credentials.clone(), changed_at: None }),
        }
        Ok(credentials)
    }

    /// A request that ends now may have been signed with other credentials than those of now.
    fn changed_lately(&self) -> bool {
        if self.read().is_err() {
            return false;
        }
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.as_ref().and_then(|last| last.changed_at).is_some_and(|at| at.elapsed() <= Limits::USUAL.attempt)
    }

    fn read_files(&self) -> Result<Credentials, CredentialsFileError> {
        let CredentialKeys { access_key_id, secret_access_key, session_token } = &self.keys;
        let access_key = self.read_key(access_key_id.as_deref(), &ACCESS_KEY_IDS, "accessKeyIdKey")?;
        let secret_key = self.read_key(secret_access_key.as_deref(), &SECRET_ACCESS_KEYS, "secretAccessKeyKey")?;
        let token = match session_token.as_deref() {
            Some(name) => Some(self.read_key(Some(name), &[], "sessionTokenKey")?),
            None => self.files.find(&SESSION_TOKENS)?,
        };
        Ok(Credentials::new(access_key, secret_key, token.filter(|token| !token.is_empty()), None, "files"))
    }

    /// The file of this name, or else the first that has a usual one. `field` is where a user says another name.
    fn read_key(&self, name: Option<&str>, usual: &[&str], field: &str) -> Result<String, CredentialsFileError> {
        let named = name.map(|name| [name]);
        let names = named.as_ref().map_or(usual, |named| named.as_slice());
        let advice = || format!("name the right one in credentialsSecretRef.{field}");
        self.files.find(names)?.ok_or_else(|| self.files.explain_missing(names, &advice()))
    }
}

impl ProvideCredentials for FileCredentials {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::ready(self.read().map_err(CredentialsError::provider_error))
    }
}

impl ClassifyRetry for FileCredentials {
    fn classify_retry(&self, context: &InterceptorContext) -> RetryAction {
        let refused = context.response().is_some_and(|response| matches!(response.status().as_u16(), 401 | 403));
        if refused && self.changed_lately() { RetryAction::transient_error() } else { RetryAction::NoActionIndicated }
    }

    fn name(&self) -> &'static str {
        "credentials that were rotated meanwhile"
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, io};

    use super::*;
    use crate::store::StoreError;

    #[test]
    fn only_other_credentials_are_a_change() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        write("accessKeyId", "a");
        write("secretAccessKey", "first");
        let credentials = FileCredentials::new(SecretFiles::new(folder.path().to_owned(), None), None);
        assert!(!credentials.changed_lately(), "the first ones");
        write("secretAccessKey", "first\n");
        assert!(!credentials.changed_lately(), "a line end is no part of them");
        write("secretAccessKey", "second");
        assert!(credentials.changed_lately());
        fs::remove_file(folder.path().join("accessKeyId")).unwrap();
        assert!(!credentials.changed_lately(), "without files there is nothing to try again with");
        assert!(!format!("{credentials:?}").contains("second"));
    }
    #[test]
    fn keys_are_found_by_their_usual_names_or_by_the_one_that_is_said() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        let read = |keys: Option<CredentialKeys>| {
            let read = FileCredentials::new(SecretFiles::new(folder.path().to_owned(), None), keys).read();
            read.map(|read| {
                let token = read.session_token().map(str::to_owned);
                (read.access_key_id().to_owned(), read.secret_access_key().to_owned(), token)
            })
        };
        let found = |id: &str, secret: &str, token: Option<&str>| (id.into(), secret.into(), token.map(str::to_owned));
        write("ACCESS_KEY_ID", "3");
        write("ACCESS_SECRET_KEY", "third");
        assert_eq!(read(None).unwrap(), found("3", "third", None));
        write("AWS_ACCESS_KEY_ID", "2");
        write("AWS_SECRET_ACCESS_KEY", "second");
        write("AWS_SESSION_TOKEN", "token");
        assert_eq!(read(None).unwrap(), found("2", "second", Some("token")));
        write("accessKeyId", "1");
        write("secretAccessKey", "first");
        assert_eq!(read(None).unwrap(), found("1", "first", Some("token")));
        write("id", "own");
        let named = |name: &str| Some(CredentialKeys { access_key_id: Some(name.into()), ..CredentialKeys::default() });
        assert_eq!(read(named("id")).unwrap(), found("own", "first", Some("token")));
        let said = read(named("key-id")).unwrap_err().source.to_string();
        assert!(said.contains("no key key-id") && said.contains("accessKeyIdKey"), "no other one is taken: {said}");
    }

    #[test]
    fn what_is_missing_is_told_with_what_was_looked_for() {
        let folder = tempfile::tempdir().unwrap();
        let origin = || Some("the Secret minoi".to_owned());
        let read = || {
            FileCredentials::new(SecretFiles::new(folder.path().to_owned(), origin()), None).read().unwrap_err().source
        };
        assert!(read().to_string().starts_with("the Secret minoi is missing"), "{}", read());
        let refused = |origin| {
            StoreError::WrongCredentials { what: "GET b".into(), origin, code: "403".into(), detail: None }.to_string()
        };
        assert_eq!(refused(origin()), "the object store refuses the credentials in the Secret minoi (403) for GET b");
        assert_eq!(refused(None), "the object store refuses the credentials (403) for GET b");
        fs::write(folder.path().join("accessKeyId"), "a").unwrap();
        fs::write(folder.path().join("password"), "hidden").unwrap();
        let said = read().to_string();
        for part in ["secretAccessKey or AWS_SECRET_ACCESS_KEY", "only accessKeyId, password", "secretAccessKeyKey"] {
            assert!(said.contains(part), "{part}: {said}");
        }
        assert!(!said.contains("hidden"));
        assert_eq!(read().kind(), io::ErrorKind::NotFound);
    }
}
