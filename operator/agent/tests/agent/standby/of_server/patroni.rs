//! Two nodes of the real Patroni, with etcd, fail over and then hand over by the manual's recipe.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command},
};

use pgherd_test_kit::{
    free_port,
    postgres::{program, run, workspace},
    wait_until,
};
use serde_json::json;

use super::{COUNT, INSERT, POSITION, SETUP, Site, debian::ADMITS_MOVER, kill, target_stop_of, wait_level};
use crate::support::write_certificates;

struct Daemon(Child);

impl Daemon {
    fn start(command: &mut Command, log: &Path) -> Self {
        let log = File::create(log).unwrap();
        Self(
            command
                .stdout(log.try_clone().unwrap())
                .stderr(log)
                .spawn()
                .expect("`make unit-slow` installs Patroni and etcd"),
        )
    }

    fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.kill();
    }
}

struct Node {
    data: PathBuf,
    port: u16,
    patroni: Daemon,
}

impl Node {
    fn start(root: &Path, name: &str, etcd: u16) -> Self {
        let (data, port, api) = (root.join(name), free_port(), format!("127.0.0.1:{}", free_port()));
        let address = format!("127.0.0.1:{port}");
        let config = json!({
            "scope": "old", "name": name, "etcd3": {"host": format!("127.0.0.1:{etcd}")}, "watchdog": {"mode": "off"},
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 9, "synchronous_mode": true}, "initdb": ["no-sync"]},
            "postgresql": {
                "listen": address, "connect_address": address, "data_dir": data, "pgpass": data.with_extension("pgpass"),
                "bin_dir": Path::new(program("postgres").get_program()).parent(), "basebackup": {"checkpoint": "fast"},
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "patroni", "password": "own"}},
                "pg_hba": [ADMITS_MOVER, "host all,replication postgres,patroni 127.0.0.1/32 trust"],
                "parameters": {
                    "ssl": "on", "ssl_cert_file": root.join("tls.crt"), "ssl_key_file": root.join("tls.key"),
                    "unix_socket_directories": root, "fsync": "off",
                },
            },
        });
        fs::write(data.with_extension("yml"), config.to_string()).unwrap();
        let patroni =
            Daemon::start(Command::new("patroni").arg(data.with_extension("yml")), &data.with_extension("log"));
        Self { data, port, patroni }
    }

    /// None while the server does not answer.
    fn sql(&self, sql: &str) -> Option<String> {
        let login = format!("host=127.0.0.1 port={} user=postgres", self.port);
        let output = program("psql").args(["-XAtq", "-c", sql, &login]).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap().trim().to_owned())
    }

    fn patronictl(&self, arguments: &[&str]) -> String {
        String::from_utf8(
            run(Command::new("patronictl").arg("-c").arg(self.data.with_extension("yml")).args(arguments)).stdout,
        )
        .unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.patroni.kill();
        // It may have stopped already.
        drop(program("pg_ctl").args(["stop", "-m", "immediate", "-D"]).arg(&self.data).output());
    }
}

fn start_etcd(root: &Path, port: u16) -> Daemon {
    let (clients, peers) = (format!("http://127.0.0.1:{port}"), format!("http://127.0.0.1:{}", free_port()));
    let arguments =
        ["--listen-client-urls", &clients, "--advertise-client-urls", &clients, "--listen-peer-urls", &peers];
    Daemon::start(Command::new("etcd").args(arguments).current_dir(root), &root.join("etcd.log"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_standby_follows_a_failover_of_patroni_and_takes_over() {
    let (folder, etcd) = (workspace(), free_port());
    let root = folder.path();
    write_certificates(root);
    fs::set_permissions(root.join("tls.key"), fs::Permissions::from_mode(0o600)).unwrap();
    let (_etcd, first) = (start_etcd(root, etcd), Node::start(root, "first", etcd));
    wait_until("the first node serves", async || first.sql(SETUP).is_some()).await;
    let second = Node::start(root, "second", etcd);
    let mut site = Site::of_servers(&[second.port, first.port], root, 2).await;
    let (one, two) = (site.start(0), site.start(1));
    wait_until("the second node is synchronous", async || first.patronictl(&["list"]).contains("Sync Standby")).await;
    first.sql(INSERT).unwrap();
    for instance in [&one, &two] {
        wait_level(instance, &first.sql(POSITION).unwrap()).await;
    }

    drop(first);
    wait_until("the second node takes writes", async || second.sql(INSERT).is_some()).await;
    wait_level(&one, &second.sql(POSITION).unwrap()).await;
    // After a crash, the source's new timeline must not look like a promotion of this instance.
    kill(one).await;
    let one = site.start(0);
    let third = Node::start(root, "third", etcd);
    site.set_ports(&[third.port, second.port]);
    wait_until("the third node is synchronous", async || second.patronictl(&["list"]).contains("Sync Standby")).await;
    for instance in [&one, &two] {
        wait_level(instance, &second.sql(POSITION).unwrap()).await;
    }

    second.patronictl(&["pause", "--wait"]);
    second.sql(INSERT).unwrap();
    run(program("pg_ctl").args(["stop", "-m", "fast", "-D"]).arg(&second.data));
    assert_eq!(site.take_over(&[&one, &two], target_stop_of(&second.data)).await.psql("postgres", COUNT).await, "30");
    assert_eq!((second.sql("SELECT"), third.sql("SELECT pg_is_in_recovery()")), (None, Some("t".to_owned())));
    two.terminate().await;
    one.terminate().await;
}
