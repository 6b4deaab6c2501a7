//! A client of a pooler fares as well as a direct client. The same ordinary clients run by both routes while something happens.

mod comparison;

use std::time::Instant;

use futures::future::try_join_all;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    containers,
    kubectl::{apply, kubectl},
    nodes, operators,
    ordinary::{ClientState, ClientsPod, Habit, Report, Run},
    partition::{self, Direction},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use self::comparison::{Event, Mode, Routes};
use crate::{alone_in_namespace, checks::claim, manifests};

const TABLES: &str = "SET ROLE app;
CREATE TABLE finished (run int);
CREATE FUNCTION await_finish(number int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
  WHILE NOT EXISTS (SELECT FROM finished WHERE run = number) LOOP PERFORM pg_sleep(0.5); END LOOP; END $$;
CREATE TABLE sink (run int, content text);
CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM await_finish(NEW.run); RETURN NULL; END $$;
CREATE TRIGGER hold BEFORE INSERT ON sink FOR EACH ROW EXECUTE FUNCTION hold()";
/// One set of clients fills the pool of mode `Session`, so the next set starts only if their places are free again.
const POOL_SIZE: u32 = 8;
/// A steady client needs more than the 25 seconds of the keepalives for so many transactions.
const LONG_TIME: u64 = 550;
const EVERYBODY: &str = "0.0.0.0/0";
const POOLERS: &str = "--selector=app.kubernetes.io/name=pgbouncer";
const ALL_POOLERS: &str = "--selector=app.kubernetes.io/name in (pgbouncer, pgbouncer-ro)";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn writers_in_mode_transaction_and_readers_in_mode_session_fare_as_well_as_direct_ones() -> Result<()> {
    meet_all("e2e-pooled-transaction", Routes { writers: Mode::Transaction, readers: Mode::Session }).await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn writers_in_mode_session_and_readers_in_mode_transaction_fare_as_well_as_direct_ones() -> Result<()> {
    meet_all("e2e-pooled-session", Routes { writers: Mode::Session, readers: Mode::Transaction }).await
}

async fn meet_all(name: &str, routes: Routes) -> Result<()> {
    alone_in_namespace(name, async |client, namespace| {
        let pooler = |mode| format!("{{mode: {mode:?}, instances: 1, parameters: {{default_pool_size: {POOL_SIZE}}}}}");
        let (writers, readers) = (pooler(routes.writers), pooler(routes.readers));
        let more = format!("  synchronous: {{mode: Preferred}}\n  pooler: {writers}\n  replicaPooler: {readers}\n");
        apply(namespace, &manifests::cluster_accepting_pooler_flaw("c", 2, &more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        psql(namespace, &cluster.primary().await?, "app", TABLES).await?;
        let pod = ClientsPod::start(client, namespace, "c", "none").await?;
        let mut stage = PoolerSetup { cluster, pod, routes, run: 0 };
        let mut wrong = Vec::new();
        for event in Event::ALL {
            let began = Instant::now();
            match stage.meet(event).await {
                Ok(reports) => {
                    println!("{event:?}, after {} s:\n{}", began.elapsed().as_secs(), comparison::render(&reports));
                    wrong.extend(routes.list_worse(event, &reports));
                }
                Err(error) => wrong.push(format!("{event:?}: {error}")),
            }
        }
        claim(wrong.is_empty(), || wrong.join("\n"))
    })
    .await
}

struct PoolerSetup {
    cluster: Cluster,
    pod: ClientsPod,
    routes: Routes,
    run: u32,
}

impl PoolerSetup {
    async fn meet(&mut self, event: Event) -> Result<Vec<Report>> {
        if event == Event::PoolerLost {
            self.cluster.patch(json!({"spec": {"pooler": {"instances": 2}}})).await?;
            self.kubectl(&["wait", "deployment/c-pooler", "--for=jsonpath={.status.readyReplicas}=2", "--timeout=3m"])
                .await?;
        }
        let before = self.cluster.wait_ready(2).await?;
        self.begin().await?;
        let primary = self.cluster.primary().await?;
        let replica = if primary == "c-0" { "c-1" } else { "c-0" };
        match event {
            Event::PoolersReplaced => {
                self.wait_steady(LONG_TIME).await?;
                self.kubectl(&["delete", "pods", ALL_POOLERS, "--wait=false"]).await?;
                self.wait_steady(LONG_TIME / 4).await?;
            }
            Event::Switchover => {
                self.kubectl(&["annotate", "pgc/c", "pgherd.dev/switchover=any"]).await?;
                self.cluster.wait_term_after(before.term, TIMEOUT).await?;
            }
            Event::Rollout => {
                self.cluster.patch(json!({"spec": {"env": [{"name": "ROLLED", "value": "1"}]}})).await?;
                self.cluster.wait_term_after(before.term, TIMEOUT).await?;
                self.cluster.wait_condition("InstancesCurrent", "True").await?;
            }
            Event::PrimaryLost => return self.lose_instance(event, &primary).await,
            Event::ReplicaLost => return self.lose_instance(event, replica).await,
            Event::ClientsLost => return self.lose_clients(&[&primary, replica]).await,
            Event::PoolerLost => return self.lose_pooler(&primary).await,
        }
        self.cluster.wait_ready(2).await?;
        self.finish(event).await
    }

    async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        kubectl(&self.cluster.namespace, arguments).await
    }

    async fn wait(&self, what: &str, holds: impl Fn(&Report) -> bool) -> Result<Vec<Report>> {
        until(what, TIMEOUT / 4, async || {
            let reports = self.pod.reports().await?;
            let others = Vec::from_iter(reports.iter().filter(|report| !holds(report)).cloned());
            Ok(if others.is_empty() { Polled::Done(reports) } else { Polled::NotYet(comparison::render(&others)) })
        })
        .await
    }

    /// The Services and the poolers follow an earlier event a moment after the status, so a first set of clients may fail.
    async fn begin(&mut self) -> Result<()> {
        self.run += 1;
        let run = Run { number: self.run, clients: self.routes.list_clients() };
        until("a whole set of clients", TIMEOUT / 4, async || {
            self.pod.begin(&run).await?;
            self.wait("the clients to start", |report| report.state != ClientState::Starting).await?;
            let reports = self.wait_steady(20).await?;
            let all_run = reports.iter().all(|report| report.state == ClientState::Running);
            if !all_run {
                self.end_queries().await?;
            }
            Ok(Polled::done_if(all_run, || comparison::render(&reports)))
        })
        .await
    }

    /// PostgreSQL notices that a client has gone only when it answers.
    async fn end_queries(&self) -> Result<()> {
        let end =
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app' AND wait_event = 'PgSleep'";
        for pod in ["c-0", "c-1"] {
            psql(&self.cluster.namespace, pod, "app", end).await?;
        }
        Ok(())
    }

    /// Waits until each steady client has run so many more transactions, or has failed.
    async fn wait_steady(&self, more: u64) -> Result<Vec<Report>> {
        let goal = self.pod.reports().await?.iter().map(|report| report.transactions).max().unwrap_or_default() + more;
        let is_there =
            |it: &Report| it.habit != Habit::Steady || it.state != ClientState::Running || it.transactions >= goal;
        self.wait("the steady clients", is_there).await
    }

    async fn finish(&self, event: Event) -> Result<Vec<Report>> {
        let run = self.run;
        let finish =
            format!("SET synchronous_commit = local; INSERT INTO finished VALUES ({run}); NOTIFY finished_{run}");
        psql(&self.cluster.namespace, &self.cluster.primary().await?, "app", &finish).await?;
        self.pod.finish().await?;
        self.wait("the clients to end", |it| it.state != ClientState::Running || comparison::may_hang(event, it)).await
    }

    /// All packets of the instance's pod vanish. The clients have to learn of that while it lasts.
    async fn lose_instance(&self, event: Event, pod: &str) -> Result<Vec<Report>> {
        let (term, container) = (self.cluster.status().await?.term, containers::of_pod(&self.cluster.namespace, pod)?);
        partition::cut(&container, &[EVERYBODY.to_owned()], Direction::Both).await?;
        let outcome = async {
            if event == Event::PrimaryLost {
                self.cluster.wait_term_after(term, TIMEOUT).await?;
            }
            let has_learnt = |it: &Report| it.state != ClientState::Running || !self.routes.must_notice(event, it);
            self.wait("the clients of the lost instance to get an error", has_learnt).await?;
            self.finish(event).await
        };
        let outcome = outcome.await;
        partition::heal(&container).await;
        outcome?;
        // Whether a reader has to wait for the instance depends on how soon its pooler has left the promoted replica.
        self.cluster.wait_ready(2).await?;
        self.wait("the readers that have waited", |it| {
            it.state != ClientState::Running || !comparison::awaits_replica(it)
        })
        .await
    }

    /// All packets of the clients' pod vanish. The instances and the poolers have to free their locks while that lasts.
    async fn lose_clients(&self, instances: &[&str]) -> Result<Vec<Report>> {
        let namespace = &self.cluster.namespace;
        let uid = self.kubectl(&["get", "pod/writer", "-o=jsonpath={.metadata.uid}"]).await?;
        let clients = containers::of_any_pod(namespace, "writer", &uid)?;
        let count = format!("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND classid = {}", self.run);
        let has_locks = async |wanted: &str| {
            let locks = try_join_all(instances.iter().map(|pod| psql(namespace, pod, "app", &count))).await?;
            Ok(Polled::done_if(locks.iter().all(|locks| locks.trim() == wanted), || format!("{locks:?}")))
        };
        until("a direct and a pooled lock on each instance", TIMEOUT / 4, || has_locks("2")).await?;
        partition::cut(&clients, &[EVERYBODY.to_owned()], Direction::Both).await?;
        let freed = until("the locks of the lost clients to go", TIMEOUT / 4, || has_locks("0")).await;
        partition::heal(&clients).await;
        freed?;
        self.finish(Event::ClientsLost).await
    }

    /// A node with a pooler loses its network. The Service has to drop that pod before Kubernetes knows, and take it back afterwards.
    async fn lose_pooler(&self, primary: &str) -> Result<Vec<Report>> {
        let format = r#"-o=jsonpath={range .items[*]}{.metadata.name} {.spec.nodeName}{"\n"}{end}"#;
        let (poolers, clients) =
            (self.kubectl(&["get", "pods", POOLERS, format]).await?, self.cluster.node_of("writer").await?);
        let safe = self.cluster.node_of(primary).await?;
        let mut placed = Vec::from_iter(
            poolers.lines().filter_map(|line| line.split_once(' ')).filter(|(_, node)| *node != clients),
        );
        placed.sort_by_key(|(_, node)| *node == safe);
        let (pod, node) = *placed.first().ok_or("both poolers are on the clients' node")?;
        operators::lead_elsewhere(node).await?;
        let reports = nodes::while_cut(node, async || {
            let reason = "--for=jsonpath={.status.conditions[?(@.type==\"Ready\")].reason}=PoolerUnreachable";
            self.kubectl(&["wait", &format!("pod/{pod}"), reason, "--timeout=1m"]).await?;
            self.wait_endpoints(1).await?;
            self.cluster.wait_condition("PrimaryAvailable", "True").await?;
            self.wait_keepalives().await?;
            self.finish(Event::PoolerLost).await
        })
        .await?;
        self.wait_endpoints(2).await?;
        Ok(reports)
    }

    /// Keepalives can't end a connection on which a statement is under way, so the idle clients get time to notice the loss first.
    async fn wait_keepalives(&self) -> Result<()> {
        let is_clock =
            |it: &Report| it.service == "c-rw" && it.habit == Habit::Steady && it.state == ClientState::Running;
        let now = self.pod.reports().await?.into_iter().find(is_clock).map_or(0, |clock| clock.transactions);
        self.wait("the keepalives", |it| !is_clock(it) || it.transactions >= now + LONG_TIME / 2).await.map(drop)
    }

    async fn wait_endpoints(&self, count: usize) -> Result<()> {
        until(&format!("{count} poolers in the Service"), TIMEOUT, async || {
            let serving = self.cluster.endpoints("pooler").await?;
            Ok(Polled::done_if(serving.len() == count, || format!("{serving:?}")))
        })
        .await
    }
}
