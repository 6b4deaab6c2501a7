//! The test kit's realistic database, and its comparison of two servers, in the pods of a cluster.

use std::process::Command;

use pgherd_test_kit::realistic::{self, Clients, Contents};

use crate::{Result, cluster::Cluster};

/// The tests write their own rows into this database, and check them by themselves.
const SKIPPED: &[&str] = &["app"];

/// What a cluster held after the fixture was loaded.
pub struct Fixture(Contents);

impl Fixture {
    /// Loads it into the primary.
    ///
    /// # Errors
    /// A statement failed.
    pub async fn load(cluster: &Cluster) -> Result<Self> {
        Self::load_into(&cluster.namespace, &cluster.primary().await?).await
    }

    /// The same for any pod with a container `postgres`.
    ///
    /// # Errors
    /// A statement failed.
    pub async fn load_into(namespace: &str, pod: &str) -> Result<Self> {
        let server = reach(namespace, pod);
        realistic::load(&server).await?;
        Ok(Self(Contents::read(&server, SKIPPED).await?))
    }

    /// Checks that this pod has the same roles, schemas and rows. Those include the record of what a superuser has run.
    ///
    /// # Errors
    /// The differences.
    pub async fn check(&self, namespace: &str, pod: &str) -> Result<()> {
        require_equal(&self.0, &Contents::read(&reach(namespace, pod), SKIPPED).await?, pod)
    }

    /// The same for a pod with another major version.
    ///
    /// # Errors
    /// The differences.
    pub async fn check_upgraded(&self, namespace: &str, pod: &str) -> Result<()> {
        require_equal(
            &self.0.without_spellings(),
            &Contents::read(&reach(namespace, pod), SKIPPED).await?.without_spellings(),
            pod,
        )
    }
}

/// The roles, schemas and rows of all databases in a pod. It waits for open transactions that have locked a table.
///
/// # Errors
/// A program in the pod failed.
pub async fn read_contents(namespace: &str, pod: &str) -> Result<Contents> {
    Ok(Contents::read(&reach(namespace, pod), &[]).await?)
}

/// Checks that the pod `copy` has all that the pod `original` has, and nothing else.
///
/// # Errors
/// The differences.
pub async fn check_whole_copy(namespace: &str, original: &str, copy: &str) -> Result<()> {
    let (expected, found) = tokio::try_join!(read_contents(namespace, original), read_contents(namespace, copy))?;
    require_equal(&expected, &found, copy)
}

/// Compares what was `found` in a pod with what is expected there.
///
/// # Errors
/// The differences.
pub fn require_equal(expected: &Contents, found: &Contents, pod: &str) -> Result<()> {
    let differences = expected.compare(found);
    if differences.is_empty() {
        Ok(())
    } else {
        Err(format!("{pod} differs from its original: {differences:#?}").into())
    }
}

fn reach(namespace: &str, pod: &str) -> impl Clients {
    move |program: &str| {
        let mut command = Command::new("kubectl");
        command.args(["-n", namespace, "exec", "-i", pod, "-c", "postgres", "--", program]);
        command
    }
}
