//! A standby whose source is a running server that pgherd has not made.

mod clients;
mod debian;
mod failback;
mod former;
mod guest;
mod logins;
mod patroni;
mod proof;
mod readiness;

use std::{fs, path::Path};

use pgherd_core::{
    agent_api::{Phase, PromotionTarget, SourceServerConfig, StandbyConfig, TroubleKind},
    cluster::register::Register,
    postgres::lsn::Lsn,
};
use pgherd_test_kit::postgres::{program, run};

use super::site::{Site, follower, kill};
use crate::support::{Instance, takeover::wait_for};

const PASSWORD: &str = "it's:a@secret";
const LOGIN: &str = "mover:it's%3Aa%40secret";
const SETUP: &str = "CREATE ROLE mover LOGIN REPLICATION PASSWORD 'it''s:a@secret'; CREATE TABLE rows (id int)";
const INSERT: &str = "INSERT INTO rows SELECT generate_series(1, 10)";
const COUNT: &str = "SELECT count(*) FROM rows";
const POSITION: &str = "SELECT pg_current_wal_flush_lsn()";

impl Site {
    /// A standby of the servers on these ports, which have the certificates in that folder. No instance runs yet.
    async fn of_servers(ports: &[u16], certificates: &Path, instances: u32) -> Self {
        let mut site = Self::new(Register::default(), instances).await;
        let secret_dir = site.cluster.root.path().display().to_string();
        let server =
            SourceServerConfig { secret_dir, generated_passwords: vec!["app".to_owned()], accepted_sort_order: None };
        site.cluster.config.standby = Some(StandbyConfig { server: Some(server), ..StandbyConfig::default() });
        site.set_key("ca.crt", &fs::read_to_string(certificates.join("ca.crt")).unwrap());
        site.set_ports(ports);
        site
    }

    fn set_ports(&self, ports: &[u16]) {
        let hosts: Vec<String> = ports.iter().map(|port| format!("localhost:{port}")).collect();
        self.set_key("uri", &format!("\u{feff}postgresql://{LOGIN}@{}\r\n", hosts.join(",")));
    }
}

fn read_control_data(data: &Path) -> String {
    String::from_utf8(run(program("pg_controldata").arg(data)).stdout).unwrap()
}

fn target_stop_of(data: &Path) -> PromotionTarget {
    PromotionTarget::Shutdown(read_control_data(data).parse().unwrap())
}

/// Waits until the instance streams without any trouble, and has replayed up to this position.
async fn wait_level(instance: &Instance, position: &str) {
    let position: Lsn = position.parse().unwrap();
    wait_for(instance, "level", |status| {
        let own = follower(status);
        let streams = status.phase == Phase::Replica && status.receiver.as_ref().is_some_and(|it| it.streaming);
        streams
            && own.trouble.is_none()
            && own.source_lsn >= Some(position)
            && own.reached.is_some_and(|it| it.lsn >= position)
    })
    .await;
}

async fn wait_trouble(instance: &Instance, kind: TroubleKind, words: &str) {
    let status = wait_for(instance, words, |status| {
        follower(status).trouble.is_some_and(|it| it.kind == kind && it.message.contains(words))
    })
    .await;
    let shown = format!("{status:?}");
    assert!(["a@secret", "a%40secret", "wrong-secret"].iter().all(|password| !shown.contains(password)), "{shown}");
}
