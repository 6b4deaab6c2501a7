//! Reads the texts of scripts from their Secrets and ConfigMaps.

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::{MAX_SCRIPT_BYTES, Script, ScriptsRequest},
    text_file::decode,
};
use pgherd_protocol::scripts::hash_text;
use serde::Serialize;

use crate::{
    context::declared_script::DeclaredScript,
    kubernetes::client::ApiClient,
    kubernetes::values::{Values, find_value, read_values},
};

/// The scripts up to the first one that can't be read.
#[derive(Default, Serialize)]
pub(super) struct Texts {
    pub(super) request: ScriptsRequest,
    /// Why the next script can't be read. The text is for the status.
    pub(super) unreadable: Option<String>,
    /// The checksums of the scripts with `run: EachCopy`, by name. A copy does not need them any more, so they may be missing.
    pub(super) of_copies: BTreeMap<String, String>,
}

pub(super) async fn read_texts(
    client: &ApiClient,
    namespace: &str,
    declared: &[DeclaredScript],
) -> Result<Texts, kube::Error> {
    let (mut texts, mut room) = (Texts::default(), MAX_SCRIPT_BYTES);
    // Scripts often are keys of one object, which is then read only once.
    let (mut last_read, mut values) = (None, None);
    for script in declared {
        if last_read != Some(&script.object) {
            values = read_values(client, namespace, &script.object).await?;
            last_read = Some(&script.object);
        }
        if script.is_for_copies() {
            if let Ok(text) = find_text(script, values.as_ref(), MAX_SCRIPT_BYTES) {
                texts.of_copies.insert(script.plan.name.clone(), hash_text(text));
            }
            continue;
        }
        match find_text(script, values.as_ref(), room) {
            Ok(text) => {
                room -= text.len();
                texts.request.scripts.push(Script { plan: script.plan.clone(), text: text.to_owned() });
            }
            Err(why) => {
                texts.unreadable = Some(format!("{} ({}): {why}", script.field, script.plan.name));
                break;
            }
        }
    }
    Ok(texts)
}

fn find_text<'a>(script: &DeclaredScript, values: Option<&'a Values>, room: usize) -> Result<&'a str, String> {
    let DeclaredScript { object, key, .. } = script;
    let bytes = find_value(values, object, key).map_err(|missing| missing.to_string())?;
    if bytes.len() > room {
        let limit = MAX_SCRIPT_BYTES >> 20;
        return Err(format!(
            "the scripts together are larger than {limit} MiB: remove those that have run from the spec"
        ));
    }
    decode(bytes).map_err(|error| format!("the key {key} of {object} can't be read, because {error}"))
}
