//! A role as somebody declared it, in the words of the agent, and the Secrets that its applications get. Pure.

use pgherd_core::postgres::roles::{Access, RoleAttributes, WantedDatabase, WantedExtension, WantedRole};
use pgherd_crds::{
    PostgresClusterSpec, PostgresRoleSpec, names,
    v1alpha1::{
        postgres_cluster::LocaleProvider,
        role::{ClusterRole, DatabaseAccess, PasswordPolicy, RoleDatabase, RoleDefinition, RoleSecret},
    },
};

/// The database of a connection Secret whose role has none of its own.
const NO_DATABASE: &str = "postgres";
/// The role whose Secret is `<cluster>-app`, and its database.
pub(super) const APP: &str = "app";

/// A role and what belongs to it in Kubernetes.
#[derive(Clone)]
pub struct Declared {
    /// The role, still without its password.
    pub wanted: WantedRole,
    /// The user's Secret with the password; none: pgherd makes one.
    pub password_secret: Option<String>,
    /// The connection Secrets; none for a role that can't log in.
    pub secrets: Vec<ConnectionSecret>,
    /// Where they lead, and which further keys they have.
    pub secret_settings: Option<RoleSecret>,
}

/// How an application connects to one database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionSecret {
    pub name: String,
    pub database: String,
}

/// Whether one of the spec's roles has a database of its own: then a new cluster needs no role `app`.
#[must_use]
pub fn has_owner(spec: &PostgresClusterSpec) -> bool {
    spec.roles.iter().flatten().any(owns_database)
}

fn owns_database(role: &ClusterRole) -> bool {
    find_owned_database(role).is_some()
}

fn find_owned_database(role: &ClusterRole) -> Option<&RoleDatabase> {
    let owns = |database: &&RoleDatabase| database.access.unwrap_or_default() == DatabaseAccess::Owner;
    role.definition.databases.iter().flatten().find(owns)
}

/// The Secret of the cluster's application: that of the first role that owns a database, else of the role `app`.
#[must_use]
pub fn find_app_secret(cluster: &str, spec: &PostgresClusterSpec) -> Option<String> {
    match spec.roles.iter().flatten().find(|role| owns_database(role)) {
        Some(role) => declare_cluster_role(cluster, role).secrets.into_iter().next().map(|secret| secret.name),
        None => Some(names::app_secret(cluster)),
    }
}

/// The database of the cluster's application: the first one that a role owns, else `app`.
#[must_use]
pub fn find_app_database(spec: &PostgresClusterSpec) -> &str {
    let owned = spec.roles.iter().flatten().find_map(find_owned_database);
    owned.map_or(APP, |database| &database.name)
}

/// The roles of `spec.roles` whose passwords something else rotates.
#[must_use]
pub fn find_external_passwords(spec: &PostgresClusterSpec) -> Vec<String> {
    spec.roles.iter().flatten().filter(|role| is_external(&role.definition)).map(|role| role.name.clone()).collect()
}

/// The roles whose passwords pgherd generates and keeps. The role `app` is one of them even if the spec does not name it.
#[must_use]
pub fn list_generated_passwords(spec: &PostgresClusterSpec) -> Vec<String> {
    let roles = spec.roles.as_deref().unwrap_or_default();
    let is_generated =
        |role: &RoleDefinition| role.login != Some(false) && role.password_secret_ref.is_none() && !is_external(role);
    let has_implied_app = !has_owner(spec) && roles.iter().all(|role| role.name != APP);
    let declared = roles.iter().filter(|role| is_generated(&role.definition)).map(|role| role.name.clone());
    declared.chain(has_implied_app.then(|| APP.to_owned())).collect()
}

fn is_external(definition: &RoleDefinition) -> bool {
    definition.password_policy == Some(PasswordPolicy::External)
}

/// A role of `spec.roles`.
#[must_use]
pub fn declare_cluster_role(cluster: &str, role: &ClusterRole) -> Declared {
    let mut declared = declare(cluster, &role.name, &role.definition, false);
    let attributes = &mut declared.wanted.attributes;
    attributes.superuser = role.superuser;
    attributes.createdb = role.createdb;
    attributes.createrole = role.createrole;
    attributes.replication = role.replication;
    attributes.bypassrls = role.bypassrls;
    declared
}

/// The role of a PostgresRole called `object`.
#[must_use]
pub fn declare_role(object: &str, spec: &PostgresRoleSpec) -> Declared {
    declare(&spec.cluster_ref.name, spec.name.as_deref().unwrap_or(object), &spec.definition, true)
}

fn declare(cluster: &str, name: &str, definition: &RoleDefinition, ordinary: bool) -> Declared {
    let databases: Vec<WantedDatabase> = definition.databases.iter().flatten().map(declare_database).collect();
    let logs_in = definition.login.unwrap_or(true);
    let mut of_secrets: Vec<String> = databases.iter().map(|database| database.name.clone()).collect();
    if of_secrets.is_empty() {
        // Agents make the application's database from that Secret, and refuse `postgres` there.
        of_secrets.push(if name == APP { APP } else { NO_DATABASE }.to_owned());
    }
    let (connects_to, databases) = databases.into_iter().partition(|database| database.access == Access::Connect);
    let secrets = of_secrets
        .into_iter()
        .enumerate()
        .map(|(index, database)| ConnectionSecret { name: name_secret(cluster, name, index, &database), database });
    Declared {
        password_secret: definition.password_secret_ref.as_ref().map(|reference| reference.name.clone()),
        secret_settings: definition.secret.clone(),
        secrets: if logs_in { secrets.collect() } else { Vec::new() },
        wanted: WantedRole {
            name: name.to_owned(),
            password: None,
            first_password: None,
            has_external_password: is_external(definition),
            attributes: RoleAttributes {
                login: definition.login,
                connection_limit: definition.connection_limit,
                valid_until: definition.valid_until.clone(),
                ..RoleAttributes::default()
            },
            in_roles: definition.in_roles.clone().unwrap_or_default(),
            databases,
            connects_to,
            ordinary,
        },
    }
}

fn declare_database(database: &RoleDatabase) -> WantedDatabase {
    let provider = |provider| match provider {
        LocaleProvider::Libc => "libc",
        LocaleProvider::Icu => "icu",
        LocaleProvider::Builtin => "builtin",
    };
    WantedDatabase {
        name: database.name.clone(),
        access: match database.access.unwrap_or_default() {
            DatabaseAccess::Owner => Access::Owner,
            DatabaseAccess::Connect => Access::Connect,
            DatabaseAccess::ReadOnly => Access::ReadOnly,
            DatabaseAccess::ReadWrite => Access::ReadWrite,
        },
        extensions: database
            .extensions
            .iter()
            .flatten()
            .map(|extension| WantedExtension {
                name: extension.name.clone(),
                schema: extension.schema.clone(),
                version: extension.version.clone(),
            })
            .collect(),
        schemas: database.schemas.clone().unwrap_or_default(),
        connection_limit: database.connection_limit,
        encoding: database.encoding.clone(),
        locale_provider: database.locale_provider.map(|chosen| provider(chosen).to_owned()),
        locale: database.locale.clone(),
    }
}

/// `<cluster>-app` for the role `app`, else `<cluster>-<role>-app`; from the second database on with its name behind.
fn name_secret(cluster: &str, role: &str, index: usize, database: &str) -> String {
    let first = if role == APP { names::app_secret(cluster) } else { format!("{cluster}-{}-app", plain(role)) };
    if index == 0 { first } else { format!("{first}-{}", plain(database)) }
}

/// With `-` for what the name of an object can't have.
fn plain(name: &str) -> String {
    let allowed = |c: char| if c.is_ascii_lowercase() || c.is_ascii_digit() { c } else { '-' };
    let text: String = name.to_lowercase().chars().map(allowed).collect();
    let text = text.trim_matches('-');
    if text.is_empty() { "role".to_owned() } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(yaml: &str) -> ClusterRole {
        yaml_serde::from_str(yaml).unwrap()
    }

    fn secrets(yaml: &str) -> Vec<(String, String)> {
        let declared = declare_cluster_role("shop", &role(yaml));
        declared.secrets.into_iter().map(|secret| (secret.name, secret.database)).collect()
    }

    #[test]
    fn each_database_has_a_secret_that_kubernetes_can_name() {
        let pair = |name: &str, database: &str| (name.to_owned(), database.to_owned());
        assert_eq!(secrets("{name: app, databases: [{name: app}]}"), [pair("shop-app", "app")]);
        assert_eq!(
            secrets("{name: Größe_x, databases: [{name: one}, {name: Two_2}]}"),
            [pair("shop-gr--e-x-app", "one"), pair("shop-gr--e-x-app-two-2", "Two_2")]
        );
        assert_eq!(secrets("{name: capture, replication: true}"), [pair("shop-capture-app", "postgres")]);
        assert_eq!(secrets("{name: app, passwordPolicy: External}"), [pair("shop-app", "app")]);
        assert_eq!(secrets("{name: team, login: false}"), []);
    }

    #[test]
    fn a_database_that_a_role_only_connects_to_has_a_secret_and_is_hidden_from_older_agents() {
        let web = "{name: web, databases: [{name: shop, access: Connect}, {name: own}]}";
        assert_eq!(secrets(web)[0], ("shop-web-app".to_owned(), "shop".to_owned()));
        let sent = serde_json::to_value(declare_cluster_role("shop", &role(web)).wanted).unwrap();
        assert!(!sent["databases"].to_string().contains("Connect") && sent["connectsTo"][0]["name"] == "shop");
    }

    #[test]
    fn only_the_cluster_itself_gives_power() {
        let declared = declare_cluster_role("shop", &role("{name: dba, superuser: true, inRoles: [pg_monitor]}"));
        assert!(!declared.wanted.ordinary && declared.wanted.attributes.superuser == Some(true));
        let spec = "{clusterRef: {name: shop}, databases: [{name: wiki, access: ReadOnly}]}";
        let declared = declare_role("wiki", &yaml_serde::from_str(spec).unwrap());
        assert!(declared.wanted.ordinary && declared.wanted.name == "wiki");
        assert_eq!(declared.wanted.databases[0].access, Access::ReadOnly);
    }

    #[test]
    fn a_role_that_only_reads_leaves_the_cluster_its_own_application() {
        let spec = |roles: &str| -> PostgresClusterSpec {
            yaml_serde::from_str(&format!("{{instances: 1, storage: {{size: 1Gi}}, roles: {roles}}}")).unwrap()
        };
        assert!(has_owner(&spec("[{name: wiki, databases: [{name: wiki}]}]")));
        assert!(!has_owner(&spec("[{name: report, databases: [{name: app, access: ReadOnly}]}]")));
        assert!(!has_owner(&spec("[]")));
    }
}
