//! Translates roles, databases and the SQL that sets them up.

use serde_json::{Value, json};

use super::{
    Start, scripts,
    source::{Field, FieldVerdict, Kind, Source, push, set},
};
use crate::json::Fields;

const ATTRIBUTES: &[&str] = &[
    "login",
    "superuser",
    "createdb",
    "createrole",
    "replication",
    "bypassrls",
    "connectionLimit",
    "validUntil",
    "inRoles",
];
const PASSWORD: &str = "passwordSecretRef.name";
/// Every server has these databases, so nobody declares them.
const BUILT_IN: [&str; 3] = ["postgres", "template0", "template1"];

/// The database that CloudNativePG has created at the beginning.
pub(super) struct Application<'a> {
    pub database: &'a str,
    pub owner: &'a str,
}

pub(super) fn convert<'a>(
    source: &'a Source,
    all: &[Source],
    spec: &mut Value,
    name: &str,
    start: Start,
) -> Application<'a> {
    let old = source.spec();
    let first = old.get("bootstrap").entries().pop().map_or_else(|| old.get("bootstrap.initdb"), |(_, way)| way);
    let database = first.get("database").take_text().unwrap_or("app");
    let owner = first.get("owner").take_text().unwrap_or(database);
    let mut roles = vec![json!({"name": owner})];
    first.rename(&mut roles[0], &[("secret.name", PASSWORD)]);
    if BUILT_IN.contains(&database) {
        first.get("database").note(
            FieldVerdict::Differs,
            "pgherd does not manage this database. Unless a role owns another one, it adds the role app with the database app.",
        );
    } else {
        roles[0]["databases"] = json!([{"name": database}]);
    }
    let secret = if owner == "app" {
        format!("the Secret {name}-app")
    } else {
        format!("the Secret {name}-{}-app", owner.to_lowercase().replace('_', "-"))
    };
    source
        .root()
        .note(FieldVerdict::Differs, format!("Clients find their login in {secret}, which has no key fqdn-uri."));

    for role in list_present(old.get("managed.roles").items()) {
        let Some(name) = role.get("name").take_text() else { continue };
        let new = find_or_add(&mut roles, name);
        set(new, "login", false);
        role.copy(new, ATTRIBUTES);
        role.rename(new, &[("passwordSecret.name", PASSWORD)]);
    }
    if old.get("enableSuperuserAccess").take_if(true) {
        convert_superuser(source, &mut roles, start);
    }
    for database in list_present(source.list_related(all, Kind::Database).into_iter().map(Source::spec).collect()) {
        convert_database(&database, &mut roles);
    }
    if owner == "postgres" && start == Start::Empty && roles[0].at(PASSWORD).is_null() {
        set(&mut roles[0], PASSWORD, format!("{name}-superuser-password"));
        first.get("owner").note(
            FieldVerdict::NeedsYou,
            format!("pgherd generates no password for the superuser. Create the Secret {name}-superuser-password with the key password."),
        );
    }
    set(spec, "roles", roles);
    Application { database, owner }
}

/// Returns the ConfigMap with the scripts, if the Cluster has SQL in its spec.
pub(super) fn convert_initdb(source: &Source, spec: &mut Value, name: &str, database: &str) -> Option<Value> {
    let initdb = source.spec().get("bootstrap.initdb");
    // CloudNativePG's default locale is C.
    let mut settings = json!({"locale": "C"});
    initdb.copy(&mut settings, &["walSegmentSize"]);
    convert_locale(&initdb, &mut settings);
    set(spec, "bootstrap.initdb", settings);

    let map_name = format!("{name}-initial-sql");
    let data = scripts::convert(&initdb, spec, database, &map_name);
    let mut map = source.build_object("ConfigMap", &map_name, Value::Null);
    set(&mut map, "apiVersion", "v1");
    set(&mut map, "data", data);
    map.get("data").is_some().then_some(map)
}

/// pgherd generates no password for the superuser, and CloudNativePG deletes its own Secret together with the Cluster.
fn convert_superuser(source: &Source, roles: &mut Vec<Value>, start: Start) {
    let old = source.spec();
    match old.get("superuserSecret.name").take_text() {
        Some(secret) => set(find_or_add(roles, "postgres"), PASSWORD, secret),
        // It gets a copy of its present password.
        None if start != Start::Empty => set(find_or_add(roles, "postgres"), "name", "postgres"),
        None => old.get("enableSuperuserAccess").note(
            FieldVerdict::NeedsYou,
            "Put a password into a Secret, and add the role postgres with that passwordSecretRef.",
        ),
    }
}

fn list_present(fields: Vec<Field<'_>>) -> Vec<Field<'_>> {
    let (absent, present): (Vec<_>, _) = fields.into_iter().partition(|field| field.value["ensure"] == "absent");
    for field in absent {
        field.refuse("pgherd drops nothing. If it still exists, drop it with SQL.");
    }
    present
}

fn find_or_add<'a>(list: &'a mut Vec<Value>, name: &str) -> &'a mut Value {
    let index = list.iter().position(|item| item["name"] == name).unwrap_or_else(|| {
        list.push(json!({"name": name}));
        list.len() - 1
    });
    &mut list[index]
}

fn convert_database(old: &Field<'_>, roles: &mut Vec<Value>) {
    let (Some(name), Some(owner)) = (old.get("name").take_text(), old.get("owner").take_text()) else {
        return old.refuse("Give it a name and an owner.");
    };
    // Declaring the superuser would let it log in over the network.
    if owner == "postgres" {
        return old.refuse("The superuser owns this database. Give it another owner, or create it with SQL.");
    }
    let role = find_or_add(roles, owner);
    let mut databases = role.items("databases").to_vec();
    let new = find_or_add(&mut databases, name);
    old.copy(new, &["connectionLimit"]);
    convert_locale(old, new);
    for extension in list_present(old.get("extensions").items()) {
        let mut entry = json!({});
        extension.copy(&mut entry, &["name", "schema", "version"]);
        push(new, "extensions", entry);
    }
    for schema in list_present(old.get("schemas").items()) {
        schema.get("owner").take_if(owner);
        push(new, "schemas", schema.get("name").take());
    }
    set(role, "databases", databases);
}

/// pgherd has one locale for a database. The one that sorts the text wins, and any other is reported.
fn convert_locale(old: &Field<'_>, new: &mut Value) {
    old.copy(new, &["encoding", "localeProvider"]);
    let fields = match old.value.text("localeProvider") {
        "" | "libc" => ["localeCollate", "locale", "icuLocale", "builtinLocale"],
        _ => ["icuLocale", "builtinLocale", "locale", "localeCollate"],
    };
    if let Some(locale) = fields.iter().find_map(|field| old.value.given(field)) {
        set(new, "locale", locale);
        for field in fields.into_iter().chain(["localeCType"]) {
            old.get(field).take_if(locale);
        }
    }
}
