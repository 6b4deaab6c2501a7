//! The folder examples/argocd/shop in a Git repository, synced by the Application of from-git.yaml. The cluster gets one instance and the
//! tests' store.

use pgherd_e2e::{Result, cluster::Cluster, kubectl::apply, namespace, postgres::psql, store};
use serde_json::{Value, json};

use super::{
    application::{ARGOCD, Application},
    read_example,
    repository::Repository,
};
use crate::{checks::claim, in_namespace};

pub(super) const COUNT_ORDERS: &str = "SELECT count(*) FROM orders";

/// What Git holds.
#[derive(Clone)]
pub(super) struct Manifests {
    pub(super) cluster: Value,
    pub(super) schedule: Value,
    pub(super) role: Value,
    /// The ConfigMap of the second wave.
    web: Value,
    pub(super) others: Vec<Value>,
}

impl Manifests {
    pub(super) fn read() -> Result<Self> {
        let [mut cluster, schedule, role] = read_example("shop/database.yaml")?;
        let [web] = read_example("shop/web.yaml")?;
        let backup: Value = yaml_serde::from_str(&store::object_store_yaml(0))?;
        cluster["spec"]["backup"] = backup;
        cluster["spec"]["instances"] = json!(1);
        cluster["spec"]["synchronous"] = json!({"mode": "Off"});
        Ok(Self { cluster, schedule, role, web, others: Vec::new() })
    }

    /// A value for `bootstrap.recovery.from` that names this cluster's archive.
    pub(super) fn archive(&self) -> Value {
        json!({"cluster": "shop", "objectStore": self.cluster["spec"]["backup"]["objectStore"]})
    }
}

pub(super) struct Shop {
    pub(super) application: Application,
    pub(super) cluster: Cluster,
    /// The content of the first commit.
    pub(super) manifests: Manifests,
    repository: Repository,
}

/// Runs a test once the first commit is synced, and the database has an empty table of orders.
pub(super) async fn with_shop(
    name: &str,
    manifests: Manifests,
    test: impl AsyncFnOnce(&Shop) -> Result<()>,
) -> Result<()> {
    in_namespace(name, async |client, namespace| {
        let (application, cluster) = (Application::new(client, namespace), Cluster::new(client, namespace, "shop"));
        let shop = Shop { application, cluster, manifests, repository: Repository::create().await? };
        let outcome = Box::pin(async {
            shop.commit("the example", |_| ()).await?;
            shop.create_application().await?;
            shop.wait_synced().await?;
            shop.sql("CREATE TABLE orders (id int PRIMARY KEY)").await?;
            test(&shop).await
        })
        .await;
        // Otherwise Argo CD would create the namespace again.
        outcome.and(shop.application.delete().await)
    })
    .await
}

impl Shop {
    pub(super) async fn create_application(&self) -> Result<()> {
        let [mut application] = read_example("from-git.yaml")?;
        application["metadata"]["name"] = json!(self.cluster.namespace);
        application["spec"]["destination"]["namespace"] = json!(self.cluster.namespace);
        application["spec"]["source"]["repoURL"] = json!(self.repository.url());
        apply(ARGOCD, &application.to_string()).await.map(drop)
    }

    /// Commits the first manifests with one change. The second wave changes too, so the commit is synced only if the first wave gets healthy.
    pub(super) async fn commit(&self, what: &str, change: impl FnOnce(&mut Manifests)) -> Result<()> {
        println!("{}: committing {what}", self.cluster.namespace);
        let mut git = self.manifests.clone();
        change(&mut git);
        git.web["data"]["commit"] = json!(what);
        let objects: Vec<_> =
            [&git.cluster, &git.schedule, &git.role, &git.web].into_iter().chain(&git.others).collect();
        self.repository.commit("shop", &objects).await
    }

    /// Reverts the last commit, and waits for the sync.
    pub(super) async fn revert(&self) -> Result<()> {
        self.repository.revert().await?;
        self.wait_synced().await
    }

    pub(super) async fn wait_synced(&self) -> Result<()> {
        self.application.wait_synced(&self.repository.head().await?).await
    }

    /// Deletes the namespace with its volumes, and creates it again with only the store's Secrets. Argo CD pauses meanwhile, because it would
    /// use up its retries on a namespace that is being deleted. Afterwards, selfHeal creates the objects again.
    pub(super) async fn lose_namespace(&self) -> Result<()> {
        println!("{}: deleting the namespace", self.cluster.namespace);
        self.application.set_automated(false).await?;
        namespace::recreate(&self.cluster.namespace).await?;
        store::provide_credentials(&self.cluster.client, &self.cluster.namespace).await?;
        self.application.refresh().await?;
        self.application.set_automated(true).await
    }

    /// It does not wait for the database, because a Healthy Application promises one.
    pub(super) async fn sql(&self, statements: &str) -> Result<String> {
        psql(&self.cluster.namespace, &self.cluster.primary().await?, "app", statements).await
    }

    /// Adds a hundred orders, and returns how many there are now.
    pub(super) async fn add_orders(&self) -> Result<String> {
        self.sql(&format!("INSERT INTO orders SELECT ({COUNT_ORDERS}) + generate_series(1, 100); {COUNT_ORDERS}")).await
    }

    pub(super) async fn check_orders(&self, expected: &str) -> Result<()> {
        let found = self.sql(COUNT_ORDERS).await?;
        claim(found == expected, || format!("there are {found} orders instead of {expected}"))
    }
}
