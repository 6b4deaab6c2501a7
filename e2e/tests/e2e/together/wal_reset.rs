//! A user deletes the WAL of the only instance, and runs `pg_resetwal`. The archive's names go on without a gap.

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    wait::{Polled, until},
};

use crate::{
    checks::{archive_segment, claim, take_backup, wait_answer},
    in_namespace, manifests,
};

const ROWS: &str = "SELECT string_agg(name, ' ' ORDER BY name) FROM marks";
const PGDATA: &str = "/var/lib/pgherd/data/pgdata";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_reset_is_reported_and_no_copy_or_look_hides_it() -> Result<()> {
    in_namespace("e2e-reset", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        apply(namespace, &manifests::no_backups("c")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        take_backup(client, namespace, "before", "c").await?;
        psql(namespace, "c-0", "app", "CREATE TABLE marks AS SELECT 'early' AS name").await?;
        reset_wal(&cluster).await?;
        psql(namespace, "c-0", "app", "INSERT INTO marks VALUES ('late')").await?;
        archive_segment(namespace, "c-0").await?;
        cluster.wait_reason("BackupHealthy", "WalDamaged").await?;
        println!("{}", cluster.wait_condition("BackupHealthy", "False").await?.1);

        let plugin = async |arguments: &[&str]| {
            run("kubectl", &[&["pgherd"], arguments, &["-n", namespace, "--yes"]].concat(), None).await
        };
        let id = find_offered_id(plugin(&["restore", "c", "--to", "latest", "--into", "all"]).await)?;
        println!("{}", plugin(&["restore", "c", "--to", &id, "--into", "part"]).await?);
        wait_answer(&Cluster::new(client, namespace, "part"), ROWS, "early").await?;
        let of_look = find_offered_id(plugin(&["look", "c", "--at", "1 second ago"]).await)?;
        plugin(&["look", "c", "--before", &of_look]).await?;
        wait_answer(&Cluster::new(client, namespace, "c-look"), ROWS, "early").await?;

        take_backup(client, namespace, "after", "c").await?;
        cluster.wait_condition("BackupHealthy", "True").await?;
        plugin(&["restore", "c", "--to", "latest", "--into", "again"]).await?;
        wait_answer(&Cluster::new(client, namespace, "again"), ROWS, "early late").await
    })
    .await
}

async fn reset_wal(cluster: &Cluster) -> Result<()> {
    let namespace = &cluster.namespace;
    let shell = async |script: String| {
        kubectl(namespace, &["exec", "c-0", "-c", "postgres", "--", "bash", "-c", &script]).await
    };
    psql(namespace, "c-0", "app", "CHECKPOINT").await?;
    archive_segment(namespace, "c-0").await?;
    shell(format!("cd {PGDATA} && rm pg_wal/0* && kill -QUIT $(head -n 1 postmaster.pid)")).await?;
    // pg_resetwal refuses to run during one of the short attempts to start PostgreSQL.
    Advice::read(cluster, "WalDestroyed", "").await?;
    until("pg_resetwal to run", TIMEOUT, async || shell(format!("pg_resetwal -f {PGDATA}")).await.map(Polled::Done))
        .await?;
    cluster.wait_ready(1).await.map(drop)
}

/// The plugin must have failed. Returns the id that its message offers as the target.
fn find_offered_id(outcome: Result<String>) -> Result<String> {
    let message = outcome.err().ok_or("the copy has opened")?.to_string();
    println!("{message}");
    claim(message.contains("pg_resetwal"), || message.clone())?;
    let (_, rest) = message.split_once("as the id ").ok_or("the message offers no id")?;
    Ok(rest.chars().take_while(|letter| letter.is_ascii_hexdigit() || ":/".contains(*letter)).collect())
}
