//! A Git repository in a temporary folder, which Argo CD reads by its path.

use std::fs;

use pgherd_e2e::{Result, kubectl::run};
use serde_json::Value;
use tempfile::TempDir;

pub(super) struct Repository(TempDir);

impl Repository {
    pub(super) async fn create() -> Result<Self> {
        let repository = Self(tempfile::tempdir()?);
        repository.git(&["init", "--initial-branch=main"]).await?;
        Ok(repository)
    }

    pub(super) fn url(&self) -> String {
        format!("file://{}", self.0.path().display())
    }

    /// Copies a folder of the checkout.
    pub(super) async fn copy(&self, folder: &str) -> Result<()> {
        run("cp", &["-r", folder, &self.0.path().to_string_lossy()], None).await.map(drop)
    }

    /// Makes these objects the content of a folder, and commits everything.
    pub(super) async fn commit(&self, folder: &str, objects: &[&Value]) -> Result<()> {
        let folder = self.0.path().join(folder);
        let documents: Vec<String> = objects.iter().map(|object| format!("---\n{object:#}\n")).collect();
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("objects.yaml"), documents.concat())?;
        self.git(&["add", "--all"]).await?;
        self.git(&["commit", "--message=Change the manifests"]).await.map(drop)
    }

    pub(super) async fn revert(&self) -> Result<()> {
        self.git(&["revert", "--no-edit", "HEAD"]).await.map(drop)
    }

    pub(super) async fn head(&self) -> Result<String> {
        Ok(self.git(&["rev-parse", "HEAD"]).await?.trim().to_owned())
    }

    async fn git(&self, arguments: &[&str]) -> Result<String> {
        let folder = self.0.path().to_string_lossy();
        let settings = ["-c", "user.name=pgherd", "-c", "user.email=tests@example.com", "-c", "commit.gpgSign=false"];
        run("git", &[&["-C", &*folder], &settings[..], arguments].concat(), None).await
    }
}
