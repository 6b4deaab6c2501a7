//! The rules for an object store on Azure or Google.

use pgherd_crds::v1alpha1::shared::{AzureStore, CredentialsReference, ObjectStore};

use super::Problems;

pub(super) fn check_cloud(store: &ObjectStore, field: &str, problems: &mut Problems) {
    match (&store.azure, &store.google) {
        (None, None) => return,
        (Some(_), Some(_)) => {
            problems.add(format!("{field}.google"), "can't be combined with azure: remove one of them")
        }
        (Some(azure), None) => {
            check_azure(azure, store.credentials_secret_ref.is_some(), &format!("{field}.azure"), problems)
        }
        (None, Some(_)) if store.path_style == Some(false) => {
            problems.add(
                format!("{field}.pathStyle"),
                "must be left out with google, whose API has the bucket in the path",
            );
        }
        (None, Some(_)) => {}
    }
    if store.region.is_some() {
        problems.add(format!("{field}.region"), "is only for S3: leave it out with azure or google");
    }
    if store.credentials_secret_ref.as_ref().is_some_and(names_keys) {
        let message =
            "can name the keys of its Secret only for S3: use the key accountKey, sasToken or serviceAccountKey";
        problems.add(format!("{field}.credentialsSecretRef"), message);
    }
}

fn names_keys(reference: &CredentialsReference) -> bool {
    [&reference.access_key_id_key, &reference.secret_access_key_key, &reference.session_token_key]
        .iter()
        .any(|key| key.is_some())
}

fn check_azure(azure: &AzureStore, has_secret: bool, field: &str, problems: &mut Problems) {
    let is_plain = azure.account.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    if !is_plain || !(3..=24).contains(&azure.account.len()) {
        problems.add(format!("{field}.account"), "must have 3 to 24 characters of a-z and 0-9");
    }
    if azure.client_id.is_some() != azure.tenant_id.is_some() {
        problems.add(field, "needs both clientId and tenantId for workload identity");
    } else if azure.client_id.is_some() == has_secret {
        problems.add(field, "needs either credentialsSecretRef, or clientId with tenantId, and not both");
    }
    // The tenant becomes a part of the token server's URL.
    let is_id = |id: &str| {
        id.starts_with(|c: char| c.is_ascii_alphanumeric())
            && id.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
    };
    for (name, id) in [("clientId", &azure.client_id), ("tenantId", &azure.tenant_id)] {
        if id.as_deref().is_some_and(|id| !is_id(id)) {
            problems.add(format!("{field}.{name}"), "must be an ID as Azure shows it, of letters, digits, '-' and '.'");
        }
    }
}
