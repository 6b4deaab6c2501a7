//! What a client sees on the node of a primary that is cut off and comes back. That node is the last to learn of the successor. Number 63.

use std::{fs, os::unix::fs::PermissionsExt, time::Duration};

use pgherd_e2e::{
    Result,
    kubectl::{kubectl, run},
    nodes, operators,
    postgres::psql,
};
use tokio::time::sleep;

use crate::{
    run::secrets_folder,
    scene::{Scene, claim},
};

/// Whether the server is a standby, and how many rows it shows that were never acknowledged.
const QUESTION: &str = "SELECT pg_is_in_recovery(), count(*) FROM never_acknowledged";
const ASK_EVERY: Duration = Duration::from_millis(50);

/// A client in a node's own network. It knows the address of `-rw`, because a node that is cut off has no DNS.
pub(crate) struct NodeClient {
    network: String,
    conninfo: String,
}

impl NodeClient {
    pub(crate) async fn new(scene: &Scene, node: &str) -> Result<Self> {
        let service = format!("service/{}-rw", scene.cluster.name);
        let address = kubectl(scene.namespace(), &["get", &service, "-o", "jsonpath={.spec.clusterIP}"]).await?;
        let secrets = secrets_folder();
        let passfile = secrets.join("passfile");
        fs::write(&passfile, format!("*:*:*:*:{}\n", fs::read_to_string(secrets.join("password"))?))?;
        fs::set_permissions(&passfile, fs::Permissions::from_mode(0o600))?;
        let conninfo = format!("host={address} user=app dbname=app connect_timeout=2 passfile={}", passfile.display());
        Ok(Self { network: format!("--net=/run/netns/{node}"), conninfo })
    }

    pub(crate) async fn ask(&self, sql: &str) -> Result<String> {
        let answer = run("nsenter", &[&self.network, "psql", "-XAtq", "-c", sql, &self.conninfo], None).await?;
        Ok(answer.trim().to_owned())
    }

    /// Asks again and again, each time in a new session, and keeps the answers. An error that libraries retry is a right answer, and is not kept.
    async fn keep_asking(&self, answers: &mut Vec<String>) {
        loop {
            match self.ask(QUESTION).await.map_err(|error| error.to_string()) {
                Err(error) if !error.contains("pg_hba.conf rejects") => {}
                Ok(answer) | Err(answer) => answers.push(answer),
            }
            sleep(ASK_EVERY).await;
        }
    }
}

/// Through `-rw` the client never reaches a standby, never sees the row that only the former primary had, and is never told that
/// its login is wrong.
pub(crate) async fn read_on_healed_node(scene: &Scene) -> Result<()> {
    let primary = scene.primary()?;
    let node = scene.cluster.node_of(&primary).await?;
    operators::lead_elsewhere(&node).await?;
    let table = "DROP TABLE IF EXISTS never_acknowledged; CREATE TABLE never_acknowledged (); GRANT ALL ON never_acknowledged TO app";
    psql(scene.namespace(), &primary, "app", table).await?;
    let client = NodeClient::new(scene, &node).await?;
    let mut answers = vec![client.ask(QUESTION).await?];
    let fault = async {
        nodes::while_cut(&node, async || {
            // It hangs until the fence ends its server.
            let insert = client.ask("INSERT INTO never_acknowledged DEFAULT VALUES").await;
            claim(insert.is_err(), || "a primary that is cut off acknowledged a commit".to_owned())?;
            scene.wait_failover().await
        })
        .await?;
        scene.cluster.wait_ready(3).await
    };
    tokio::select! {
        outcome = fault => drop(outcome?),
        () = client.keep_asking(&mut answers) => {}
    }
    scene.note(format!("{} sessions through -rw were answered", answers.len()));
    answers.retain(|answer| answer != "f|0");
    claim(answers.is_empty(), || format!("(is a standby | rows that were never acknowledged): {answers:?}"))
}
