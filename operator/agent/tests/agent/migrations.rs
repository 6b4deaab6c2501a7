//! Databases move from one real server to another and back, and a move that was cut off is brought to its end by the next call.

mod blockers;
mod comparison;
mod hard;
mod hosted;
mod live;
mod login;
mod proof;
mod refusals;
mod restored;
mod same_answers;
mod schemas;
mod writers;

use std::{fs, process::Command, time::Duration};

use pgherd_agent::{
    features::migration::migrate,
    lease::store::MemoryRegister,
    postgres::{binaries::Binaries, sql::Session},
};
use pgherd_core::{
    agent_api::{
        MigrationBlocker, MigrationGoal, MigrationOptions, MigrationPhase, MigrationReport, MigrationRequest,
        ServerAccess,
    },
    cluster::register::{Register, VoterSet},
};
use pgherd_migration::MigrationError;
use pgherd_test_kit::wait_while;
use tokio::time::{Instant, sleep};

use crate::support::{
    Cluster, Instance,
    takeover::{TIMEOUT, bring_up, first_register, session},
};

/// A cluster of one instance, with its database `app` and somebody who may do everything.
struct Server {
    cluster: Cluster,
    instance: Instance,
    app: Session,
}

impl Server {
    async fn start() -> Self {
        Self::start_with(&[]).await
    }

    async fn start_with(parameters: &[(&str, &str)]) -> Self {
        let quorum = VoterSet { voters: Vec::new(), acks: 0 };
        let mut cluster = Cluster::new(MemoryRegister::new(Register { quorum, ..first_register() }), 1);
        cluster.config.parameters.insert("wal_level".into(), "logical".into());
        cluster.config.parameters.extend(parameters.iter().map(|&(name, value)| (name.into(), value.into())));
        let instance = bring_up(&cluster, 1).await.pop().unwrap();
        let admin = session(&instance, "postgres").await;
        admin.execute("CREATE ROLE pgherd_migration SUPERUSER LOGIN PASSWORD 'secret'").await.unwrap();
        wait_while("the database of the application is not made", async || {
            ask(&admin, "SELECT count(*)::text FROM pg_database WHERE datname = 'app'").await == "0"
        })
        .await;
        let app = session(&instance, "app").await;
        Self { cluster, instance, app }
    }

    fn access(&self) -> ServerAccess {
        let ca = fs::read_to_string(self.cluster.root.path().join("certificates/ca.crt")).unwrap();
        let port = self.instance.agent.layout.postgres_port;
        ServerAccess { uri: format!("postgresql://pgherd_migration:secret@localhost:{port}/postgres"), ca: Some(ca) }
    }

    /// As a move leaves it that is cut off after its first step.
    async fn close(&self) {
        self.app.execute("ALTER DATABASE app CONNECTION LIMIT 0").await.unwrap();
    }

    async fn limit(&self) -> String {
        ask(&self.app, "SELECT datconnlimit::text FROM pg_database WHERE datname = 'app'").await
    }

    /// The next number, and how many rows there are then.
    async fn insert(&self) -> (String, String) {
        let id = ask(&self.app, "INSERT INTO public.things (name) VALUES ('x') RETURNING id::text").await;
        (id, ask(&self.app, "SELECT count(*)::text FROM public.things").await)
    }

    /// What somebody is told who makes a table.
    fn make_table(&self) -> String {
        self.try_as_client("CREATE TABLE more (id int)")
    }

    /// A session in the database `app` that is not pgherd's.
    async fn log_in(&self, role: &str) -> Session {
        let (layout, mut config) = (&self.instance.agent.layout, tokio_postgres::Config::new());
        config.host_path(&layout.socket_dir).port(layout.postgres_port).user(role).dbname("app");
        Session::open(&config, tokio_postgres::NoTls, TIMEOUT).await.unwrap()
    }

    /// The errors of statements that are not pgherd's.
    fn try_as_client(&self, statements: &str) -> String {
        let layout = &self.instance.agent.layout;
        let mut psql = Command::new(Binaries::observe().unwrap().program("psql"));
        psql.args(["-XAtq", "-U", "postgres", "-d", "app", "-c", statements]).args([
            "-h",
            &layout.socket_dir.to_string_lossy(),
            "-p",
            &layout.postgres_port.to_string(),
        ]);
        String::from_utf8_lossy(&psql.output().unwrap().stderr).into_owned()
    }
}

async fn ask(session: &Session, query: &str) -> String {
    session.query(query, &[]).await.unwrap().first().map(|row| row.get(0)).unwrap_or_default()
}

fn request(own: &Server, source: &Server, goal: MigrationGoal) -> MigrationRequest {
    MigrationRequest {
        source: source.access(),
        own: own.access(),
        databases: Vec::new(),
        goal,
        declared: Vec::new(),
        keeps_locale: false,
        options: MigrationOptions::default(),
        generated_passwords: Vec::new(),
        was_refused: false,
        allows_verify_ca: true,
        // A refusal is then an error, which ends each wait at once.
        reads_blockers: false,
    }
}

/// What the preflight before the first copy finds. No statement may be in the text that becomes a condition.
async fn list_blockers(own: &Server, request: &MigrationRequest) -> Vec<MigrationBlocker> {
    let report =
        migrate(&own.instance.agent, MigrationRequest { reads_blockers: true, ..request.clone() }).await.unwrap();
    assert_eq!(report.phase, MigrationPhase::Refused, "{report:?}");
    let (summary, blockers) = (report.message.unwrap(), report.blockers.unwrap());
    for message in blockers.iter().map(|blocker| &blocker.message).chain([&summary]) {
        assert!(
            message.len() < 1500 && !["ALTER ", "GRANT ", "PGHOST"].iter().any(|it| message.contains(it)),
            "{message}"
        );
    }
    blockers
}

/// The messages and the commands of these blockers, each on a line.
async fn describe_blockers(own: &Server, request: &MigrationRequest) -> String {
    let lines = list_blockers(own, request).await.into_iter().flat_map(|it| [vec![it.message], it.commands].concat());
    Vec::from_iter(lines).join("\n")
}

async fn reach(own: &Server, source: &Server, goal: MigrationGoal, phase: MigrationPhase) -> Vec<String> {
    repeat(own, &request(own, source, goal), |report| report.phase == phase && report.message.is_none()).await
}

/// Asks until both servers are where they should be. Returns their differences.
async fn repeat(own: &Server, request: &MigrationRequest, is_done: impl Fn(&MigrationReport) -> bool) -> Vec<String> {
    await_report(own, request, is_done).await.differences.unwrap_or_default()
}

/// Asks until the differences have all of these parts, and returns them as one text.
async fn await_differences(own: &Server, request: &MigrationRequest, parts: &[&str]) -> String {
    let has_all = |report: &MigrationReport| {
        parts.iter().all(|part| report.differences.iter().flatten().any(|sentence| sentence.contains(part)))
    };
    repeat(own, request, has_all).await.join("\n")
}

/// Asks until the report says that the user has to act, with `words` in its message.
async fn await_failure(own: &Server, request: &MigrationRequest, words: &str) -> MigrationReport {
    await_report(own, request, |report| report.is_failing && report.message.iter().any(|it| it.contains(words))).await
}

async fn await_report(
    own: &Server,
    request: &MigrationRequest,
    is_done: impl Fn(&MigrationReport) -> bool,
) -> MigrationReport {
    let end = Instant::now() + TIMEOUT;
    loop {
        let said = match migrate(&own.instance.agent, request.clone()).await {
            Ok(report) if is_done(&report) => return report,
            Ok(report) => format!("{report:?}"),
            Err(error @ (MigrationError::Waits(_) | MigrationError::Sql(_))) => error.to_string(),
            Err(error) => panic!("{error}"),
        };
        assert!(Instant::now() < end, "not {:?}: {said}", request.goal);
        sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn databases_move_both_ways_and_a_move_that_was_cut_off_comes_to_its_end() {
    let (source, mut own) = tokio::join!(Server::start(), Server::start());
    let table = "CREATE TABLE public.things (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text); \
                 INSERT INTO public.things (name) SELECT 'x' FROM generate_series(1, 1000)";
    source.app.execute(table).await.unwrap();
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    assert_eq!((source.limit().await, own.limit().await), ("-1".into(), "0".into()));
    assert!(source.make_table().contains("is refused while this database moves"), "{}", source.make_table());
    let temporary = "CREATE TEMP VIEW v AS SELECT 1; DROP VIEW v; CREATE TEMP TABLE t (id int); \
        CREATE TRIGGER quiet BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger(); DROP TABLE t; REINDEX TABLE things";
    assert_eq!(source.try_as_client(temporary), "");
    let grant = |what: &str| {
        source.try_as_client(&format!("CREATE TEMP TABLE t (id int); BEGIN; SAVEPOINT s; GRANT {what} TO app; COMMIT"))
    };
    assert_eq!(grant("SELECT ON t"), "");
    for what in
        ["SELECT ON t, things", "SELECT (name) ON things", "USAGE ON SEQUENCE things_id_seq", "CREATE ON SCHEMA public"]
    {
        assert!(grant(what).contains("is refused while"), "{what}");
    }

    // Given up: the source goes on, and a copy is here.
    source.close().await;
    reach(&own, &source, MigrationGoal::Apart, MigrationPhase::Cancelled).await;
    assert_eq!((source.limit().await, own.limit().await), ("-1".into(), "-1".into()));
    assert_eq!(ask(&own.app, "SELECT count(*)::text FROM public.things").await, "1000");
    assert_eq!((own.make_table(), source.make_table()), (String::new(), String::new()));
    source.app.execute("DROP TABLE public.more").await.unwrap();
    session(&own.instance, "postgres").await.execute("DROP DATABASE app WITH (FORCE)").await.unwrap();
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    own.app = session(&own.instance, "app").await;

    source.close().await;
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    assert_eq!(source.limit().await, "-1", "who leads goes on where nobody wants to move any more");
    assert_eq!(source.insert().await, ("1001".into(), "1001".into()));

    source.close().await;
    reach(&own, &source, MigrationGoal::Here, MigrationPhase::Leading).await;
    assert_eq!((source.limit().await, own.limit().await), ("0".into(), "-1".into()));
    assert_eq!(own.insert().await, ("1002".into(), "1002".into()));

    own.close().await;
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    assert_eq!(source.insert().await, ("1003".into(), "1003".into()));

    reach(&own, &source, MigrationGoal::Here, MigrationPhase::Leading).await;
    reach(&own, &source, MigrationGoal::Apart, MigrationPhase::Completed).await;
    assert_eq!((source.limit().await, own.limit().await), ("0".into(), "-1".into()));
    let left = "SELECT ((SELECT count(*) FROM pg_replication_slots) + (SELECT count(*) FROM pg_subscription) + (SELECT count(*) FROM pg_publication))::text";
    assert_eq!((ask(&source.app, left).await, ask(&own.app, left).await), ("0".into(), "0".into()));
    assert_eq!(own.make_table(), "");
    source.instance.terminate().await;
    own.instance.terminate().await;
}
