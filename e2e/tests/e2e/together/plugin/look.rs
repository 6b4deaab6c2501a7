//! `kubectl pgherd look`: a dropped schema is found, looked at, and brought back by a take and by an undo.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::Value;

use super::call::Plugin;
use crate::{checks::claim, in_namespace, manifests};

const TABLE: &str = r#""Ann's ""Big"" Orders""#;

const CREATE: &str = r#"SET ROLE app;
    CREATE SCHEMA sales;
    CREATE TYPE sales.state AS ENUM ('new', 'paid');
    CREATE FUNCTION is_valid(int) RETURNS bool LANGUAGE sql AS 'SELECT true';
    CREATE TABLE customers AS SELECT generate_series(1, 2000) AS id;
    ALTER TABLE customers ADD PRIMARY KEY (id);
    CREATE TABLE sales."Ann's ""Big"" Orders" (id serial PRIMARY KEY, customer int REFERENCES customers, state sales.state);
    INSERT INTO sales."Ann's ""Big"" Orders" (customer, state) SELECT 1, 'paid' FROM generate_series(1, 3000);
    ALTER TABLE customers ADD CHECK (is_valid(id));
    CREATE VIEW paid AS SELECT id FROM sales."Ann's ""Big"" Orders" WHERE state = 'paid';
    GRANT SELECT ON paid TO PUBLIC;
    ANALYZE"#;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_dropped_schema_is_found_and_undone() -> Result<()> {
    in_namespace("e2e-plugin-look", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, &manifests::backup_to_store())).await?;
        let (view, edit) = (Plugin::with_role(namespace, "view").await?, Plugin::with_role(namespace, "edit").await?);
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        ask(&cluster, CREATE).await?;
        edit.expect("backup c", 0, "is restorable").await?;
        edit.expect("look c", 0, "No loss was found").await?;
        view.expect("look c", 1, "You may not create pods/exec").await?;
        let definitions = dump_definitions(&cluster).await?;
        ask(&cluster, "DROP SCHEMA sales CASCADE; DELETE FROM customers WHERE id > 500").await?;

        edit.expect("look c --dropped", 0, &format!("sales.{TABLE} was dropped with about 3,000 rows")).await?;
        edit.expect("look c --since 1h", 0, "app       public.customers had 1,500 rows deleted").await?;
        let list = look(namespace, &["--dropped"]).await?;
        let id = list["losses"][0]["id"].as_str().ok_or("the list has no id")?;
        edit.expect(&format!("restore c --to {id} --dry-run"), 0, id.split_once(':').ok_or("no timeline")?.1).await?;
        edit.expect("look c --take customers", 5, "there is no c-look").await?;

        opens_the_moment(&edit, namespace, id, list["losses"][0]["time"].as_str().ok_or("the list has no time")?)
            .await?;
        takes_the_table(&cluster).await?;
        a_take_that_is_cut_off_leaves_nothing(&cluster, &edit).await?;
        undoes_the_accident(&cluster, &edit, id, &definitions).await?;
        merges_rows_that_are_in_use(&cluster, &edit).await?;
        deletes_only_its_own_copy(&cluster, &edit).await
    })
    .await
}

async fn ask(cluster: &Cluster, sql: &str) -> Result<String> {
    psql(&cluster.namespace, &cluster.primary().await?, "app", sql).await
}

async fn await_answer(cluster: &Cluster, sql: &str, expected: &str) -> Result<()> {
    until(sql, TIMEOUT, async || {
        let answer = ask(cluster, sql).await?;
        Ok(if answer == expected { Polled::Done(()) } else { Polled::NotYet(answer) })
    })
    .await
}

async fn dump_definitions(cluster: &Cluster) -> Result<String> {
    let primary = cluster.primary().await?;
    let dump = ["-n", &cluster.namespace, "exec", &primary, "-c", "postgres", "--", "pg_dump", "--schema-only"];
    let dump = run("kubectl", &[&dump[..], &["--exclude-schema=pgherd_saved_*", "app"]].concat(), None).await?;
    // The commands for psql have a random key.
    Ok(dump.lines().filter(|line| !line.starts_with('\\')).collect::<Vec<_>>().join("\n"))
}

/// Runs `look c -o json`, with arguments that may have spaces.
async fn look(namespace: &str, flags: &[&str]) -> Result<Value> {
    let arguments = [&["pgherd", "look", "c", "-n", namespace, "-o", "json"], flags].concat();
    Ok(serde_json::from_str(&run("kubectl", &arguments, None).await?)?)
}

async fn opens_the_moment(edit: &Plugin, namespace: &str, id: &str, time: &str) -> Result<()> {
    let count = "-Atc SELECT\t'rows:'||count(*)\tFROM\tcustomers";
    edit.expect(&format!("look c --before {id} -- {count}"), 0, "rows:2000").await?;
    let before = look(namespace, &["--before", id]).await?;
    edit.expect("look c --before last -- -c TRUNCATE\tcustomers\tCASCADE", 1, "read-only transaction").await?;
    edit.expect(&format!("look c --at {time}"), 2, "shows another moment").await?;
    let after = look(namespace, &["--before", id]).await?;
    claim(before["expiresAt"].is_string() && before == after, || format!("the look was {before}, and is {after}"))
}

async fn takes_the_table(cluster: &Cluster) -> Result<()> {
    let taken = look(&cluster.namespace, &["--take", r#"Ann's "Big" Orders"#, "--yes"]).await?;
    claim(taken["table"] == format!("restored.{TABLE}") && taken["rows"] == 3000, || taken.to_string())?;
    claim(taken["statements"][0] == "CREATE SCHEMA sales;", || taken.to_string())?;
    ask(cluster, "DROP SCHEMA restored CASCADE").await.map(drop)
}

/// The table's check holds the take up, after all rows have left the copy.
async fn a_take_that_is_cut_off_leaves_nothing(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    let check = |body: &str| format!("CREATE OR REPLACE FUNCTION is_valid(int) RETURNS bool LANGUAGE sql AS '{body}'");
    let sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'pgherd_take%'";
    ask(cluster, &check("SELECT true FROM pg_sleep(3600)")).await?;
    edit.expect("look c --take customers", 2, "add --yes").await?;
    let call = edit.start("look c --take customers --yes")?;
    await_answer(cluster, &format!("{sessions} AND wait_event = 'PgSleep'"), "1").await?;
    call.interrupt("Interrupted").await?;
    await_answer(cluster, sessions, "0").await?;

    ask(cluster, &check("SELECT false")).await?;
    edit.expect("look c --take customers --yes", 1, "violates check constraint").await?;
    let schemas = ask(cluster, "SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'restored%'").await?;
    claim(schemas == "0", || format!("the takes have left {schemas} schemas"))?;

    ask(cluster, &check("SELECT true")).await?;
    edit.expect("look c --take public.customers --from c-look --yes", 0, "public.customers exists too").await?;
    let rows = ask(cluster, "SELECT count(*), (SELECT count(*) FROM restored.customers) FROM customers").await?;
    claim(rows == "500|2000", || format!("the table and the taken one have {rows} rows"))
}

async fn undoes_the_accident(cluster: &Cluster, edit: &Plugin, id: &str, definitions: &str) -> Result<()> {
    ask(cluster, "DROP SCHEMA restored CASCADE; INSERT INTO customers VALUES (5000)").await?;
    edit.expect(&format!("look c --undo {id}"), 2, "add --yes").await?;
    let foreseen = look(&cluster.namespace, &["--undo", id, "--dry-run"]).await?;
    claim(foreseen["result"] == "DryRun" && foreseen["tables"][0]["inserted"] == 1500, || foreseen.to_string())?;
    edit.expect(&format!("look c --undo {id} --yes"), 0, &format!("sales.{TABLE}: 3,000 rows inserted")).await?;
    edit.expect("history c", 0, &format!("{id} was undone in the database")).await?;
    let events = kubectl(&cluster.namespace, &["events", "--for=pgc/c"]).await?;
    claim(events.contains("Undone"), || events.clone())?;
    edit.expect(&format!("look c --undo {id} --yes"), 0, "is undone already").await?;

    let now = dump_definitions(cluster).await?;
    claim(now == definitions, || format!("the definitions were\n{definitions}\nand are\n{now}"))?;
    let facts = format!(
        "SET ROLE app; INSERT INTO sales.{TABLE} (state) VALUES ('new') \
         RETURNING id > 3000, (SELECT count(*) FROM paid), (SELECT count(*) FROM customers)"
    );
    let facts = ask(cluster, &facts).await?;
    claim(facts == "t|3000|2001", || format!("the sequence or the rows are wrong: {facts}"))
}

/// The first undo replaces the temporary copy, and the merge restores the second one.
async fn merges_rows_that_are_in_use(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    ask(cluster, "ALTER TABLE customers ADD name text DEFAULT 'old', ADD is_active bool").await?;
    ask(cluster, "UPDATE customers SET name = 'lost'").await?;
    ask(cluster, "UPDATE customers SET is_active = true WHERE id <= 3").await?;
    let list = look(&cluster.namespace, &["--dropped"]).await?;
    let id = list["losses"].as_array().and_then(|losses| losses.last()?["id"].as_str()).ok_or("the list has no id")?;
    edit.expect(&format!("look c --undo {id} --yes"), 7, "is partly undone").await?;
    edit.expect(&format!("look c --undo {id} --merge --yes"), 0, "public.customers: 3 rows reverted").await?;
    let rows = ask(cluster, "SELECT count(*), count(is_active) FROM customers WHERE name = 'old'").await?;
    claim(rows == "2001|3", || format!("the merge has left these rows: {rows}"))?;
    edit.expect(&format!("undo c {id} --take-back --yes"), 0, "public.customers: 3 rows reverted").await?;
    let rows = ask(cluster, "SELECT count(*), count(is_active) FROM customers WHERE name = 'lost'").await?;
    claim(rows == "3|3", || format!("these rows have the accident's value again: {rows}"))
}

async fn deletes_only_its_own_copy(cluster: &Cluster, edit: &Plugin) -> Result<()> {
    let namespace = &cluster.namespace;
    edit.expect("look c --take customers --from c --yes", 5, "no restored copy").await?;
    edit.expect("look c --end", 0, "c-look-after is deleted with its volume.\nc-look is deleted").await?;
    edit.expect("look c --end", 0, "There is no c-look").await?;
    apply(namespace, &manifests::cluster("c-look", 0, "  suspend: true\n")).await?;
    edit.expect("look c --end", 5, "look leaves it alone").await?;
    let expire = r#"{"spec": {"deletionPolicy": "Delete", "bootstrap": {"recovery": {"keepFor": "10m", "from": {"backupRef": {"name": "b"}}}}}}"#;
    let refusal = kubectl(namespace, &["patch", "pgc/c-look", "--type=merge", "-p", expire])
        .await
        .err()
        .ok_or("keepFor was added")?;
    claim(refusal.to_string().contains("keepFor can only be set when the cluster is created"), || refusal.to_string())
}
