//! A cutover happens only if both servers are equal, and one that fails leaves the source open.

mod final_sync;
mod harm;
mod pause;
mod stream;

use pgherd_core::agent_api::Phase;

use super::*;
use crate::support::takeover::{claim, seal_all, wait_for};

/// The rights that the manual asks for on a hosted service.
const MOVER: &str = "CREATE ROLE mover LOGIN REPLICATION PASSWORD 'secret' IN ROLE pg_monitor, pg_signal_backend, app";
const USERS: &str = "CREATE TABLE users (id serial PRIMARY KEY, name text); \
    INSERT INTO users (name) SELECT 'user ' || n FROM generate_series(1, 100) n";
const ALL_USERS: &str = "SELECT count(*), md5(string_agg(u::text, '' ORDER BY id)) FROM users u";
const UNGUARDED: &str = "SET pgherd.migration_guard = off";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Login {
    Superuser,
    Ordinary,
}

/// Two servers, and what the user asks of them.
struct Migration {
    source: Server,
    own: Server,
    request: MigrationRequest,
}

impl Migration {
    /// The role `app` runs `schema` on the source. Nothing is copied yet.
    async fn prepare(login: Login, schema: &str) -> Self {
        let (source, own) = tokio::join!(Server::start(), Server::start());
        Self::between(source, own, login, schema).await
    }

    async fn between(source: Server, own: Server, login: Login, schema: &str) -> Self {
        source.instance.psql("app", &format!("SET ROLE app; {schema}")).await;
        let mut request = request(&own, &source, MigrationGoal::Source);
        if login == Login::Ordinary {
            source.instance.psql("app", MOVER).await;
            request.source.uri = request.source.uri.replace("pgherd_migration", "mover");
        }
        Self { source, own, request }
    }

    async fn begin(login: Login, schema: &str) -> Self {
        let mut migration = Self::prepare(login, schema).await;
        migration.arrive(MigrationGoal::Source).await;
        migration
    }

    /// Asks until the writes are there, and nothing is left to do.
    async fn arrive(&mut self, goal: MigrationGoal) -> MigrationReport {
        self.request.goal = goal;
        let phase = if goal == MigrationGoal::Here { MigrationPhase::Leading } else { MigrationPhase::Following };
        await_report(&self.own, &self.request, |report| report.phase == phase && report.message.is_none()).await
    }

    /// Orders the writes here, and checks that they stay for a reason with these words.
    async fn assert_stays(&mut self, words: &str) -> MigrationReport {
        self.request.goal = MigrationGoal::Here;
        let has_ended = |report: &MigrationReport| report.is_failing || report.phase == MigrationPhase::Leading;
        let report = await_report(&self.own, &self.request, has_ended).await;
        assert!(report.is_failing && report.message.iter().any(|it| it.contains(words)), "{report:?}");
        assert_eq!((self.source.limit().await, self.own.limit().await), ("-1".into(), "0".into()));
        report
    }

    async fn there(&self, script: &str) -> String {
        self.source.instance.psql("app", script).await
    }

    async fn here(&self, script: &str) -> String {
        self.own.instance.psql("app", script).await
    }

    async fn assert_equal(&self, query: &str) {
        assert_eq!(self.here(query).await, self.there(query).await, "{query}");
    }

    /// Runs the script on the source while the subscription can't connect.
    async fn while_cut(&self, script: &str) {
        let logins = |word: &str| {
            format!(
                "SELECT format('ALTER ROLE %I {word}', rolname) FROM pg_roles WHERE rolname IN ('mover', 'pgherd_migration') \\gexec\n"
            )
        };
        self.there(&logins("NOLOGIN")).await;
        let end = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE backend_type = 'walsender'";
        wait_while("the subscription is still connected", async || self.there(end).await != "0").await;
        self.there(&format!("{script};\n{}", logins("LOGIN"))).await;
    }

    async fn stop(self) {
        tokio::join!(self.source.instance.terminate(), self.own.instance.terminate());
    }
}

/// As if its pod was deleted.
async fn restart(server: Server) -> Server {
    let Server { cluster, instance, app } = server;
    drop(app);
    instance.terminate().await;
    let term = cluster.register.view().register.term.0 + 1;
    let instance = cluster.start("c-0", &format!("uid-{term}"));
    seal_all(&cluster, &[&instance], term).await;
    claim(&cluster, &instance, &[], term, 0).await;
    wait_for(&instance, "the primary again", |status| status.phase == Phase::Primary).await;
    Server { app: session(&instance, "app").await, cluster, instance }
}
