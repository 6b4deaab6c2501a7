//! What users add to a cluster, in the middle of other changes: a script, files, a secret variable and an extension image.

use pgherd_e2e::{
    Result,
    kubectl::{apply, kubectl},
    postgres::{major, psql},
};
use serde_json::json;

use super::{
    draw::{Change, Step},
    trial::Trial,
};
use crate::scene::claim;

const SECRET: &str = "{apiVersion: v1, kind: Secret, metadata: {name: added}, stringData: {word: plum, \
    count.sql: 'CREATE TABLE IF NOT EXISTS counted (id serial PRIMARY KEY); INSERT INTO counted DEFAULT VALUES'}}";

impl Trial {
    pub(super) async fn add(&self) -> Result<()> {
        apply(&self.cluster.namespace, SECRET).await?;
        let mut spec = json!({
            "scripts": [{"name": "count", "secretKeyRef": {"name": "added", "key": "count.sql"}}],
            "files": [{"name": "added", "secretRef": {"name": "added"}}],
            "env": [{"name": "WORD", "secretKeyRef": {"name": "added", "key": "word"}}],
        });
        if self.adds_extension() {
            spec["postgresql"] =
                json!({"extensionImages": [{"name": "vector", "image": "localhost/pgherd-pgvector:17"}]});
        }
        self.cluster.patch(json!({"spec": spec})).await
    }

    /// A cluster with extension images can't be upgraded in place.
    fn adds_extension(&self) -> bool {
        !self.draw.asks(Change::Upgrade) && major() == "17"
    }

    /// The script has run exactly once, unless it still waits for a migration, and the pod has all that was added.
    pub(super) async fn check_added(&self, pod: &str) -> Result<()> {
        if !self.draw.has(Step::Add) {
            return Ok(());
        }
        let namespace = &self.cluster.namespace;
        let show = "echo \"$WORD $(cat /etc/pgherd/files/added/word)\"";
        let words = kubectl(namespace, &["exec", pod, "-c", "postgres", "--", "sh", "-c", show]).await?;
        claim(words.trim() == "plum plum", || format!("the variable and the file of {pod} are {words:?}"))?;
        if self.adds_extension() {
            psql(namespace, pod, "postgres", "LOAD 'vector'").await?;
        }
        if self.cluster.object().await?.spec.migration.is_some() {
            return Ok(());
        }
        self.cluster.wait_condition("ScriptsCurrent", "True").await?;
        let runs = psql(namespace, &self.cluster.primary().await?, "app", "SELECT count(*) FROM counted").await?;
        claim(runs == "1", || format!("the script has run {runs} times"))
    }
}
