//! Translates the image, the parameters and the access rules. The operator's own checks decide which of them pgherd accepts.

use std::collections::BTreeMap;

use pgherd_core::postgres::{
    hba::{is_cidr, list_lacking_forms, validate_hba},
    modules::list_unloaded,
    parameters::{normalize_parameters, validate_parameters},
};
use serde_json::{Value, json};

use super::{
    source::{Field, FieldVerdict, Kind, Source, push, set},
    tls::split_rule,
};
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

pub(super) fn convert(source: &Source, all: &[Source], spec: &mut Value) {
    let old = source.spec();
    convert_image(source, all, spec);
    convert_parameters(&old.get("postgresql"), spec);
    for rule in old.get("postgresql.pg_hba").items() {
        if let ["host" | "hostssl", "replication", user, address, method] =
            split_rule(rule.value.as_str().unwrap_or_default())[..]
        {
            convert_replica(&rule, [user, address, method], spec);
            continue;
        }
        match rule.take_text().map(convert_rule) {
            Some(Ok(Some(entry))) => push(spec, "postgresql.pgHba", entry),
            Some(Ok(None)) => rule.note(FieldVerdict::NotNeeded, ""),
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
fn convert_image(source: &Source, all: &[Source], spec: &mut Value) {
    let (image, catalog) = (source.spec().get("imageName"), source.spec().get("imageCatalogRef"));
    // An exported Cluster says what it runs. During an update, its spec is ahead of that.
    let running = source.document.at("status.pgDataImageInfo");
    let (named, listed) = (image.take_text(), find_in_catalog(source, all));
    if let Some(name) = running.given("image").or(named).or(listed).or(source.document.given("status.image")) {
        let major = running.number("majorVersion").or(catalog.value.number("major")).or_else(|| read_major(name));
        catalog.take();
        match major.filter(|major| VERSIONS.contains(major)) {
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
        catalog.refuse("pgherd has no image catalogs. Add the catalog with -f, or check version and set image.");
    } else {
        image.note(
            FieldVerdict::NeedsYou,
            "The manifest names no image. Set version to the major version that the old cluster runs.",
        );
    }
}

fn find_in_catalog<'a>(source: &Source, all: &'a [Source]) -> Option<&'a str> {
    let reference = source.document.at("spec.imageCatalogRef");
    let catalog = all.iter().find(|other| {
        other.kind == Kind::ImageCatalog
            && other.document["kind"] == reference["kind"]
            && other.document.name() == reference.text("name")
            && (other.namespace == source.namespace || reference["kind"] == "ClusterImageCatalog")
    })?;
    catalog.root().take();
    catalog.document.items("spec.images").iter().find(|entry| entry["major"] == reference["major"])?.given("image")
}

/// The rule for a physical replica. In a move, this is the login by which the old cluster can follow the new one afterwards.
fn convert_replica(rule: &Field<'_>, [user, address, method]: [&str; 3], spec: &mut Value) {
    rule.take();
    let is_one_role = !matches!(user, "all" | "postgres") && !user.contains(['+', ',', '@', '/', '"']);
    let is_known_form =
        is_one_role && matches!(method, "scram-sha-256" | "md5") && (address == "all" || is_cidr(address));
    if user == "streaming_replica" || (method, user) == ("reject", "all") {
        rule.note(FieldVerdict::NotNeeded, "");
    } else if is_known_form && spec.get("outsideReplica").is_none() {
        set(spec, "outsideReplica.role", user);
        set(spec, "outsideReplica.address", (address != "all").then_some(address));
    } else {
        rule.refuse("The rule is left out. outsideReplica admits one role for physical replicas, by its password.");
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
            field.note(FieldVerdict::NotNeeded, "");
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
                FieldVerdict::NeedsYou,
                format!("pgherd's default image lacks {module}. Set image to one that has it."),
            );
        }
        if matches!(module, "pg_stat_statements" | "pgaudit") {
            listed.note(
                FieldVerdict::Differs,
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
    let entry = match split_rule(line)[..] {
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
