//! The manual works as written. The tutorial and the standby's drill run for real, and psql must print what the page shows.
//! Of the other pages' commands, those that read are run, and those that write pass a dry run, as all manifests and examples do.

mod pages;
mod shell;

use std::{collections::BTreeMap, fs, path::PathBuf};

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl, root, run},
    store,
};
use serde_json::Value;

pub(crate) use self::pages::parse_documents;
use self::{
    pages::{Command, Manual},
    shell::{Shell, Tried},
};
use crate::{checks::claim, in_namespace};

const TUTORIAL: &str = "docs/tutorial.md";
/// A page, and a section of it.
const DRILL: (&str, &str) = ("docs/standby.md", "A drill");

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_commands_and_manifests_of_the_manual_work() -> Result<()> {
    in_namespace("e2e-manual", async |client, namespace| {
        // The tutorial creates these itself.
        kubectl(namespace, &["delete", "secret", "minio", "minio-ca"]).await?;
        let manual = Manual::read()?;
        let mut failures = check_manifests(namespace, &manual).await?;

        let (tutorial, others): (Vec<_>, Vec<_>) = manual
            .commands
            .iter()
            .filter(|command| !is_of_drill(command))
            .partition(|command| command.page == TUTORIAL);
        let cleanup = tutorial.iter().position(|command| command.text.starts_with("kubectl delete pgc"));
        let (lessons, cleanup) = tutorial.split_at(cleanup.ok_or("the tutorial deletes no cluster")?);
        let mut reader = Reader::open(namespace, "tutorial.txt").await?;
        reader.follow(lessons).await?;
        let status = Cluster::new(client, namespace, "shop").status().await?;
        claim(status.last_failover.is_some(), || "the tutorial caused no failover".to_owned())?;
        let values = provide_values(namespace, &manual).await?;
        failures.extend(reader.try_commands(&others, &values).await);
        reader.follow(cleanup).await?;

        let left = kubectl(namespace, &["get", "pvc,secret", "-o=name"]).await?;
        claim(!left.contains("shop-"), || format!("the deletion left {left}"))?;
        claim(failures.is_empty(), || failures.join("\n"))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_drill_of_a_standby_works() -> Result<()> {
    in_namespace("e2e-manual-drill", async |_, namespace| {
        // The drill's manifests name their prefixes.
        store::forget("drill/").await?;
        let manual = Manual::read()?;
        let drill: Vec<_> = manual.commands.iter().filter(|command| is_of_drill(command)).collect();
        claim(drill.iter().any(|command| command.text.contains("take-over")), || {
            format!("{DRILL:?} promotes nothing")
        })?;
        Reader::open(namespace, "drill.txt").await?.follow(&drill).await?;
        let left = kubectl(namespace, &["get", "pgc,pvc", "-o=name"]).await?;
        claim(left.is_empty(), || format!("the drill left {left}"))
    })
    .await
}

fn is_of_drill(command: &Command) -> bool {
    (command.page.as_str(), command.section.as_str()) == DRILL
}

/// Returns what the API server refuses. A part of a spec is laid over the README's cluster.
async fn check_manifests(namespace: &str, manual: &Manual) -> Result<Vec<String>> {
    let first =
        manual.manifests.iter().find(|(page, object)| page == "README.md" && object["kind"] == "PostgresCluster");
    let (_, first) = first.ok_or("the README has no cluster")?;
    let (mut failures, mut checked) = (Vec::new(), 0);
    for (page, manifest) in &manual.manifests {
        let mut whole = match (manifest["apiVersion"].as_str(), manifest["spec"].as_object()) {
            (Some(version), _) if is_installed(version) => manifest.clone(),
            (None, Some(part)) => part.iter().fold(first.clone(), |mut cluster, (field, value)| {
                cluster["spec"][field] = value.clone();
                cluster
            }),
            _ => continue,
        };
        whole["metadata"]["namespace"] = Value::from(namespace);
        if let Err(error) = run("kubectl", &["create", "--dry-run=server", "-f-"], Some(&whole.to_string())).await {
            failures.push(format!("{page}: {error}"));
        }
        checked += 1;
    }
    println!(
        "manifests of the manual: {checked} got a dry run, {} are for other programs",
        manual.manifests.len() - checked
    );
    Ok(failures)
}

/// What stands for the pages' placeholders. The schedule only has to exist, so it is suspended.
async fn provide_values(namespace: &str, manual: &Manual) -> Result<Vec<(&'static str, String)>> {
    let mut objects = manual.manifests.iter().map(|(_, object)| object);
    let found =
        objects.find(|object| object["kind"] == "BackupSchedule" && object["metadata"]["name"] == "shop-nightly");
    let mut schedule = found.ok_or("the manual has no schedule shop-nightly")?.clone();
    schedule["spec"]["suspend"] = Value::from(true);
    apply(namespace, &schedule.to_string()).await?;
    let backup = kubectl(namespace, &["get", "pgb", "-o=jsonpath={.items[0].metadata.name}"]).await?;
    Ok(vec![
        // In this command, POD stands for the primary.
        ("POD -c postgres -- vacuumdb", "svc/shop-rw -c postgres -- vacuumdb".to_owned()),
        ("POD", "shop-1".to_owned()),
        ("(PID)", "(0)".to_owned()),
        ("replicas=N", "replicas=3".to_owned()),
        ("pgb NAME", format!("pgb {backup}")),
        ("pgbs NAME", "pgbs shop-nightly".to_owned()),
    ])
}

/// Whether the local Kubernetes has this API. It lacks those of Argo CD, Flux and cert-manager.
fn is_installed(api_version: &str) -> bool {
    let group = api_version.split_once('/').map_or("", |(group, _)| group);
    group == "pgherd.dev" || !group.contains('.') || group.ends_with(".k8s.io")
}

struct Reader<'a> {
    shell: Shell<'a>,
    /// The commands with what they printed, for refreshing the page.
    transcript: String,
    file: PathBuf,
}

impl<'a> Reader<'a> {
    /// `file` gets the transcript, in the folder `target`.
    async fn open(namespace: &'a str, file: &str) -> Result<Self> {
        // A fresh clone has no such folder if CARGO_TARGET_DIR names another one.
        let folder = root().join("target");
        fs::create_dir_all(&folder)?;
        Ok(Self { shell: Shell::open(namespace).await?, transcript: String::new(), file: folder.join(file) })
    }

    async fn follow(&mut self, commands: &[&Command]) -> Result<()> {
        for Command { text, output: shown, .. } in commands {
            claim(!text.starts_with("make "), || format!("{text} would change the cluster: mark it as not run"))?;
            let printed = self.shell.run(text).await?;
            self.transcript += &format!("$ {text}\n{printed}");
            fs::write(&self.file, &self.transcript)?;
            if text.contains(" psql ") {
                let is_as_shown = printed.split_whitespace().eq(shown.split_whitespace());
                claim(is_as_shown, || format!("{text} printed\n{printed}\nbut the page shows\n{shown}"))?;
            }
        }
        Ok(())
    }

    /// Returns the failures.
    async fn try_commands(&self, commands: &[&Command], values: &[(&str, String)]) -> Vec<String> {
        let (mut failures, mut counts) = (Vec::new(), BTreeMap::<Tried, u32>::new());
        for (index, Command { page, text, .. }) in commands.iter().enumerate() {
            if commands[..index].iter().any(|earlier| earlier.text == *text) {
                continue;
            }
            let filled = values.iter().fold(text.clone(), |text, (name, value)| text.replace(name, value));
            match self.shell.try_command(&filled).await {
                Ok(tried) => {
                    if tried >= Tried::ObjectMissing {
                        println!("{tried:?}, in {page}: {}", text.lines().next().unwrap_or_default());
                    }
                    *counts.entry(tried).or_default() += 1;
                }
                Err(error) => failures.push(format!("{page}: {text}: {error}")),
            }
        }
        println!("commands of the manual: {counts:?}");
        failures
    }
}
