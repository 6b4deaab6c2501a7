//! What clients of the pooler can rely on: their own schema and settings, and Ctrl-C.

use pgherd_e2e::{
    Result,
    cluster::TIMEOUT,
    kubectl::{kubectl, run},
    postgres::psql,
    wait::{Polled, until},
};

use crate::checks::claim;

pub(super) const POOLERS: &str = "--selector=app.kubernetes.io/name=pgbouncer";

/// They run in the primary's pod.
pub(super) struct Clients<'a> {
    pub(super) namespace: &'a str,
    pub(super) primary: &'a str,
}

impl Clients<'_> {
    pub(super) async fn check_sessions(&self) -> Result<()> {
        self.wait_poolers().await?;
        let address =
            kubectl(self.namespace, &["get", "pods", POOLERS, "-o=jsonpath={.items[0].status.podIP}"]).await?;
        let seen = self.call(&format!("leftovers {address}")).await?;
        claim(seen == "0|\"$user\", public|app|\n", || format!("another client's session: {seen}"))?;
        // PgBouncer passes it on since 1.26.
        let seen = self.call("schemas").await?;
        let is_right = |line: &str| line == "tenant" || line.ends_with("parameter in options: search_path");
        // PgBouncer sends a notice to a client that has waited five seconds for a server.
        let answers: Vec<&str> = seen.lines().filter(|line| !line.ends_with("client being queued")).collect();
        claim(!answers.is_empty() && answers.into_iter().all(is_right), || format!("another schema: {seen}"))
    }

    /// The reset sets the usual `application_name`, which no other client may inherit. A migration must not break later clients.
    pub(super) async fn check_names_and_plans(&self) -> Result<()> {
        self.call("sql -c 'CREATE TABLE planned (one int)'; prepared 4").await?;
        let reset = "SELECT count(*) > 0 FROM pg_stat_activity WHERE query LIKE '%SET application_name = ''pgbench''%' AND usename = 'app'";
        // A pooler chooses the name once it has seen enough running transactions, which takes longer on a busy machine.
        until("the reset to set the usual name", TIMEOUT / 10, async || {
            let is_set = psql(self.namespace, self.primary, "app", reset).await?.trim() == "t";
            if !is_set {
                self.call("prepared 4").await?;
            }
            Ok(Polled::done_if(is_set, || "no session has run such a reset".to_owned()))
        })
        .await?;
        let names = self.call("names").await?;
        claim(names == "[]\n[own]\n", || format!("clients have the names {names}"))?;
        self.call("sql -c 'ALTER TABLE planned ADD two int'").await?;
        until("prepared statements to work again", TIMEOUT / 10, async || {
            Ok(Polled::Done(self.call("prepared 1").await?))
        })
        .await
        .map(drop)
    }

    /// PostgreSQL 18 has no slow case.
    pub(super) async fn check_slow_reset_is_reported(&self) -> Result<()> {
        let version = psql(self.namespace, self.primary, "app", "SHOW server_version_num").await?;
        if version.trim().parse::<u32>()? >= 180_000 {
            return Ok(());
        }
        self.call("change_paths").await?;
        until("an Event about the slow reset", TIMEOUT, async || {
            let events = kubectl(self.namespace, &["get", "events", "--field-selector=reason=PoolerResetSlow"]).await?;
            Ok(if events.contains("SET LOCAL") { Polled::Done(()) } else { Polled::NotYet(events) })
        })
        .await
    }

    /// The poolers read `resetAfterTransaction: false` within a minute.
    pub(super) async fn wait_reset_is_off(&self) -> Result<()> {
        until("a session that is not reset", TIMEOUT, async || {
            let seen = self.call("leftovers c-pooler").await?;
            Ok(if seen.contains("77s") { Polled::Done(()) } else { Polled::NotYet(seen) })
        })
        .await
    }

    /// First every request reaches a new pod while its query runs on one that ends. Then the new pods are among themselves.
    pub(super) async fn check_cancels(&self) -> Result<()> {
        for (name, replaces_pods) in [("replaced", true), ("settled", false)] {
            let prepare = async {
                self.wait_queries(name).await?;
                if replaces_pods {
                    kubectl(self.namespace, &["delete", "pods", POOLERS, "--wait=false"]).await?;
                    self.wait_poolers().await?;
                }
                psql(self.namespace, self.primary, "app", &format!("SET ROLE app; CREATE TABLE {name} ()")).await
            };
            let call = format!("cancel {name}");
            let (cancelled, _) = tokio::try_join!(self.call(&call), prepare)?;
            claim(cancelled.trim() == "8", || format!("{name} poolers cancelled {} of 8 queries", cancelled.trim()))?;
        }
        let restarts = kubectl(self.namespace, &["get", "pods", POOLERS, "-o=jsonpath={..restartCount}"]).await?;
        claim(restarts.split_whitespace().all(|count| count == "0"), || format!("poolers restarted: {restarts}"))
    }

    async fn wait_queries(&self, name: &str) -> Result<()> {
        let count =
            format!("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE '%{name}'");
        until("8 queries", TIMEOUT, async || {
            let running = psql(self.namespace, self.primary, "app", &count).await?;
            Ok(if running.trim() == "8" { Polled::Done(()) } else { Polled::NotYet(running) })
        })
        .await
    }

    pub(super) async fn wait_poolers(&self) -> Result<()> {
        let format =
            "-o=jsonpath={range .items[*]}{.metadata.deletionTimestamp}{.status.containerStatuses[*].ready} {end}";
        until("two ready poolers that stay", TIMEOUT, async || {
            let pods = kubectl(self.namespace, &["get", "pods", POOLERS, format]).await?;
            let ready = pods.split_whitespace().filter(|pod| *pod == "true").count();
            Ok(if ready == 2 { Polled::Done(()) } else { Polled::NotYet(pods) })
        })
        .await
    }

    pub(super) async fn call(&self, call: &str) -> Result<String> {
        let password =
            kubectl(self.namespace, &["get", "secret/c-app", "--template={{.data.password | base64decode}}"]).await?;
        let script = format!("{}\nexport PGPASSWORD='{password}'\n{call}\n", include_str!("clients.sh"));
        run(
            "kubectl",
            &["-n", self.namespace, "exec", "-i", self.primary, "-c", "postgres", "--", "bash"],
            Some(&script),
        )
        .await
    }
}
