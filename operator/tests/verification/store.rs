//! What a user reads of a wrong endpoint.

use pgherd_backup::store::ObjectStore;
use pgherd_core::backup::record::StoreConfig;

use crate::{
    postgres::workspace,
    server::{Brand, Server},
};

#[tokio::test(flavor = "multi_thread")]
async fn plain_http_to_a_store_with_tls_names_the_fix() {
    let dir = workspace();
    let minio = Server::start(Brand::of_this_run(), dir.path()).await;
    let config = StoreConfig { endpoint: minio.config.endpoint.replace("https:", "http:"), ..minio.config.clone() };
    let said = ObjectStore::connect(&config).await.unwrap().probe().await.unwrap_err().to_string();
    assert!(said.contains("write https:// in endpoint"), "{said}");
}
