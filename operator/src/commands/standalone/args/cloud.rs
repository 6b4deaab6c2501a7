//! The flags for an object store on Azure or Google.

use clap::Args;
use pgherd_core::backup::{
    cloud::{AzureIdentity, Cloud},
    record::StoreConfig,
};

/// Without any of these, the store speaks S3.
#[derive(Clone, Debug, Args)]
pub struct CloudArgs {
    /// The store is Azure Blob Storage, and this is its storage account. --bucket names the container.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["google", "region"])]
    azure_account: Option<String>,
    /// https://host/account/container instead of https://host/container, as Azurite needs.
    #[arg(long, requires = "azure_account", conflicts_with = "virtual_hosted")]
    azure_path_style: bool,
    /// Use workload identity with this client ID, instead of --credentials-dir.
    #[arg(long, value_name = "ID", requires_all = ["azure_account", "azure_tenant_id", "azure_token_file"], conflicts_with = "credentials_dir")]
    azure_client_id: Option<String>,
    /// The tenant of that identity.
    #[arg(long, value_name = "ID", requires = "azure_client_id")]
    azure_tenant_id: Option<String>,
    /// The file with the token that this identity trusts.
    #[arg(long, value_name = "FILE", requires = "azure_client_id")]
    azure_token_file: Option<String>,
    /// The store is Google Cloud Storage, with its own API instead of S3.
    #[arg(long, conflicts_with_all = ["region", "virtual_hosted"])]
    google: bool,
    /// Ask Google's metadata server for tokens, instead of reading --credentials-dir.
    #[arg(long, requires = "google", conflicts_with = "credentials_dir")]
    google_workload_identity: bool,
}

impl CloudArgs {
    /// Overrides what a file has said. `has_credentials` tells that a flag names a folder with credentials.
    pub(super) fn apply(self, store: &mut StoreConfig, has_credentials: bool) {
        let identity = self.azure_client_id.zip(self.azure_tenant_id).zip(self.azure_token_file);
        let identity =
            identity.map(|((client_id, tenant_id), token_file)| AzureIdentity { client_id, tenant_id, token_file });
        if identity.is_some() || self.google_workload_identity {
            store.credentials_dir.clear();
        }
        store.cloud = match (self.azure_account, store.cloud.take()) {
            (Some(account), Some(Cloud::Azure { identity: stated, .. })) => {
                store.path_style |= self.azure_path_style;
                Some(Cloud::Azure { account, identity: identity.or(stated) })
            }
            (Some(account), _) => {
                store.path_style = self.azure_path_style;
                Some(Cloud::Azure { account, identity })
            }
            (None, Some(Cloud::Google { workload_identity })) => {
                Some(Cloud::Google { workload_identity: workload_identity || self.google_workload_identity })
            }
            (None, _) if self.google => Some(Cloud::Google { workload_identity: self.google_workload_identity }),
            (None, stated) => stated,
        };
        match store.cloud.as_mut().filter(|_| has_credentials) {
            Some(Cloud::Azure { identity, .. }) => *identity = None,
            Some(Cloud::Google { workload_identity }) => *workload_identity = false,
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::{Value, json};

    use crate::commands::standalone::LocationArgs;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        location: LocationArgs,
    }

    /// The cloud, the style of paths, and the folder of the credentials.
    fn read(flags: &str) -> Result<Value, clap::Error> {
        let line = Line::try_parse_from(format!("x --endpoint=https://e --bucket=b {flags}").split_whitespace())?;
        let store = line.location.read_open().unwrap().cluster.store;
        Ok(json!([store.cloud, store.path_style, store.credentials_dir]))
    }

    #[test]
    fn a_metadata_server_or_a_token_server_is_asked_only_if_a_flag_says_so() {
        let azure = json!({"azure": {"account": "shop"}});
        assert_eq!(read("--azure-account=shop --credentials-dir=/c").unwrap(), json!([azure, false, "/c"]));
        assert_eq!(
            read("--azure-account=shop --azure-path-style --credentials-dir=/c").unwrap(),
            json!([azure, true, "/c"])
        );
        let google = |identity: bool| json!({"google": {"workloadIdentity": identity}});
        assert_eq!(read("--google --credentials-dir=/c").unwrap(), json!([google(false), true, "/c"]));
        assert_eq!(read("--google --google-workload-identity").unwrap(), json!([google(true), true, ""]));
        for refused in [
            "--google",
            "--azure-account=shop",
            "--azure-account=shop --azure-client-id=c",
            "--azure-account=shop --google --credentials-dir=/c",
            "--google --region=eu --credentials-dir=/c",
            "--azure-path-style --credentials-dir=/c",
        ] {
            assert!(read(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn credentials_by_flag_replace_those_of_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let state = |cloud: Value, folder: &str| {
            let store =
                json!({"endpoint": "", "bucket": "", "pathStyle": true, "credentialsDir": folder, "cloud": cloud});
            std::fs::write(&file, json!({"store": store, "cluster": "c", "systemId": ""}).to_string()).unwrap();
            format!("--location={}", file.path().display())
        };
        let identity = json!({"clientId": "c", "tenantId": "t", "tokenFile": "/t"});
        let (by_key, by_identity) =
            (json!({"azure": {"account": "a"}}), json!({"azure": {"account": "a", "identity": identity}}));
        let location = state(by_identity.clone(), "");
        assert_eq!(read(&location).unwrap(), json!([by_identity, true, ""]));
        assert_eq!(read(&format!("{location} --credentials-dir=/c")).unwrap(), json!([by_key, true, "/c"]));
        let flags = "--azure-account=a --azure-client-id=c --azure-tenant-id=t --azure-token-file=/t";
        assert_eq!(read(&format!("{} {flags}", state(by_key, "/c"))).unwrap(), json!([by_identity, true, ""]));
    }
}
