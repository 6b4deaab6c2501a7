//! The manual works as written. A new user's first day runs for real: a cluster, a backup, a dropped table that comes back, the deletion.
//! Of the other commands, those that read are run, and those that write pass a dry run, as all manifests do.

mod pages;
mod shell;

use std::{collections::BTreeMap, fs};

use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, PATIENCE},
    kubectl::{kubectl, root, run},
    postgres::{major, psql},
    store,
    wait::{Look, until},
};
use serde_json::{Value, json};

use self::{
    pages::Manual,
    shell::{Shell, Tried},
};
use crate::{
    checks::{archive_segment, claim},
    in_namespace,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_commands_and_manifests_of_the_manual_work() -> Result<()> {
    in_namespace("e2e-manual", async |client, namespace| {
        let shell = Shell { namespace, folder: root().join("target/e2e-manual") };
        fs::create_dir_all(&shell.folder)?;
        let mut reader = Reader { client, shell, manual: Manual::read()?, tried: BTreeMap::new() };
        reader.check_manifests().await?;
        let primary = reader.make_cluster().await?;
        let backup = reader.bring_table_back(&primary).await?;
        let deletion =
            [reader.manual.take_command("delete pgc shop")?, reader.manual.take_command("delete pvc,secret")?];
        reader.try_other_commands(&backup).await?;
        for command in deletion {
            reader.run(&command).await?;
        }
        let left = kubectl(namespace, &["get", "pvc,secret", "-o=name"]).await?;
        println!("commands of the manual: {:?}", reader.tried);
        claim(!left.contains("shop-"), || format!("the deletion left {left}"))
    })
    .await
}

struct Reader<'a> {
    client: &'a Client,
    shell: Shell<'a>,
    manual: Manual,
    tried: BTreeMap<Tried, u32>,
}

impl Reader<'_> {
    async fn run(&mut self, command: &str) -> Result<String> {
        *self.tried.entry(Tried::Run).or_default() += 1;
        self.shell.run(command).await
    }

    /// Runs the command of the manual that has these words.
    async fn follow(&mut self, words: &str) -> Result<String> {
        let command = self.manual.take_command(words)?;
        self.run(&command).await
    }

    /// Returns the object's name.
    async fn create(&self, manifest: &Value, dry_run: &str) -> Result<String> {
        let dry_run = format!("--dry-run={dry_run}");
        let arguments = ["-n", self.shell.namespace, "create", &dry_run, "-o=jsonpath={.metadata.name}", "-f-"];
        run("kubectl", &arguments, Some(&manifest.to_string())).await
    }

    /// The README's cluster with a part of a spec from another page.
    fn complete(&self, part: &Value) -> Result<Value> {
        let mut cluster = self.manual.manifest("README.md", "/spec/instances")?;
        for (field, value) in part["spec"].as_object().into_iter().flatten() {
            cluster["spec"][field] = value.clone();
        }
        Ok(cluster)
    }

    async fn check_manifests(&self) -> Result<()> {
        let all = &self.manual.manifests;
        let own: Vec<_> = all.iter().filter(|(_, manifest)| manifest["spec"].is_object()).collect();
        for (page, manifest) in &own {
            let whole = if manifest["kind"].is_string() { manifest.clone() } else { self.complete(manifest)? };
            self.create(&whole, "server").await.map_err(|error| format!("{page}: {error}"))?;
        }
        let examples = kubectl(self.shell.namespace, &["create", "--dry-run=server", "-f", "e2e/manifests"]).await?;
        let (accepted, others) = (own.len() + examples.lines().count(), all.len() - own.len());
        println!("manifests of the manual: {accepted} pass a dry run, {others} are no Kubernetes objects");
        Ok(())
    }

    /// Returns the primary.
    async fn make_cluster(&mut self) -> Result<String> {
        let mut shop = self.complete(&self.manual.manifest("backup.md", "/spec/backup/objectStore")?)?;
        let spec = &mut shop["spec"];
        (spec["instances"], spec["version"]) = (json!(2), major().parse()?);
        spec["monitoring"] = json!({"queries": [{"configMapKeyRef": {"name": "shop-queries", "key": "queries.yaml"}}]});
        spec["backup"]["objectStore"]["endpoint"] = json!(store::ENDPOINT);
        spec["backup"]["objectStore"]["caSecretRef"] = json!({"name": "minio-ca"});
        fs::write(self.shell.folder.join("shop.yaml"), shop.to_string())?;
        let queries = self.manual.manifest("monitoring.md", "/orders/query")?;
        fs::write(self.shell.folder.join("queries.yaml"), queries.to_string())?;
        for words in [
            "configmap shop-queries",
            "apply -f shop.yaml",
            "wait --for=condition=Ready pgc/shop",
            "exec -it svc/shop-rw",
        ] {
            self.follow(words).await?;
        }
        let password = self.follow("get secret shop-app").await?;
        let primary = Cluster::new(self.client, self.shell.namespace, "shop").primary().await?;
        let login = format!("host=localhost user=app dbname=app password={password}");
        psql(self.shell.namespace, &primary, &login, "CREATE TABLE orders AS SELECT 'backed up' AS state").await?;
        Ok(primary)
    }

    /// Returns the Backup's name.
    async fn bring_table_back(&mut self, primary: &str) -> Result<String> {
        let namespace = self.shell.namespace;
        let sql = async |sql: &str| psql(namespace, primary, "app", sql).await;
        let backup = self.create(&self.manual.manifest("backup.md", "/metadata/generateName")?, "none").await?;
        kubectl(namespace, &["wait", "pgb", &backup, "--for=jsonpath={.status.phase}=Completed", "--timeout=5m"])
            .await?;
        sql("INSERT INTO orders VALUES ('later')").await?;
        let time = sql("SELECT to_json(now())").await?;
        sql("DROP TABLE orders").await?;
        archive_segment(namespace, primary).await?;

        let mut copy = self.manual.manifest("restore.md", "/spec/bootstrap/recovery/from/backupRef")?;
        let recovery = &mut copy["spec"]["bootstrap"]["recovery"];
        recovery["from"]["backupRef"]["name"] = json!(backup);
        recovery["target"]["time"] = time.parse()?;
        Cluster::new(self.client, namespace, &self.create(&copy, "none").await?).wait_ready(1).await?;
        self.follow("pg_dump -t orders").await?;
        self.follow("delete pgc shop-copy").await?;
        let rows = sql("SELECT string_agg(state, ', ' ORDER BY state) FROM orders").await?;
        claim(rows == "backed up, later", || format!("the table came back with {rows}"))?;
        Ok(backup)
    }

    async fn try_other_commands(&mut self, backup: &str) -> Result<()> {
        let primary = Cluster::new(self.client, self.shell.namespace, "shop").primary().await?;
        until("the role of the user's queries", PATIENCE, async || {
            let role = psql(self.shell.namespace, &primary, "app", "SELECT to_regrole('pgherd_metrics')").await?;
            Ok(if role.is_empty() { Look::NotYet("it is missing".to_owned()) } else { Look::Done(()) })
        })
        .await?;
        // These two only have to exist.
        let mut schedule = self.manual.manifest("backup.md", "/spec/retention")?;
        let mut successor = self.complete(&self.manual.manifest("move.md", "/spec/migration")?)?;
        successor["metadata"]["name"] = json!("shop18");
        for object in [&mut schedule, &mut successor] {
            object["spec"]["suspend"] = json!(true);
        }
        self.create(&successor, "none").await?;
        let values = [
            ("POD", "shop-1".to_owned()),
            ("replicas=N", "replicas=3".to_owned()),
            ("pgb NAME", format!("pgb {backup}")),
            ("pgbs NAME", format!("pgbs {}", self.create(&schedule, "none").await?)),
            ("/default/", format!("/{}/", self.shell.namespace)),
        ];
        let mut failures = Vec::new();
        for (page, command) in &self.manual.commands {
            let filled = values.iter().fold(command.clone(), |text, (name, value)| text.replace(name, value));
            match self.shell.try_command(&filled).await {
                Ok(tried) => {
                    if tried == Tried::NotRun {
                        println!("can't run, in {page}: {command}");
                    }
                    *self.tried.entry(tried).or_default() += 1;
                }
                Err(error) => failures.push(format!("{page}: {error}")),
            }
        }
        claim(failures.is_empty(), || failures.join("\n"))
    }
}
