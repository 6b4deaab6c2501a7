//! What the status says around a move: the clients that would be locked out, the failback, and a source that comes back.

use pgherd_crds::v1alpha1::postgres_cluster::{FormerServerState, LockoutCause};
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    moving_in::{Move, run_on_old, with_move},
    wait::{Polled, until},
};
use serde_json::json;

use crate::{alone_in_namespace, checks::claim};

const CLIENTS: &str = r#"
psql -v ON_ERROR_STOP=1 -c "CREATE ROLE report LOGIN PASSWORD 'present'" -c "CREATE ROLE wiki LOGIN PASSWORD 'present'" \
  -c "CREATE ROLE chat LOGIN PASSWORD 'present'"
echo 'host all all all scram-sha-256' >>"$ETC/pg_hba.conf"
pg_ctlcluster "$PG_MAJOR" main reload
PGPASSWORD=present psql 'host=localhost user=report dbname=app sslmode=disable' -c 'SELECT pg_sleep(3600)' &>/dev/null &"#;
const START: &str = r#"
echo auto >"$ETC/start.conf"
pg_ctlcluster "$PG_MAJOR" main start"#;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn lockouts_are_named_before_the_move_and_a_source_that_comes_back_after_it() -> Result<()> {
    let test = async |both: Move| {
        both.writer.set_paused(true).await?;
        check_readiness(&both).await?;
        both.take_over().await?;
        check_former_server(&both).await
    };
    alone_in_namespace("e2e-warn", async |client, name| with_move(client, name, 2, test).await).await
}

async fn check_readiness(Move { old, cluster, .. }: &Move) -> Result<()> {
    let failback = cluster.status().await?.standby.and_then(|standby| standby.way_back).unwrap_or_default();
    let low = Vec::from_iter(failback.settings.iter().map(|it| (it.name.as_str(), it.source, it.needed)));
    claim(!failback.ready && low == [("max_wal_senders", 10, 20)], || format!("{failback:?}"))?;
    wait_lockouts(cluster, &[(LockoutCause::MaybeTls, "")]).await?;
    show(cluster).await?;

    run_on_old(old, CLIENTS).await?;
    run_on_old(old, "\npsql -c 'GRANT pg_read_all_stats TO mover'").await?;
    let secret = |password| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "passwords"}, "stringData": {"password": password}});
    let role = |name, reference| {
        let spec = json!({"clusterRef": {"name": "c"}, "passwordSecretRef": reference});
        json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresRole", "metadata": {"name": name}, "spec": spec})
    };
    let reference = json!({"name": "passwords"});
    let objects = [secret("stale"), role("wiki", Some(&reference)), role("chat", None), role("new", None)];
    apply(&cluster.namespace, &objects.map(|object| object.to_string()).join("\n")).await?;
    let mut roles = json!(cluster.object().await?.spec.roles);
    roles.as_array_mut().ok_or("no roles")?.push(json!({"name": "report", "passwordSecretRef": reference}));
    cluster.patch(json!({"spec": {"roles": roles}})).await?;
    let [chat, report, wiki] = ["chat", "report", "wiki"].map(|role| (LockoutCause::Password, role));
    wait_lockouts(cluster, &[chat, report, wiki, (LockoutCause::Tls, "report")]).await?;
    let (_, message) = cluster.wait_condition("ReadyToTakeOver", "True").await?;
    claim(message.contains("lock out chat, report, wiki"), || message.clone())?;
    show(cluster).await?;

    apply(&cluster.namespace, &secret("present").to_string()).await?;
    cluster.patch(json!({"spec": {"tls": {"mode": "Optional"}}})).await?;
    // The remaining lockout does not block the promotion.
    wait_lockouts(cluster, &[chat]).await
}

async fn check_former_server(Move { old, cluster, .. }: &Move) -> Result<()> {
    wait_former(cluster, FormerServerState::Gone).await?;
    run_on_old(old, START).await?;
    wait_former(cluster, FormerServerState::TakesWrites).await?;
    cluster.wait_ready(2).await?;
    show(cluster).await?;

    cluster.scale(0).await?;
    cluster.wait_hibernated().await?;
    let status = cluster.status().await?;
    claim(status.condition("SoleWriter").is_none(), || format!("a stopped cluster has {:?}", status.attention))?;
    cluster.scale(2).await?;
    wait_former(cluster, FormerServerState::TakesWrites).await?;

    // Only the next primary can notice that the address now leads to itself.
    let before = cluster.wait_ready(2).await?;
    kubectl(&cluster.namespace, &["delete", "pod", &cluster.primary().await?]).await?;
    cluster.wait_successor(&before).await?;
    claim(cluster.status().await?.condition("SoleWriter").is_some(), || "the failover has ended the alarm".to_owned())?;
    kubectl(old, &["delete", "service", "c-rw"]).await?;
    let name = format!("--external-name=c-rw.{}.svc.cluster.local", cluster.namespace);
    kubectl(old, &["create", "service", "externalname", "c-rw", &name]).await?;
    wait_former(cluster, FormerServerState::Replaced).await?;
    show(cluster).await?;

    kubectl(&cluster.namespace, &["patch", "secret", "old-server", "-p", r#"{"data": {"uri": null}}"#]).await?;
    wait_former(cluster, FormerServerState::Unknown).await?;

    cluster.patch(json!({"spec": {"pooler": {"instances": 1}}})).await?;
    cluster.wait_condition("PoolerAvailable", "True").await?;
    let uri = format!("postgresql://mover:of-the-mover@c-pooler.{}.svc?sslmode=verify-ca", cluster.namespace);
    let patch = json!({"stringData": {"uri": uri}}).to_string();
    kubectl(&cluster.namespace, &["patch", "secret", "old-server", "-p", &patch]).await?;
    // A pooler refuses the question, which proves neither that the server is gone nor that it takes writes.
    until("the pooler's refusal", TIMEOUT, async || {
        let former = cluster.status().await?.standby.and_then(|standby| standby.former_server);
        let message = former.and_then(|former| former.message).unwrap_or_default();
        Ok(Polled::done_if(message.contains("c-pooler") && message.contains("can't be asked"), || message))
    })
    .await?;
    wait_former(cluster, FormerServerState::Unknown).await
}

async fn wait_lockouts(cluster: &Cluster, expected: &[(LockoutCause, &str)]) -> Result<()> {
    until(&format!("the lockouts {expected:?}"), TIMEOUT, async || {
        let lockouts = cluster.status().await?.standby.unwrap_or_default().lockouts;
        let found = Vec::from_iter(lockouts.iter().map(|it| (it.cause, it.role.as_deref().unwrap_or_default())));
        Ok(Polled::done_if(found == expected, || format!("{lockouts:?}")))
    })
    .await
}

/// Also checks that only a former server that takes writes raises the alarm.
pub(super) async fn wait_former(cluster: &Cluster, expected: FormerServerState) -> Result<()> {
    until(&format!("the former server to be {expected:?}"), TIMEOUT, async || {
        let status = cluster.status().await?;
        let is_alarmed = status.attention.is_some_and(|words| words.contains("FormerServerWrites"));
        let former = status.standby.and_then(|standby| standby.former_server);
        let state = former.as_ref().map(|former| former.state);
        claim(is_alarmed == (state == Some(FormerServerState::TakesWrites)), || format!("{is_alarmed}: {former:?}"))?;
        Ok(Polled::done_if(state == Some(expected), || format!("{former:?}")))
    })
    .await
}

/// Prints the screen of `status`, whose exit code tells of the troubles.
pub(super) async fn show(cluster: &Cluster) -> Result<()> {
    let command = format!("kubectl pgherd status c -n {} || [ $? = 3 ]", cluster.namespace);
    println!("{}", run("sh", &["-c", &command], None).await?);
    Ok(())
}
