//! The demo's dropped table: `kubectl pgherd look` finds it, and `undo` brings it back in the running cluster.

use pgherd_e2e::{Result, cluster::Cluster, kubectl::run, postgres::psql};

use crate::steps::NAMESPACE;

const CREATE: &str = "SET ROLE app; CREATE TABLE orders AS SELECT generate_series(1, 3000) AS id; ANALYZE orders";

/// Prints nothing, because another step runs beside it.
pub(crate) async fn drop_table_and_look(shop: &Cluster) -> Result<()> {
    let primary = shop.primary().await?;
    psql(NAMESPACE, &primary, "app", CREATE).await?;
    psql(NAMESPACE, &primary, "app", "DROP TABLE orders").await?;
    run("kubectl", &["pgherd", "look", "shop", "--before", "last", "-o=json", "-n", NAMESPACE], None).await.map(drop)
}

pub(crate) async fn take_back(shop: &Cluster) -> Result<()> {
    let list = run("kubectl", &["pgherd", "look", "shop", "-o=json", "-n", NAMESPACE], None).await?;
    let list: serde_json::Value = serde_json::from_str(&list)?;
    let drop = list["losses"].as_array().into_iter().flatten().rfind(|loss| loss["table"] == "orders");
    let id = drop.and_then(|loss| loss["id"].as_str()).ok_or("the list lacks the dropped table")?;
    for command in ["look shop --dropped", &format!("undo shop {id} --yes"), "look shop --end"] {
        let line = format!("pgherd {command} -n {NAMESPACE}");
        println!("\n$ kubectl {line}");
        let status = tokio::process::Command::new("kubectl").args(line.split(' ')).status().await?;
        if !status.success() {
            return Err(format!("kubectl {line} ended with {status}").into());
        }
    }
    match psql(NAMESPACE, &shop.primary().await?, "app", "SELECT count(*) FROM orders").await?.as_str() {
        "3000" => Ok(()),
        rows => Err(format!("the table came back with {rows} of its 3000 rows").into()),
    }
}
