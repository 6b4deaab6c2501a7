//! Reads the user's Secrets and ConfigMaps by name. They carry no label of pgherd, so no watch shows them.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};

use super::client::ApiClient;
use crate::pod::files::ObjectName;

/// The content of a Secret or a ConfigMap, by key. It has no `Debug`, so that it can't get into a log.
pub struct Values(BTreeMap<String, Vec<u8>>);

/// What the spec refers to is not there.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Missing {
    #[error("{0} does not exist in this namespace: create it, or correct the name")]
    Object(ObjectName),
    #[error("{object} has no key {key} (it has: {keys}): add that key, or correct the reference")]
    Key { object: ObjectName, key: String, keys: String },
}

/// None if there is no such object.
pub async fn read_values(
    client: &ApiClient,
    namespace: &str,
    object: &ObjectName,
) -> Result<Option<Values>, kube::Error> {
    Ok(match object {
        ObjectName::Secret(name) => {
            let secret = client.get::<Secret>(namespace, name).await?;
            secret.map(|secret| Values(secret.data.into_iter().flatten().map(|(key, bytes)| (key, bytes.0)).collect()))
        }
        ObjectName::ConfigMap(name) => {
            let map = client.get::<ConfigMap>(namespace, name).await?;
            map.map(|map| {
                let texts = map.data.into_iter().flatten().map(|(key, text)| (key, text.into_bytes()));
                // kubectl puts a file that is not UTF-8 there.
                let others = map.binary_data.into_iter().flatten().map(|(key, bytes)| (key, bytes.0));
                Values(texts.chain(others).collect())
            })
        }
    })
}

/// The value of one key of what [`read_values`] has returned.
pub fn find_value<'a>(values: Option<&'a Values>, object: &ObjectName, key: &str) -> Result<&'a [u8], Missing> {
    let Values(values) = values.ok_or_else(|| Missing::Object(object.clone()))?;
    values.get(key).map(Vec::as_slice).ok_or_else(|| {
        let keys = values.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        Missing::Key { object: object.clone(), key: key.to_owned(), keys }
    })
}
