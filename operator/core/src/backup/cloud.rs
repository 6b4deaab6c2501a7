//! The clouds whose own APIs pgherd speaks besides S3, and the URLs that people see of each.

use serde::{Deserialize, Serialize};

/// An object store that does not speak S3. Secrets are files: only paths are named here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Cloud {
    /// Azure Blob Storage. The bucket is a container.
    Azure {
        /// The storage account.
        account: String,
        /// Workload identity, in place of an account key or a SAS token.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        identity: Option<AzureIdentity>,
    },
    /// Google Cloud Storage.
    Google {
        /// Tokens come from the metadata server, in place of a key file. Nothing else makes pgherd ask that server.
        #[serde(default)]
        workload_identity: bool,
    },
}

/// An identity of Microsoft Entra ID that trusts a Kubernetes ServiceAccount.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AzureIdentity {
    /// The client ID of the managed identity or application.
    pub client_id: String,
    /// The ID of its tenant.
    pub tenant_id: String,
    /// The file with the ServiceAccount's token.
    pub token_file: String,
}

/// The scheme of the URLs that the store's own tools use.
#[must_use]
pub fn render_scheme(cloud: Option<&Cloud>) -> &'static str {
    match cloud {
        None => "s3",
        Some(Cloud::Azure { .. }) => "az",
        Some(Cloud::Google { .. }) => "gs",
    }
}

/// `bucket/key` of a URL. Places are compared by this, because Google serves one bucket both as `s3://` and as `gs://`. A cluster that
/// changes from one API to the other must still know its Backups, or retention would take the pinned ones for strangers.
#[must_use]
pub fn strip_scheme(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, rest)| rest)
}

/// Whether the URL `destination` lies below the URL `place`.
#[must_use]
pub fn is_below(destination: &str, place: &str) -> bool {
    strip_scheme(destination).starts_with(strip_scheme(place))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_is_the_same_place_whichever_api_wrote_to_it() {
        assert!(is_below("s3://b/shop/7/base/x/", "gs://b/shop/7/"));
        assert!(!is_below("s3://b/shop/8/base/x/", "gs://b/shop/7/"));
        assert!(!is_below("gs://other/shop/7/base/x/", "gs://b/shop/7/"));
    }
}
