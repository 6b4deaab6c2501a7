//! The object store of a cluster as pods use it: with the folders that its Secrets are mounted in. Pure.

use pgherd_core::{
    agent_api::paths,
    backup::{
        cloud::{AzureIdentity, Cloud},
        compression::choose_level,
        record::{CredentialKeys, EncryptionConfig, StoreConfig},
        windows::PARALLELISM,
    },
    quantity::parse_rate,
};
use pgherd_crds::{
    PostgresCluster,
    v1alpha1::{
        postgres_cluster::{BackupCompression, BackupConfig},
        shared::{CredentialsReference, LocalReference, ObjectStore},
    },
};

use super::{
    InvalidSpec, Problems, References, ValidatedStore, cloud::check_cloud, quantities::check_resources, rules,
};

/// Where `spec.backup` is wrong.
const FIELD: &str = "spec.backup";

/// Where the Secrets of a store are mounted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Folders {
    pub(super) credentials: &'static str,
    pub(super) ca: &'static str,
    pub(super) identity: &'static str,
}

/// Those of the archive.
const OWN: Folders = Folders { credentials: paths::STORE, ca: paths::STORE_CA, identity: paths::ENCRYPTION };

/// The store in the cluster's spec, as a backup Job uses it; None when there is none.
///
/// # Errors
/// [`InvalidSpec`] with every field that is wrong.
pub fn find_store(cluster: &PostgresCluster, namespace: &str) -> Result<Option<ValidatedStore>, InvalidSpec> {
    let Some(backup) = &cluster.spec.backup else { return Ok(None) };
    let mut problems = Problems::default();
    let store = validate_own_store(backup, namespace, &mut problems);
    if problems.0.is_empty() { Ok(Some(store)) } else { Err(InvalidSpec { problems: problems.0, watchable: None }) }
}

/// The store of `spec.backup.mirror`, as its Job uses it. It is no part of the cluster's validation, because a wrong mirror must stop
/// nothing else.
///
/// # Errors
/// [`InvalidSpec`] with every field that is wrong.
pub fn validate_mirror_store(
    store: &ObjectStore,
    first: &ValidatedStore,
    namespace: &str,
) -> Result<ValidatedStore, InvalidSpec> {
    let (field, mut problems) = (format!("{FIELD}.mirror.objectStore"), Problems::default());
    let folders = Folders { credentials: paths::MIRROR_STORE, ca: paths::MIRROR_STORE_CA, ..OWN };
    let store = validate_store(store, namespace, &field, folders, &mut problems);
    if store.config.is_same_place(&first.config) {
        problems.add(field, format!("is the same as {FIELD}.objectStore: set another endpoint, bucket or prefix"));
    }
    if problems.0.is_empty() { Ok(store) } else { Err(InvalidSpec { problems: problems.0, watchable: None }) }
}

/// Where the cluster's own backups and WAL go, and how they are encrypted.
pub(super) fn validate_own_store(backup: &BackupConfig, namespace: &str, problems: &mut Problems) -> ValidatedStore {
    let mut store = validate_store(&backup.object_store, namespace, &format!("{FIELD}.objectStore"), OWN, problems);
    if let Some(encryption) = &backup.encryption {
        let field = format!("{FIELD}.encryption");
        rules::check_recipients(&encryption.recipients, &format!("{field}.recipients"), problems);
        add_identity(&mut store, &encryption.identity_secret_ref, &field, OWN, problems);
        if let Some(config) = &mut store.config.encryption {
            config.recipients.clone_from(&encryption.recipients);
        }
    }
    if let Some(BackupCompression { min_level, max_level }) = backup.compression
        && let Err(error) = choose_level(min_level, max_level)
    {
        problems.add(format!("{FIELD}.compression"), error.to_string());
    }
    check_resources(&format!("{FIELD}.resources"), backup.resources.as_ref(), problems);
    if let Some(rate) = &backup.max_rate {
        problems.keep(&format!("{FIELD}.maxRate"), parse_rate(rate));
    }
    if let Some(parallelism) = backup.parallelism.filter(|parallelism| !PARALLELISM.contains(parallelism)) {
        let message = format!("is {parallelism}, but must be {} to {}", PARALLELISM.start(), PARALLELISM.end());
        problems.add(format!("{FIELD}.parallelism"), message);
    }
    store
}

/// A pod gets another Secret only with a restart, and an instance must not write WAL that it can't read. So new recipients wait for that
/// restart. A store that is new gets no plain WAL for this.
pub(super) fn hold_recipients(store: &ValidatedStore, references: &References) -> Option<Vec<String>> {
    let wanted = &store.config.encryption.as_ref()?.recipients;
    let live = references.live_config.as_ref()?.store.as_ref().filter(|live| live.is_same_place(&store.config))?;
    let present = live.encryption.as_ref().map(|encryption| encryption.recipients.clone()).unwrap_or_default();
    let lacks_identity = references.mounted_identities.iter().any(|mounted| *mounted != store.identity_secret);
    (lacks_identity && present != *wanted).then_some(present)
}

/// Has pods open what is encrypted there.
pub(super) fn add_identity(
    store: &mut ValidatedStore,
    secret: &LocalReference,
    field: &str,
    folders: Folders,
    problems: &mut Problems,
) {
    if secret.name.is_empty() {
        let message = format!("must name a Secret with the key {}", paths::AGE_IDENTITY);
        problems.add(format!("{field}.identitySecretRef.name"), message);
    }
    store.identity_secret = Some(secret.name.clone());
    let identity_file = Some(format!("{}/{}", folders.identity, paths::AGE_IDENTITY));
    store.config.encryption = Some(EncryptionConfig { recipients: Vec::new(), identity_file });
}

/// The store as pods use it: with the folders of its Secrets. Without a Secret for the credentials there is no folder either, and pods use
/// an identity of their own.
pub(super) fn validate_store(
    store: &ObjectStore,
    namespace: &str,
    field: &str,
    folders: Folders,
    problems: &mut Problems,
) -> ValidatedStore {
    rules::check_store(store, field, problems);
    check_cloud(store, field, problems);
    let ca_secret = store.ca_secret_ref.as_ref().map(|reference| reference.name.clone());
    let credentials = store.credentials_secret_ref.as_ref();
    ValidatedStore {
        config: StoreConfig {
            endpoint: store.endpoint.trim_end_matches('/').to_owned(),
            bucket: store.bucket.clone(),
            prefix: store.prefix.as_deref().unwrap_or(namespace).trim_end_matches('/').to_owned(),
            region: store.region.clone(),
            path_style: store.path_style.unwrap_or(store.azure.is_none()),
            cloud: find_cloud(store, folders),
            credentials_dir: credentials.map_or("", |_| folders.credentials).to_owned(),
            credential_keys: credentials.and_then(find_keys),
            credentials_origin: credentials
                .map(|secret| format!("the Secret {} of {field}.credentialsSecretRef", secret.name)),
            ca_file: ca_secret.is_some().then(|| format!("{}/ca.crt", folders.ca)),
            encryption: None,
        },
        credentials_secret: credentials.map(|reference| reference.name.clone()).unwrap_or_default(),
        ca_secret,
        identity_secret: None,
    }
}

/// None for S3.
fn find_cloud(store: &ObjectStore, folders: Folders) -> Option<Cloud> {
    let Some(azure) = &store.azure else {
        return store
            .google
            .as_ref()
            .map(|_| Cloud::Google { workload_identity: store.credentials_secret_ref.is_none() });
    };
    let identity = azure.client_id.clone().zip(azure.tenant_id.clone()).map(|(client_id, tenant_id)| AzureIdentity {
        client_id,
        tenant_id,
        token_file: format!("{}/{}", folders.credentials, paths::AZURE_TOKEN),
    });
    Some(Cloud::Azure { account: azure.account.clone(), identity })
}

/// None where all keys have their usual names: nothing is said of them then to whoever is older than this.
fn find_keys(reference: &CredentialsReference) -> Option<CredentialKeys> {
    let keys = CredentialKeys {
        access_key_id: reference.access_key_id_key.clone(),
        secret_access_key: reference.secret_access_key_key.clone(),
        session_token: reference.session_token_key.clone(),
    };
    Some(keys).filter(|keys| *keys != CredentialKeys::default())
}

/// The name of the Secret with the mirror's CA. A mistake in the mirror's settings does not make the cluster's spec invalid.
pub(super) fn find_mirror_ca(cluster: &PostgresCluster) -> Option<String> {
    let mirror = cluster.spec.backup.as_ref()?.mirror.as_ref()?;
    Some(mirror.object_store.ca_secret_ref.as_ref()?.name.clone())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::postgres_cluster::{
        build::config_map::build_instance_config,
        test_support::{validate, validated},
    };

    fn spec(store: &str) -> String {
        format!("{{instances: 1, storage: {{size: 1Gi}}, backup: {{objectStore: {{bucket: backups, {store}}}}}}}")
    }

    /// The store as instances and Jobs read it.
    fn config(store: &str) -> serde_json::Value {
        serde_json::to_value(validated(&spec(store)).store.unwrap().config).unwrap()
    }

    fn problem(store: &str) -> String {
        validate(&spec(store)).unwrap_err().to_string()
    }

    #[test]
    fn only_names_of_keys_that_are_said_reach_the_pods() {
        let plain = config("endpoint: 'https://s3', credentialsSecretRef: {name: minio}");
        assert_eq!(plain["credentialsDir"], "/etc/pgherd/object-store");
        assert_eq!(plain.get("credentialKeys"), None);
        let named = config(
            "endpoint: 'https://s3', credentialsSecretRef: {name: minio, accessKeyIdKey: id, sessionTokenKey: t}",
        );
        assert_eq!(named["credentialKeys"], json!({"accessKeyId": "id", "sessionToken": "t"}));
        let said =
            problem("endpoint: 'https://s3', credentialsSecretRef: {name: minio, secretAccessKeyKey: ../app/password}");
        assert!(said.contains("credentialsSecretRef.secretAccessKeyKey"), "{said}");
    }

    #[test]
    fn a_cloud_gets_an_identity_only_where_the_spec_names_no_secret() {
        let of = |fields: &str| config(&format!("endpoint: 'https://cloud', {fields}"));
        let secret = "credentialsSecretRef: {name: keys}";
        let by_key = of(&format!("azure: {{account: shop}}, {secret}"));
        assert_eq!((&by_key["cloud"], &by_key["pathStyle"]), (&json!({"azure": {"account": "shop"}}), &json!(false)));
        let identity = json!({"clientId": "c", "tenantId": "t", "tokenFile": "/etc/pgherd/object-store/azure-token"});
        assert_eq!(of("azure: {account: shop, clientId: c, tenantId: t}")["cloud"]["azure"]["identity"], identity);
        assert_eq!(of(&format!("google: {{}}, {secret}"))["cloud"], json!({"google": {"workloadIdentity": false}}));
        assert_eq!(of("google: {}")["cloud"], json!({"google": {"workloadIdentity": true}}));
        assert_eq!(of(secret).get("cloud"), None);
    }

    #[test]
    fn only_a_bucket_of_google_may_have_an_underscore() {
        let with = |store: &str| validate(&spec(store).replace("backups", "shop_backups"));
        assert!(with("endpoint: 'https://cloud', google: {}").is_ok());
        let said = with("endpoint: 'https://s3'").unwrap_err().to_string();
        assert!(said.starts_with("spec.backup.objectStore.bucket: "), "{said}");
    }

    #[test]
    fn a_field_that_a_cloud_would_ignore_is_refused_by_name() {
        for (fields, named) in [
            ("azure: {account: shop}", "objectStore.azure: needs either credentialsSecretRef"),
            ("azure: {account: shop, clientId: c}", "objectStore.azure: needs both clientId and tenantId"),
            ("azure: {account: shop, clientId: c, tenantId: ../t}", "objectStore.azure.tenantId"),
            ("azure: {account: Shop, clientId: c, tenantId: t}", "objectStore.azure.account"),
            ("azure: {account: shop, clientId: c, tenantId: t}, google: {}", "objectStore.google"),
            ("google: {}, region: eu", "objectStore.region"),
            ("google: {}, pathStyle: false", "objectStore.pathStyle"),
            ("google: {}, credentialsSecretRef: {name: keys, accessKeyIdKey: id}", "objectStore.credentialsSecretRef"),
        ] {
            let said = problem(&format!("endpoint: 'https://cloud', {fields}"));
            assert!(said.contains(named), "{fields}: {said}");
        }
    }

    #[test]
    fn jobs_ask_for_no_more_than_they_may_use() {
        let with = |request: &str| {
            let resources =
                format!("resources: {{requests: {{memory: {request}}}, limits: {{memory: 1Gi, cpu: '1'}}}}");
            format!(
                "{{instances: 1, storage: {{size: 1Gi}}, backup: {{objectStore: {{bucket: backups, endpoint: 'https://s3'}}, {resources}}}}}"
            )
        };
        assert!(validate(&with("1024Mi")).is_ok());
        let said = validate(&with("2Gi")).unwrap_err().to_string();
        assert!(said.starts_with("spec.backup.resources.requests.memory: is above limits.memory"), "{said}");
    }

    #[test]
    fn parallelism_reaches_the_instances_only_where_it_is_set() {
        let with = |field: &str| spec("endpoint: 'https://s3'").replace("backup: {", &format!("backup: {{{field}"));
        let told = |field: &str| json!(build_instance_config(&validated(&with(field)), 1));
        assert_eq!(told("parallelism: 8, ")["parallelism"], 8);
        assert_eq!(told("").get("parallelism"), None);
        let said = validate(&with("parallelism: 0, ")).unwrap_err().to_string();
        assert!(said.starts_with("spec.backup.parallelism: is 0, but must be 1 to 128"), "{said}");
    }

    #[test]
    fn without_a_secret_pods_are_told_of_no_folder() {
        let store = validated(&spec("endpoint: 'https://s3'")).store.unwrap();
        assert_eq!((store.config.credentials_dir.as_str(), store.credentials_secret.as_str()), ("", ""));
    }

    #[test]
    fn plain_http_leaves_the_cluster_only_where_that_is_said() {
        let credentials = "credentialsSecretRef: {name: minio}";
        for inside in ["http://minio:9000", "http://minio.web.svc", "http://127.0.0.1:9000", "http://[::1]"] {
            config(&format!("endpoint: '{inside}', {credentials}"));
        }
        for outside in ["http://192.0.2.20:9000", "http://nas.example", "http://[fd00::20]:9000"] {
            let said = problem(&format!("endpoint: '{outside}', {credentials}"));
            assert!(said.contains("objectStore.endpoint") && said.contains("allowHttp: true"), "{said}");
            assert!(problem(&format!("endpoint: '{outside}', allowHttp: false, {credentials}")).contains("allowHttp"));
            config(&format!("endpoint: '{outside}', allowHttp: true, {credentials}"));
        }
        assert!(problem("endpoint: 'http://a b', allowHttp: true").contains("endpoint"), "it is still an address");
    }
}
