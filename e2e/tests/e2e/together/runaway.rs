//! Queries that want more memory than the instance has fail alone, and the other sessions go on.

use futures::future::join_all;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::kubectl,
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use super::examples::{read, start};
use crate::{checks::claim, in_namespace};

/// Each wants three times the example's limit of 512 MiB, or more.
const RUNAWAYS: [&str; 4] = [
    // Many small allocations.
    "SET work_mem = '8GB'; SELECT count(*) FROM (SELECT repeat('x', 1000) || g FROM generate_series(1, 1600000) g ORDER BY 1 OFFSET 0) sorted",
    // A buffer that doubles.
    "SELECT length(string_agg(repeat('x', 1000), '')) + length(string_agg(repeat('y', 1000), '')) FROM generate_series(1, 800000)",
    // One allocation, which is filled without a check for interrupts.
    "SELECT cardinality(array_fill(1::int8, ARRAY[100000000]) || array_fill(2::int8, ARRAY[100000000]))",
    // A loop that catches the error and keeps its memory.
    "DO $$ DECLARE kept text[]; BEGIN FOR i IN 1..1600 LOOP BEGIN kept[i] := repeat('x', 1000000); \
     EXCEPTION WHEN out_of_memory THEN NULL; END; END LOOP; RAISE 'out of memory after %', count(k) FROM unnest(kept[1:1]) k; END $$",
];

/// A statement that takes so many megabytes, and keeps them for so many seconds.
fn hold(megabytes: u32, seconds: u32) -> String {
    format!(
        "DO $$ DECLARE kept text[]; BEGIN FOR i IN 1..{megabytes} LOOP kept[i] := repeat('x', 1000000); END LOOP; \
         PERFORM pg_sleep({seconds}); END $$"
    )
}

fn is_for_memory(error: &str) -> bool {
    error.contains("out of memory") || error.contains("terminating connection due to administrator command")
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn queries_that_exceed_the_memory_limit_fail_alone() -> Result<()> {
    in_namespace("e2e-runaway", async |client, namespace| {
        start(client, namespace, &read("reporting")?).await?;
        let cluster = Cluster::new(client, namespace, "shop");
        let shell = async |script: &str| {
            kubectl(namespace, &["exec", "shop-0", "-c", "postgres", "--", "bash", "-c", script]).await
        };
        shell("psql app -c 'SELECT pg_sleep(900)' >/dev/null 2>&1 &").await?;
        let bystanders = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE '%(900)'";
        let wait_bystanders = async |wanted: &str| {
            until("the other session", TIMEOUT, async || {
                let count = psql(namespace, "shop-0", "app", bystanders).await?;
                Ok(if count.trim() == wanted { Polled::Done(()) } else { Polled::NotYet(count) })
            })
            .await
        };
        wait_bystanders("1").await?;
        let expect_bystander = async |after: &str| {
            let count = psql(namespace, "shop-0", "app", bystanders).await?;
            claim(count.trim() == "1", || format!("the other session has ended after {after}"))
        };

        for query in RUNAWAYS {
            // The agent's own sessions use the same role and database.
            let outcome = psql(namespace, "shop-0", "postgres", query).await.map_err(|error| error.to_string());
            claim(outcome.as_ref().is_err_and(|error| is_for_memory(&error.replace(query, ""))), || {
                format!("{outcome:?}")
            })?;
            expect_bystander(query).await?;
        }
        psql(namespace, "shop-0", "app", &hold(340, 0)).await?;
        // The buffer doubles to 256 MiB shortly before its 150 MB are copied, and half of it is never used.
        psql(
            namespace,
            "shop-0",
            "app",
            "SELECT length(string_agg(repeat('x', 1000), '')) FROM generate_series(1, 150000)",
        )
        .await?;

        let medium = hold(75, 10);
        let outcomes = join_all((0..20).map(|_| psql(namespace, "shop-0", "app", &medium))).await;
        let errors: Vec<String> = outcomes.into_iter().filter_map(|outcome| Some(outcome.err()?.to_string())).collect();
        println!("{} of 20 medium queries failed", errors.len());
        claim((1..20).contains(&errors.len()) && errors.iter().all(|error| is_for_memory(error)), || {
            format!("{errors:?}")
        })?;
        expect_bystander("twenty medium queries").await?;

        let metrics = shell(
            "exec 3<>/dev/tcp/localhost/9187; printf 'GET /metrics HTTP/1.0\\r\\nhost: x\\r\\n\\r\\n' >&3; cat <&3",
        )
        .await?;
        let counters = metrics.lines().filter(|line| line.starts_with("pgherd_memory_guard_interventions_total"));
        let counts: Vec<usize> = counters.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect();
        println!("refused and terminated: {counts:?}");
        claim(counts.iter().sum::<usize>() >= RUNAWAYS.len() + errors.len(), || format!("{counts:?}"))?;

        cluster.patch(json!({"spec": {"postgresql": {"memoryGuard": "Disabled"}}})).await?;
        until("the guard is off", TIMEOUT, async || {
            let limit = shell("psql -Atc \"SELECT pg_read_file('/proc/self/limits')\" | grep 'data size'").await?;
            Ok(if limit.matches("unlimited").count() == 2 { Polled::Done(()) } else { Polled::NotYet(limit) })
        })
        .await?;
        let killed = psql(namespace, "shop-0", "app", &hold(1500, 0)).await;
        claim(killed.is_err(), || "the query got three times the limit".to_owned())?;
        wait_bystanders("0").await
    })
    .await
}
