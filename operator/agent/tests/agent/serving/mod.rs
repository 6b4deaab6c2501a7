//! If a plain PostgreSQL admits the application, pgherd does too. `deeds.rs` has the table of what an administrator may have done.

mod deeds;
mod own_access;
mod snapshot;

use std::{ffi::OsStr, fs, path::Path, process::Command, sync::Arc};

use pgherd_agent::{
    lease::store::MemoryRegister,
    postgres::{binaries::Binaries, sql::Session},
};
use pgherd_core::{
    agent_api::Phase,
    cluster::register::{Register, VoterSet},
};
use pgherd_test_kit::{free_port, wait_until};

use crate::support::{
    Cluster, Instance,
    takeover::{TIMEOUT, bring_up, claim, first_register, session, wait_for, wait_seal},
};

const SETTINGS: [(&str, &str); 2] = [("max_connections", "20"), ("max_prepared_transactions", "2")];

/// What an administrator does.
enum Deed {
    /// Statements of the superuser in the database `orders`. That session stays open until the primary crashes.
    Sql(&'static [&'static str]),
    /// A shell command in each data directory.
    Shell(&'static str),
    /// Superusers take every connection of the replica.
    AllConnections,
    /// A shell command after which this entry of "What serving may wait for" in docs/developers/safeguards.md keeps the instance closed.
    Forbidden(&'static str, &'static str),
}

/// The application has its table in the database `orders`.
async fn start_cluster(instances: u32) -> (Cluster, Vec<Instance>) {
    let register = Register { quorum: VoterSet::default(), ..first_register() };
    let mut cluster = Cluster::new(MemoryRegister::new(register), instances);
    cluster.config.has_pooler = true;
    cluster.config.parameters.extend(SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let all = bring_up(&cluster, instances as usize).await;
    session(&all[0], "postgres").await.execute("CREATE DATABASE orders OWNER app").await.unwrap();
    let table = "SET synchronous_commit = remote_apply; SET ROLE app; CREATE TABLE public.rows (id int)";
    session(&all[0], "orders").await.execute(table).await.unwrap();
    (cluster, all)
}

/// The application connects over TCP, and writes a row.
async fn write_as_app(port: u16) -> Result<(), String> {
    let server = format!("host=localhost port={port} dbname=orders user=app");
    let arguments = ["-Xw", "-d", &server, "-c", "BEGIN READ WRITE; INSERT INTO public.rows VALUES (1); COMMIT"];
    let (psql, password) = (Binaries::observe().unwrap(), [("PGPASSWORD", "it's \\ secret")]);
    psql.run("psql", &arguments.map(OsStr::new), &password).await.map(drop).map_err(|error| error.to_string())
}

/// Waits until the Service would lead to the instance, the application can write, and pgherd has its own access.
async fn wait_serving(instance: &Instance) {
    let layout = &instance.agent.layout;
    wait_until("the instance serves", async || {
        wait_for(instance, "ready", |it| it.phase == Phase::Primary && it.is_primary && it.admits_clients).await;
        Session::connect_own(layout, "postgres", TIMEOUT).await.is_ok()
            && write_as_app(layout.postgres_port).await.is_ok()
    })
    .await;
}

async fn take_all_connections(instance: &Instance) -> Vec<tokio_postgres::Client> {
    let (layout, mut clients) = (&instance.agent.layout, Vec::new());
    let mut config = tokio_postgres::Config::new();
    config.host_path(&layout.socket_dir).port(layout.postgres_port).user("postgres").dbname("orders");
    wait_until("only the agent's lasting session is left", async || {
        while let Ok((client, connection)) = config.connect(tokio_postgres::NoTls).await {
            drop(tokio::spawn(connection));
            clients.push(client);
        }
        clients.len() >= 19
    })
    .await;
    clients
}

fn run_shell(folder: &Path, command: &str) {
    let output = Command::new("sh").args(["-ec", command]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
}

/// The control: a PostgreSQL without pgherd's configuration, on a copy of the first primary's data.
async fn write_to_plain_server(cluster: &Cluster) -> Result<(), String> {
    let (root, port) = (cluster.root.path(), free_port());
    let settings = SETTINGS.map(|(name, value)| format!("{name} = {value}\n")).concat();
    let own = format!("port = {port}\nunix_socket_directories = ''\nfsync = off\nmax_replication_slots = 100\n");
    run_shell(root, "cp -a c-0/volume/pgdata plain; chmod 700 plain; rm -f plain/postgresql.conf plain/pg_hba.conf");
    fs::write(root.join("plain/postgresql.conf"), settings + &own).unwrap();
    fs::write(root.join("plain/pg_hba.conf"), "host all all all scram-sha-256\n").unwrap();
    let pg_ctl = Binaries::observe().unwrap().program("pg_ctl");
    run_shell(root, &format!("{} -D plain -l plain.log start || ! cat plain.log", pg_ctl.display()));
    // With `hot_standby = off`, pg_ctl returns as soon as the recovery from the crash has begun.
    let is_ready = || fs::read_to_string(root.join("plain/postmaster.pid")).unwrap().trim_end().ends_with("ready");
    wait_until("the plain server has ended its recovery", async || is_ready()).await;
    let written = write_as_app(port).await;
    run_shell(root, &format!("{} -D plain -m immediate stop; rm -rf plain", pg_ctl.display()));
    written
}

/// The primary crashes right after the deed. The replica is promoted, and then the primary restarts as if it had no replica.
async fn check(deed: Deed) {
    let (mut cluster, all) = start_cluster(2).await;
    let [primary, replica]: [Instance; 2] = all.try_into().ok().unwrap();
    let alone = Register { quorum: VoterSet::default(), ..cluster.register.view().register };
    let (admin, mut clients) = (session(&primary, "orders").await, Vec::new());
    // Without its agent, nothing is repaired before the crash.
    primary.task.abort();
    admin.execute("SET synchronous_commit = remote_apply").await.unwrap();
    match deed {
        Deed::Sql(statements) => {
            for statement in statements {
                admin.execute_within(statement, TIMEOUT).await.unwrap();
            }
        }
        Deed::Shell(command) | Deed::Forbidden(command, _) => {
            [&primary, &replica].iter().for_each(|instance| run_shell(&instance.agent.layout.pgdata, command));
        }
        Deed::AllConnections => clients = take_all_connections(&replica).await,
    }
    primary.lose_power().await;
    write_to_plain_server(&cluster).await.unwrap();

    let judge = async |instance: Instance| {
        if let Deed::Forbidden(_, entry) = deed {
            assert!(include_str!("../../../../../docs/developers/safeguards.md").contains(entry), "{entry}");
            wait_for(&instance, "refused", |status| status.phase == Phase::Failed).await;
            assert!(write_as_app(instance.agent.layout.postgres_port).await.is_err());
        } else {
            wait_serving(&instance).await;
        }
        instance.lose_power().await;
    };
    if !matches!(deed, Deed::Forbidden(..)) {
        wait_seal(&cluster, &replica, 2).await;
        claim(&cluster, &replica, &[], 2, 0).await;
        wait_for(&replica, "promoted", |status| status.is_primary).await;
    }
    drop(clients);
    judge(replica).await;
    cluster.register = Arc::new(MemoryRegister::new(alone));
    judge(cluster.start("c-0", "uid-0")).await;
}
