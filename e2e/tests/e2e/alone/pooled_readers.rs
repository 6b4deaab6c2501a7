//! The Service of the replicas keeps a promoted replica for a moment. The pooler of the replicas must lead no reader there.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    toolbox::Toolbox,
    wait::{Polled, until},
};

use crate::{alone_in_namespace, checks::claim, manifests};

/// The script logs in again and again until a second replica has answered, and prints each different answer. It creates the file
/// `/tmp/reading` once the first replica has answered.
const READ: &str = r#"
export PGPASSWORD=$(cat /etc/app/password)
ask() { psql -XAt -h c-pooler-ro -U app -c 'SELECT pg_is_in_recovery(), pg_postmaster_start_time()' app 2>&1 || true; }
first=
while [ "$SECONDS" -lt 180 ]; do
  answer=$(ask)
  echo "$answer"
  [[ $answer = 't|'* ]] || continue
  [ "$answer" = "${first:=$answer}" ] || break
  touch /tmp/reading
done | sort -u
rm /tmp/reading
"#;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_pooled_reader_waits_while_the_only_replica_is_promoted() -> Result<()> {
    alone_in_namespace("e2e-pooled-readers", async |client, namespace| {
        let more = "  replicaPooler: {instances: 1, mode: Transaction}\n";
        apply(namespace, &manifests::cluster_accepting_pooler_flaw("c", 2, more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let toolbox = Toolbox::start(namespace, "c").await?;
        let switchover = ["annotate", "pgc/c", "pgherd.dev/switchover=any"];
        let failover = ["delete", "pods", "--selector=pgherd.dev/role=primary", "--wait=false"];
        for command in [&switchover[..], &failover] {
            cluster.wait_ready(2).await?;
            let promote = async {
                until("the reader's first answer", TIMEOUT, async || {
                    let found = toolbox.bash("find /tmp -name reading").await?;
                    Ok(Polled::done_if(!found.is_empty(), || "no replica has answered".to_owned()))
                })
                .await?;
                kubectl(namespace, command).await
            };
            let (answers, _) = tokio::try_join!(toolbox.bash(READ), promote)?;
            let count = |is_meant: fn(&str) -> bool| answers.lines().filter(|line| is_meant(line)).count();
            let from_replicas = count(|line| line.starts_with("t|"));
            let from_promoted = count(|line| line.starts_with("f|") || line.contains("pg_hba.conf"));
            claim(from_replicas == 2 && from_promoted == 0, || {
                format!("after {command:?}, the reader got:\n{answers}")
            })?;
        }
        Ok(())
    })
    .await
}
