//! A right that leaves a manifest is revoked, also across a hibernation. A copy, a restore and a deleted PostgresRole revoke nothing.

use super::*;

/// The special attributes of `dba`, whether `report` can read the table, and the groups of `wiki`.
const RIGHTS: &str = "SELECT concat_ws(' ', CASE WHEN rolsuper THEN 'superuser' END, CASE WHEN rolcreatedb THEN 'createdb' END, \
    CASE WHEN has_table_privilege('report', 'public.t', 'SELECT') THEN 'reads' END, \
    (SELECT string_agg(roleid::regrole::text, ' ' ORDER BY roleid::regrole::text) FROM pg_auth_members WHERE member = 'wiki'::regrole)) \
    FROM pg_roles WHERE rolname = 'dba'";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_right_that_leaves_the_manifest_is_revoked() -> Result<()> {
    in_namespace("e2e-revoked", async |client, namespace| {
        let roles = "  roles:\n  - {name: dba, superuser: true, createdb: true}\n  - {name: a, login: false}\n  - {name: b, login: false}\n  \
                     - {name: report, databases: [{name: app, access: ReadOnly}]}\n";
        apply(namespace, &manifests::cluster("c", 1, &(manifests::backup_to_store() + roles))).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        psql(namespace, "c-0", "app", "SET ROLE app; CREATE TABLE public.t ()").await?;
        declare_wiki(namespace, "[a, b]").await?;
        wait_rights(&cluster, "superuser createdb reads a b").await?;
        declare_wiki(namespace, "[b]").await?;
        wait_rights(&cluster, "superuser createdb reads b").await?;
        kubectl(namespace, &["delete", "postgresrole", "wiki"]).await?;
        take_backup(client, namespace, "before", "c").await?;
        let before = psql(namespace, "c-0", "app", NOW).await?;

        let less = "  roles: [{name: dba}, {name: report}]\n".to_owned() + &manifests::recovery_from_object("before");
        apply(namespace, &manifests::cluster("copy", 1, &less)).await?;
        let copy = Cluster::new(client, namespace, "copy");
        copy.wait_ready(1).await?;
        copy.wait_condition("RolesCurrent", "True").await?;
        claim_rights(&copy, "superuser createdb reads b").await?;
        kubectl(namespace, &["delete", "pgc", "copy"]).await?;

        check_hibernation(&cluster).await?;
        check_restore_in_place(&cluster, &before).await
    })
    .await
}

async fn check_hibernation(cluster: &Cluster) -> Result<()> {
    cluster.scale(0).await?;
    cluster.wait_hibernated().await?;
    let report = json!({"name": "report", "databases": [{"name": "app", "access": "Connect"}]});
    cluster.patch(json!({"spec": {"roles": [{"name": "dba", "createdb": true}, report]}})).await?;
    cluster.scale(1).await?;
    cluster.wait_ready(1).await?;
    claim_rights(cluster, "createdb b").await?;
    wait_event(&cluster.namespace, "RightsRevoked", "SUPERUSER").await?;
    claim_answer(&cluster.namespace, "c-report-app", "SELECT current_database()", "app").await?;

    cluster.patch(json!({"spec": {"roles": [report]}})).await?;
    wait_remains(cluster, "dba: it is no longer declared, but still has CREATEDB").await?;
    claim_rights(cluster, "createdb b").await?;
    cluster.patch(json!({"spec": {"roles": [{"name": "dba"}, report]}})).await?;
    cluster.wait_condition("RolesCurrent", "True").await?;
    claim_rights(cluster, "b").await
}

async fn check_restore_in_place(cluster: &Cluster, time: &str) -> Result<()> {
    cluster.patch(json!({"spec": {"restore": {"id": "a", "target": {"time": time}}}})).await?;
    wait_remains(cluster, "dba: it has CREATEDB and SUPERUSER from an earlier declaration").await?;
    claim_rights(cluster, "superuser createdb reads b").await?;
    psql(&cluster.namespace, "c-0", "app", "ALTER ROLE dba NOSUPERUSER NOCREATEDB").await?;
    cluster.wait_condition("RolesCurrent", "True").await.map(drop)
}

async fn declare_wiki(namespace: &str, groups: &str) -> Result<()> {
    let spec = format!("spec: {{clusterRef: {{name: c}}, inRoles: {groups}}}\n");
    apply(namespace, &format!("apiVersion: pgherd.dev/v1alpha1\nkind: PostgresRole\nmetadata: {{name: wiki}}\n{spec}"))
        .await?;
    kubectl(namespace, &["wait", "postgresrole/wiki", "--for=condition=Ready", "--timeout=2m"]).await.map(drop)
}

async fn read_rights(cluster: &Cluster) -> Result<String> {
    psql(&cluster.namespace, &cluster.primary().await?, "app", RIGHTS).await
}

async fn claim_rights(cluster: &Cluster, expected: &str) -> Result<()> {
    let found = read_rights(cluster).await?;
    claim(found == expected, || format!("the rights in {} are \"{found}\", not \"{expected}\"", cluster.name))
}

async fn wait_rights(cluster: &Cluster, expected: &str) -> Result<()> {
    until(&format!("the rights \"{expected}\""), TIMEOUT, async || {
        let found = read_rights(cluster).await?;
        Ok(if found == expected { Polled::Done(()) } else { Polled::NotYet(found) })
    })
    .await
}

async fn wait_remains(cluster: &Cluster, words: &str) -> Result<()> {
    cluster.wait_reason("RolesCurrent", "RightsRemain").await?;
    let status = cluster.wait_ready(1).await?;
    let message = status.condition("RolesCurrent").map(|condition| condition.message.as_str()).unwrap_or_default();
    claim(message.starts_with(words), || format!("RolesCurrent says: {message}"))
}
