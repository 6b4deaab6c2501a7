//! Whether the cluster could read a backup again that is encrypted. The Job of a full one has no identity and can't tell; the judgement
//! is pure.

use std::path::Path;

use k8s_openapi::api::core::v1::Secret;
use pgherd_core::agent_api::paths;
use pgherd_encryption::keys::{Identities, Keys};

use super::error::BackupError;
use crate::{context::Context, postgres_cluster::validate::ValidatedStore};

/// Why it could not; none where it could, or where that can't be told: a Secret that is not there, or that holds something else, may be put
/// right before it is needed.
pub(super) async fn observe_wrong_identity(
    context: &Context,
    namespace: &str,
    store: &ValidatedStore,
) -> Result<Option<String>, BackupError> {
    let Some(name) = &store.identity_secret else { return Ok(None) };
    let found = context
        .client
        .get::<Secret>(namespace, name)
        .await
        .map_err(|source| BackupError::ReadSecret { name: name.clone(), source })?;
    let bytes = found.and_then(|secret| secret.data?.remove(paths::AGE_IDENTITY)).map(|bytes| bytes.0);
    Ok(bytes.and_then(|bytes| explain_wrong_identity(store, name, std::str::from_utf8(&bytes).ok()?)))
}

fn explain_wrong_identity(store: &ValidatedStore, secret: &str, text: &str) -> Option<String> {
    let (keys, identities) = (Keys::of(&store.config).ok()?, Identities::parse(text, Path::new(secret)).ok()?);
    (keys.seals() && !keys.are_opened_by(&identities)).then(|| {
        format!("when the backup was made, the identity in the Secret {secret} opened none of spec.backup.encryption.recipients")
    })
}

#[cfg(test)]
mod tests {
    use pgherd_core::backup::record::EncryptionConfig;

    use super::*;
    use crate::backup::tests::location;

    #[test]
    fn an_identity_that_opens_nothing_of_what_is_written_is_named_and_not_shown() {
        let identity = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";
        let (own, other) = (
            "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj",
            "age1t7rxyev2z3rw82stdlrrepyc39nvn86l5078zqkf5uasdy86jp6svpy7pa",
        );
        let explain = |recipients: &[&str], text: &str| {
            let mut config = location().store;
            let recipients = recipients.iter().map(|text| (*text).to_owned()).collect();
            config.encryption = Some(EncryptionConfig { recipients, identity_file: None });
            let (credentials_secret, identity_secret) = ("minio".to_owned(), Some("age".to_owned()));
            explain_wrong_identity(
                &ValidatedStore { config, credentials_secret, ca_secret: None, identity_secret },
                "age",
                text,
            )
        };
        assert_eq!(explain(&[other, own], identity), None);
        assert_eq!(explain(&[], identity), None, "what is written is plain");
        assert_eq!(explain(&[other], "something else"), None);
        let told = explain(&[other], identity).unwrap();
        assert!(told.contains("Secret age") && !told.contains("SECRET-KEY"), "{told}");
    }
}
