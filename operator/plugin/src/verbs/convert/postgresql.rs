//! Translates the image, the parameters and the access rules. The operator's own checks decide which of them pgherd accepts.

use std::collections::BTreeMap;

use pgherd_core::postgres::{
    hba::{list_lacking_forms, validate_hba},
    modules::list_unloaded,
    parameters::{normalize_parameters, validate_parameters},
};
use serde_json::{Value, json};

use super::source::{Field, Verdict, push, set};
use crate::json::Fields;

const VERSIONS: std::ops::RangeInclusive<i64> = 15..=19;
/// CloudNativePG's defaults where pgherd has others.
const DEFAULTS: [(&str, &str); 4] = [
    ("wal_level", "logical"),
    ("max_worker_processes", "32"),
    ("max_parallel_workers", "32"),
    ("max_replication_slots", "32"),
];
/// CloudNativePG writes parameters with these beginnings into every Cluster, for its own work.
const INTERNAL: &[&str] = &[
    "archive_mode",
    "log_destination",
    "log_directory",
    "log_filename",
    "log_rotation_",
    "log_truncate_",
    "logging_collector",
];
/// It also writes these values, which nobody has chosen.
const FILLED_IN: &[(&str, &str)] = &[
    ("archive_timeout", "5min"),
    ("dynamic_shared_memory_type", "posix"),
    ("shared_memory_type", "mmap"),
    ("shared_preload_libraries", ""),
    ("ssl_max_protocol_version", "TLSv1.3"),
    ("ssl_min_protocol_version", "TLSv1.3"),
    ("wal_keep_size", "512MB"),
    ("wal_receiver_timeout", "5s"),
    ("wal_sender_timeout", "5s"),
];
const PRELOAD: &str = "shared_preload_libraries";
/// CloudNativePG loads these modules when one of their parameters is set. The last two are not part of PostgreSQL.
const AUTOMATIC: [&str; 4] = ["auto_explain", "pg_stat_statements", "pgaudit", "pg_failover_slots"];

pub(super) fn convert(old: &Field<'_>, spec: &mut Value) {
    convert_image(old, spec);
    convert_parameters(&old.get("postgresql"), spec);
    for rule in old.get("postgresql.pg_hba").items() {
        match rule.take_text().map(convert_rule) {
            Some(Ok(Some(entry))) => push(spec, "postgresql.pgHba", entry),
            Some(Ok(None)) => rule.note(Verdict::NotNeeded, ""),
            Some(Err(why)) => rule.refuse(format!("The rule is left out, which changes who can log in. {why}")),
            None => {}
        }
    }
    for extension in old.get("postgresql.extensions").items() {
        let mut new = json!({});
        extension.rename(
            &mut new,
            &[("name", "name"), ("image.reference", "image"), ("ld_library_path", "systemLibraries")],
        );
        for (old_field, new_field) in [("dynamic_library_path", "libFolder"), ("extension_control_path", "shareFolder")]
        {
            // A further folder is reported as a field that was not translated.
            let folder = extension.get(old_field).items().first().and_then(Field::take_text);
            set(&mut new, new_field, folder.map(|folder| folder.trim_matches('/')));
        }
        match new.get("image") {
            Some(_) => push(spec, "postgresql.extensionImages", new),
            None => extension.refuse("Name its image in postgresql.extensionImages."),
        }
    }
}

/// The image stays, because it has the extensions and the sort order that the data needs.
fn convert_image(old: &Field<'_>, spec: &mut Value) {
    let (image, catalog) = (old.get("imageName"), old.get("imageCatalogRef"));
    if let Some(name) = image.take_text() {
        match read_major(name).filter(|major| VERSIONS.contains(major)) {
            Some(major) => {
                set(spec, "version", major);
                set(spec, "image", name);
            }
            None => {
                image.refuse("Its tag names no PostgreSQL from 15 to 19. Set version, and image if you need this one.")
            }
        }
    } else if catalog.value.is_object() {
        set(spec, "version", catalog.value.number("major").filter(|major| VERSIONS.contains(major)));
        catalog.refuse("pgherd has no image catalogs. Check version, and set image if you need the catalog's image.");
    } else {
        image.note(
            Verdict::NeedsYou,
            "The manifest names no image. Set version to the major version that the old cluster runs.",
        );
    }
}

fn read_major(image: &str) -> Option<i64> {
    let (_, tag) = image.split('@').next()?.rsplit('/').next()?.split_once(':')?;
    tag.trim_start_matches("pg").split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

fn convert_parameters(old: &Field<'_>, spec: &mut Value) {
    let mut parameters = BTreeMap::from(DEFAULTS.map(|(name, value)| (name.to_owned(), value.to_owned())));
    for (name, field) in old.get("parameters").entries() {
        let value = match field.take() {
            Value::Null => continue,
            Value::String(text) => text,
            other => other.to_string(),
        };
        if INTERNAL.iter().any(|start| name.starts_with(start)) || FILLED_IN.contains(&(name, &value)) {
            field.note(Verdict::NotNeeded, "");
            continue;
        }
        let one = BTreeMap::from([(name.to_owned(), value)]);
        match validate_parameters(&one).err().and_then(|mut errors| errors.pop()) {
            Some(error) => field.refuse(format!("It is left out: {}; {}.", error.why, error.fix)),
            None => parameters.extend(normalize_parameters(&one)),
        }
    }
    let listed = old.get(PRELOAD);
    for library in listed.items().iter().filter_map(Field::take_text) {
        preload(&mut parameters, library.trim_end_matches(".so"));
    }
    let unloaded: Vec<&str> = list_unloaded(&parameters).into_iter().map(|(module, _)| module).collect();
    for module in unloaded.into_iter().filter(|module| AUTOMATIC.contains(module)) {
        preload(&mut parameters, module);
        if AUTOMATIC[2..].contains(&module) && spec.get("image").is_none() {
            listed.note(
                Verdict::NeedsYou,
                format!("pgherd's default image lacks {module}. Set image to one that has it."),
            );
        }
        if matches!(module, "pg_stat_statements" | "pgaudit") {
            listed.note(
                Verdict::Differs,
                format!("{module} is loaded. To create its extension too, list it in roles[].databases[].extensions."),
            );
        }
    }
    set(spec, "postgresql.parameters", json!(parameters));
}

fn preload(parameters: &mut BTreeMap<String, String>, library: &str) {
    let list = parameters.entry(PRELOAD.to_owned()).or_default();
    list.extend([if list.is_empty() { "" } else { "," }, library]);
}

/// None for a comment, and for a rule that only demands TLS.
fn convert_rule(line: &str) -> Result<Option<Value>, String> {
    let columns: Vec<&str> = line.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
    let entry = match columns[..] {
        [] | ["hostnossl", _, _, _, "reject"] => return Ok(None),
        ["host" | "hostssl", database, user, address, method] => {
            json!({"database": database, "user": user, "address": address, "method": method})
        }
        _ => return Err("postgresql.pgHba takes rules of the types host and hostssl, without options.".to_owned()),
    };
    let Ok(typed) = serde_json::from_value(entry.clone()).map(|typed| [typed]) else {
        return Err("pgherd has the methods scram-sha-256, md5, cert and reject.".to_owned());
    };
    let errors = validate_hba(&typed).err().unwrap_or_default();
    errors
        .iter()
        .map(|error| format!("{}; {}.", error.why, error.fix))
        .chain(list_lacking_forms(&typed))
        .next()
        .map_or(Ok(Some(entry)), Err)
}
