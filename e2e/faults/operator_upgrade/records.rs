//! What the earlier operator has recorded still counts: a cluster keeps the clients that it had before a policy restricted it, and a
//! role loses exactly the rights that were declared.

use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    store,
    toolbox::Toolbox,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::restart;
use crate::{object_store::single, scene::claim};

pub(super) const NAMESPACE: &str = "upgrade-records";
const DENY_INGRESS: &str = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, \
    spec: {podSelector: {}, policyTypes: [Ingress]}}";
/// The first three rights are declared only under the earlier operator. The last one was granted by hand.
const RIGHTS: &str = "SELECT rolcreatedb, pg_has_role(oid, 'pg_monitor', 'MEMBER'), has_table_privilege(oid, 'notes', 'SELECT'), \
    has_table_privilege(oid, 'notes', 'INSERT') FROM pg_roles WHERE rolname = 'reader'";

pub(super) struct Records {
    cluster: Cluster,
    /// A client that no NetworkPolicy names.
    toolbox: Toolbox,
}

impl Records {
    pub(super) async fn prepare(client: &Client) -> Result<Self> {
        store::forget(&format!("{NAMESPACE}/")).await?;
        store::provide_credentials(client, NAMESPACE).await?;
        apply(NAMESPACE, &single("c", &format!("  backup:\n{}", store::object_store_yaml(4)))).await?;
        let cluster = Cluster::new(client, NAMESPACE, "c");
        cluster.wait_ready(1).await?;
        let prepared = Self { cluster, toolbox: Toolbox::start(NAMESPACE, "c").await? };
        prepared.toolbox.app_psql("rw", "", "CREATE TABLE notes AS SELECT 42").await?;
        let reader = json!({"name": "reader", "createdb": true, "inRoles": ["pg_monitor"],
            "databases": [{"name": "app", "access": "ReadOnly"}]});
        prepared.declare(reader, "granted").await?;
        psql(NAMESPACE, "c-0", "app", "GRANT INSERT ON notes TO reader").await?;
        prepared.check_rights("grant", "t|t|t|t").await?;
        apply(NAMESPACE, DENY_INGRESS).await?;
        Ok(prepared)
    }

    /// Checks the cluster with the agent that it has, and then with that of the present operator.
    pub(super) async fn check(&self, step: &str) -> Result<()> {
        self.check_access(step).await?;
        until("the automatic backups to be complete", TIMEOUT, async || {
            let phases = kubectl(NAMESPACE, &["get", "pgb", "-o=jsonpath={.items[*].status.phase}"]).await?;
            Ok(Polled::done_if(phases.split(' ').all(|phase| phase == "Completed"), || phases))
        })
        .await?;
        restart(&self.cluster).await?;
        self.check_access(&format!("{step}-restart")).await
    }

    async fn check_access(&self, step: &str) -> Result<()> {
        self.declare(json!({"name": "reader"}), step).await?;
        self.check_rights(step, "f|f|f|t").await?;
        until("the client to read its row", TIMEOUT, async || {
            let rows = self.toolbox.app_psql("rw", "", "TABLE notes").await?;
            Ok(Polled::done_if(rows == "42", || rows))
        })
        .await
    }

    async fn check_rights(&self, step: &str, expected: &str) -> Result<()> {
        let rights = psql(NAMESPACE, "c-0", "app", RIGHTS).await?;
        claim(rights == expected, || format!("after the {step}, the role's rights are {rights}"))
    }

    /// Declares the reader, and a new role that is named after the step. That role shows that the declaration was applied.
    async fn declare(&self, reader: Value, step: &str) -> Result<()> {
        let marker = step.replace('-', "_");
        let roles = json!([{"name": "app", "databases": [{"name": "app"}]}, reader, {"name": marker}]);
        self.cluster.patch(json!({"spec": {"roles": roles}})).await?;
        until("the roles to be applied", TIMEOUT, async || {
            let found = psql(NAMESPACE, "c-0", "app", &format!("SELECT to_regrole('{marker}') IS NOT NULL")).await?;
            Ok(Polled::done_if(found == "t", || format!("there is no role {marker}")))
        })
        .await?;
        self.cluster.wait_condition("RolesCurrent", "True").await.map(drop)
    }
}
