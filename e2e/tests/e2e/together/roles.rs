//! An application's own role and database, from its first start; a rotated password; a PostgresRole from another folder; a restore; plain clients.

mod revoked;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::{major, psql},
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    checks::{NOW, claim, take_backup},
    in_namespace, manifests,
};

/// Characters that end a string, a URI, a path or a shell word.
const ODD: &str = "p@ss/w#rd,=:%";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn an_application_has_its_own_role_database_and_secret() -> Result<()> {
    in_namespace("e2e-roles", async |client, namespace| {
        let vault = "apiVersion: v1\nkind: Secret\nmetadata: {name: login-db}\ntype: kubernetes.io/basic-auth\n\
                     stringData: {username: login, password: \"first=one,two:three%\"}\n";
        let roles = "  roles:\n  - name: login\n    passwordSecretRef: {name: login-db}\n    databases: [{name: login, extensions: \
                     [{name: absent}, {name: pg_trgm}]}]\n  - {name: postgres, passwordSecretRef: {name: login-db}}\n";
        apply(namespace, vault).await?;
        apply(namespace, &manifests::cluster("c", 1, &(manifests::backup_to_store() + roles))).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let status = cluster.wait_ready(1).await?;
        claim(status.app_secret.as_deref() == Some("c-login-app"), || format!("the Secret is {:?}", status.app_secret))?;
        // Ready means that the application can log in.
        let extensions = "SELECT current_user || ' ' || string_agg(extname, ',') FROM pg_extension WHERE extname LIKE 'pg_trgm'";
        claim_answer(namespace, "c-login-app", extensions, "login pg_trgm").await?;
        claim_answer(namespace, "c-postgres-app", "SELECT current_setting('is_superuser')", "on").await?;
        wait_event(namespace, "RoleRefused", "the image has no extension \"absent\"").await?;
        take_backup(client, namespace, "before", "c").await?;
        let before = psql(namespace, "c-0", "login", NOW).await?;
        let patch = format!("{{\"stringData\": {{\"password\": \"{ODD}\"}}}}");
        kubectl(namespace, &["patch", "secret", "login-db", "--type=merge", "-p", &patch]).await?;
        until("the connection Secret to follow the new password", TIMEOUT, async || {
            let password = read_key(namespace, "c-login-app", "password").await?;
            Ok(if password == ODD { Polled::Done(()) } else { Polled::NotYet(format!("{} characters", password.len())) })
        })
        .await?;
        claim_answer(namespace, "c-login-app", "SELECT current_database()", "login").await?;
        wait_event(namespace, "PasswordReplaced", "\"login\"").await?;
        check_uri(namespace).await?;
        check_in_pod(namespace).await?;
        check_role_of_its_own(namespace).await?;
        check_restore(&cluster, &before).await?;
        check_plain_client(namespace).await
    })
    .await
}

/// The strings of the Secret have the new password as well.
async fn check_uri(namespace: &str) -> Result<()> {
    let uri = read_key(namespace, "c-login-app", "uri").await?;
    let query = ["exec", "c-0", "-c", "postgres", "--", "psql", "-XAtwq", "-d", &uri, "-c", "SELECT current_user"];
    let user = kubectl(namespace, &query).await?;
    claim(user.trim() == "login", || format!("by its URI somebody is {user}"))
}

/// Once a cluster that was restored to before a new password and a new role is Ready, it has both.
async fn check_restore(cluster: &Cluster, time: &str) -> Result<()> {
    let namespace = &cluster.namespace;
    let login = json!({"name": "login", "passwordSecretRef": {"name": "login-db"}, "databases": [{"name": "login"}]});
    cluster.patch(json!({"spec": {"roles": [login, {"name": "late", "databases": [{"name": "late"}]}]}})).await?;
    cluster.wait_ready(1).await?;
    claim_answer(namespace, "c-late-app", "CREATE TABLE undone ()", "").await?;
    cluster.patch(json!({"spec": {"restore": {"id": "a", "target": {"time": time}}}})).await?;
    until("the restore", TIMEOUT, async || {
        let restore = cluster.status().await?.restore.unwrap_or_default();
        Ok(if restore.phase.as_str() == "Completed" {
            Polled::Done(())
        } else {
            Polled::NotYet(format!("{restore:?}"))
        })
    })
    .await?;
    cluster.wait_ready(1).await?;
    claim_answer(namespace, "c-late-app", "SELECT to_regclass('undone') IS NULL", "t").await?;
    check_uri(namespace).await
}

/// In the pod a role needs no password.
async fn check_in_pod(namespace: &str) -> Result<()> {
    // An older one lets in the superuser alone.
    if major() == "15" {
        return Ok(());
    }
    let query = ["exec", "c-0", "-c", "postgres", "--", "psql", "-XAtwq", "-U", "login", "-c", "SELECT current_user"];
    let user = kubectl(namespace, &query).await?;
    claim(user.trim() == "login", || format!("in the pod somebody is {user}"))
}

/// An application that is declared apart from the cluster.
async fn check_role_of_its_own(namespace: &str) -> Result<()> {
    let role = |policy: &str| {
        format!(
            "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresRole\nmetadata: {{name: wiki}}\nspec:\n  clusterRef: {{name: c}}\n  \
             databases: [{{name: wiki}}]\n  deletionPolicy: {policy}\n"
        )
    };
    apply(namespace, &role("Delete")).await?;
    kubectl(namespace, &["wait", "postgresrole/wiki", "--for=condition=Ready", "--timeout=60s"]).await?;
    let secret = kubectl(namespace, &["get", "postgresrole", "wiki", "-o", "jsonpath={.status.binding.name}"]).await?;
    claim(secret == "c-wiki-app", || format!("the PostgresRole's Secret is {secret}"))?;
    claim_answer(namespace, &secret, "SELECT current_user || ' ' || current_database()", "wiki wiki").await?;
    kubectl(namespace, &["delete", "postgresrole", "wiki", "--timeout=60s"]).await?;
    claim_answer(namespace, "c-login-app", "SELECT count(*) FROM pg_database WHERE datname = 'wiki'", "0").await
}

/// The role `app` of a cluster without `spec.roles`: no PostgresRole drops it, and the spec can leave its password to others.
pub(super) async fn check_app_role(namespace: &str, cluster: &Cluster) -> Result<()> {
    let (name, pod) = (&cluster.name, cluster.primary().await?);
    let role = format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresRole\nmetadata: {{name: app}}\nspec: {{clusterRef: {{name: {name}}}, deletionPolicy: Delete}}\n"
    );
    apply(namespace, &role).await?;
    kubectl(namespace, &["wait", "postgresrole/app", "--for=condition=Ready", "--timeout=60s"]).await?;
    kubectl(namespace, &["delete", "postgresrole", "app", "--timeout=60s"]).await?;
    wait_event(namespace, "RoleKept", "\"app\"").await?;
    cluster.patch(json!({"spec": {"roles": [{"name": "app", "passwordPolicy": "External"}]}})).await?;
    cluster.wait_condition("RolesCurrent", "True").await?;
    psql(namespace, &pod, "app", "ALTER ROLE app PASSWORD 'rotated'").await?;
    let verifier = "SELECT md5(rolpassword) FROM pg_authid WHERE rolname = 'app'";
    let (rotated, term) = (psql(namespace, &pod, "app", verifier).await?, cluster.status().await?.term);
    kubectl(namespace, &["delete", "pod", &pod]).await?;
    until("the instance to be primary again", TIMEOUT, async || {
        let now = cluster.status().await?.term;
        Ok(if now > term { Polled::Done(()) } else { Polled::NotYet(format!("term {now:?}")) })
    })
    .await?;
    cluster.wait_ready(1).await?;
    claim(psql(namespace, &pod, "app", verifier).await? == rotated, || "the rotated password was replaced".to_owned())
}

async fn wait_event(namespace: &str, reason: &str, words: &str) -> Result<()> {
    until(&format!("an Event {reason} with {words}"), TIMEOUT, async || {
        let reason = format!("reason={reason}");
        let notes =
            kubectl(namespace, &["get", "events", "--field-selector", &reason, "-o", "jsonpath={.items[*].message}"])
                .await?;
        Ok(if notes.contains(words) { Polled::Done(()) } else { Polled::NotYet(notes) })
    })
    .await
}

/// A client without TLS is refused, which an Event explains, until the spec lets it in.
async fn check_plain_client(namespace: &str) -> Result<()> {
    let plain = "PGSSLMODE=disable";
    let refused = ask(namespace, "c-login-app", "SELECT 1", plain).await;
    claim(refused.is_err(), || "a client without TLS was let in".to_owned())?;
    wait_event(namespace, "PlainConnectionRefused", "spec.tls.mode: Optional").await?;
    let patch = r#"{"spec": {"tls": {"mode": "Optional"}}}"#;
    kubectl(namespace, &["patch", "pgc", "c", "--type=merge", "-p", patch]).await?;
    until("a client without TLS to be let in", TIMEOUT, async || {
        Ok(match ask(namespace, "c-login-app", "SELECT 1", plain).await {
            Ok(answer) if answer == "1" => Polled::Done(()),
            Ok(answer) => Polled::NotYet(answer),
            Err(error) => Polled::NotYet(error.to_string()),
        })
    })
    .await
}

pub(super) async fn read_key(namespace: &str, secret: &str, key: &str) -> Result<String> {
    let template = format!("{{{{index .data \"{key}\" | base64decode}}}}");
    kubectl(namespace, &["get", "secret", secret, "-o", &format!("go-template={template}")]).await
}

async fn claim_answer(namespace: &str, secret: &str, query: &str, expected: &str) -> Result<()> {
    let answer = ask(namespace, secret, query, "PGSSLMODE=require").await?;
    claim(answer == expected, || format!("{secret}: {query} says {answer}, not {expected}"))
}

/// Asks as an application does, by the Secret's own words: through the Service, from the pod that has psql.
async fn ask(namespace: &str, secret: &str, query: &str, tls: &str) -> Result<String> {
    let mut environment = vec![tls.to_owned()];
    for (name, key) in [
        ("PGHOST", "host"),
        ("PGPORT", "port"),
        ("PGUSER", "user"),
        ("PGDATABASE", "dbname"),
        ("PGPASSWORD", "password"),
    ] {
        environment.push(format!("{name}={}", read_key(namespace, secret, key).await?));
    }
    let mut arguments = vec!["exec", "c-0", "-c", "postgres", "--", "env"];
    arguments.extend(environment.iter().map(String::as_str));
    arguments.extend(["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-c", query]);
    Ok(kubectl(namespace, &arguments).await?.trim().to_owned())
}
