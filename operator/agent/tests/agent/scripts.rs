//! Scripts on a primary: how often they run, as whom, and where their records are.

use pgherd_agent::{features::scripts, lease::store::MemoryRegister};
use pgherd_core::{
    agent_api::{Phase, Script, ScriptPlan, ScriptRepeat, ScriptsReport, ScriptsRequest},
    cluster::register::{Register, VoterSet},
};
use pgherd_test_kit::wait_while;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::support::{
    Cluster, Instance,
    takeover::{TIMEOUT, bring_up, claim, first_register, seal_all, session, wait_for, wait_write},
};

pub(crate) const DONE: ScriptsReport = ScriptsReport::Done { outdated: Vec::new() };

pub(crate) fn script(name: &str, repeat: ScriptRepeat, text: &str) -> Script {
    let plan = ScriptPlan { name: name.into(), database: "app".into(), role: None, repeat, is_secret: false };
    Script { plan, text: text.into() }
}

pub(crate) async fn run(primary: &Instance, scripts: &[&Script]) -> ScriptsReport {
    let request = ScriptsRequest { scripts: scripts.iter().copied().cloned().collect() };
    let end = Instant::now() + TIMEOUT;
    loop {
        match scripts::answer(&primary.agent, request.clone()).await {
            ScriptsReport::Running { name } => assert!(Instant::now() < end, "{name} does not end"),
            report => return report,
        }
    }
}

/// The first value that a query gives.
pub(crate) async fn ask(instance: &Instance, database: &str, query: &str) -> String {
    let rows = session(instance, database).await.query(&format!("SELECT ({query})::text"), &[]).await.unwrap();
    rows[0].get::<_, Option<String>>(0).unwrap_or_default()
}

async fn wait_answer(instance: &Instance, database: &str, query: &str, wanted: &str) {
    wait_while(&format!("{query} never gives {wanted}"), async || ask(instance, database, query).await != wanted).await;
}

async fn start_alone() -> (Cluster, Instance) {
    let register = Register { quorum: VoterSet::default(), ..first_register() };
    let mut cluster = Cluster::new(MemoryRegister::new(register), 1);
    cluster.config.parameters.insert("wal_level".into(), "logical".into());
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    wait_write(&primary, "CREATE TABLE public.log (what text); GRANT ALL ON public.log TO PUBLIC").await;
    (cluster, primary)
}

/// The table of records as 0.4.0 made it, with a script that has run.
fn render_old_table(ran: &Script) -> String {
    let sha256 = hex::encode(Sha256::digest(&ran.text));
    format!(
        "CREATE SCHEMA pgherd_scripts; \
         CREATE TABLE pgherd_scripts.runs (name text PRIMARY KEY, sha256 text NOT NULL, ran_at timestamptz NOT NULL); \
         GRANT USAGE ON SCHEMA pgherd_scripts TO pg_database_owner, app; \
         GRANT SELECT, INSERT, UPDATE ON pgherd_scripts.runs TO app; \
         INSERT INTO pgherd_scripts.runs VALUES ('{}', '{sha256}', '2026-01-02 03:04:05+00')",
        ran.plan.name
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_that_was_interrupted_twice_is_left_alone_also_by_the_next_primary() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 3);
    let all = bring_up(&cluster, 3).await;
    let mut crash = script("crash", ScriptRepeat::Never, "SELECT pg_terminate_backend(pg_backend_pid())");
    let report = run(&all[0], &[&crash]).await;
    assert!(matches!(report, ScriptsReport::Interrupted { .. }), "{report:?}");

    seal_all(&cluster, &[&all[1], &all[2]], 2).await;
    claim(&cluster, &all[1], &[&all[2]], 2, 1).await;
    wait_for(&all[1], "the primary", |status| status.phase == Phase::Primary && status.admits_clients).await;
    let report = run(&all[1], &[&crash]).await;
    assert!(matches!(report, ScriptsReport::Interrupted { .. }), "{report:?}");
    for _ in 0..2 {
        let report = run(&all[1], &[&crash]).await;
        assert!(matches!(&report, ScriptsReport::Failed { why, .. } if why.contains("twice")), "{report:?}");
    }

    crash.text = "CREATE TABLE corrected ()".into();
    assert_eq!(run(&all[1], &[&crash]).await, DONE);
    assert_eq!(ask(&all[1], "app", "SELECT to_regclass('public.corrected') IS NOT NULL").await, "true");
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_an_error_nor_a_change_of_the_list_counts_as_an_interruption() {
    let (_cluster, primary) = start_alone().await;
    let text = "SELECT pg_sleep(600) FROM log WHERE what = 'sleep'; INSERT INTO target VALUES (1)";
    let slow = script("slow", ScriptRepeat::Never, text);
    for _ in 0..3 {
        let report = run(&primary, &[&slow]).await;
        assert!(matches!(&report, ScriptsReport::Failed { why, .. } if why.contains("42P01")), "{report:?}");
    }
    wait_write(&primary, "CREATE TABLE public.target (n int); GRANT ALL ON public.target TO app").await;
    wait_write(&primary, "INSERT INTO public.log VALUES ('sleep')").await;
    let sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    for _ in 0..2 {
        scripts::answer(&primary.agent, ScriptsRequest { scripts: vec![slow.clone()] }).await;
        wait_answer(&primary, "app", sleepers, "1").await;
        assert_eq!(run(&primary, &[]).await, DONE);
        wait_answer(&primary, "app", sleepers, "0").await;
    }
    wait_write(&primary, "DELETE FROM public.log").await;
    assert_eq!(run(&primary, &[&slow]).await, DONE);
    assert_eq!(ask(&primary, "app", "SELECT count(*) FROM public.target").await, "1");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_reach_no_subscriber_and_those_of_0_4_0_still_count() {
    let (_cluster, primary) = start_alone().await;
    let seed = script("seed", ScriptRepeat::Never, "INSERT INTO log VALUES ('seed')");
    wait_write(&primary, &format!("{}; CREATE PUBLICATION changes FOR ALL TABLES", render_old_table(&seed))).await;
    assert_eq!(run(&primary, &[&seed]).await, DONE);
    assert_eq!(ask(&primary, "app", "SELECT string_agg(tablename, ' ') FROM pg_publication_tables").await, "log");
    let ran_at = "SELECT ran_at = '2026-01-02 03:04:05+00' FROM pgherd_scripts.runs WHERE name = 'seed'";
    assert_eq!(ask(&primary, "app", ran_at).await, "true");

    // The subscriber is another database of this server, so its slot has to be made first.
    ask(&primary, "app", "SELECT pg_create_logical_replication_slot('changes', 'pgoutput')").await;
    let (subscriber, layout) = (session(&primary, "postgres").await, &primary.agent.layout);
    let server = format!("host={} port={} dbname=app user=postgres", layout.socket_dir.display(), layout.postgres_port);
    subscriber.execute("CREATE TABLE public.log (what text)").await.unwrap();
    let subscribe = format!("CREATE SUBSCRIPTION changes CONNECTION '{server}' PUBLICATION changes");
    subscriber.execute(&format!("{subscribe} WITH (create_slot = false, copy_data = false)")).await.unwrap();
    for word in ["one", "one", "two"] {
        let grants = script("grants", ScriptRepeat::IfChanged, &format!("INSERT INTO log VALUES ('{word}')"));
        assert_eq!(run(&primary, &[&seed, &grants]).await, DONE);
    }
    wait_answer(&primary, "postgres", "SELECT string_agg(what, ' ' ORDER BY what) FROM public.log", "one two").await;
    assert_eq!(ask(&primary, "app", "SELECT count(*) FROM public.log").await, "2");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_keeps_its_role_when_the_database_gets_another_owner() {
    let (_cluster, primary) = start_alone().await;
    let mut who = script("who", ScriptRepeat::IfChanged, "INSERT INTO log VALUES (session_user)");
    assert_eq!(run(&primary, &[&who]).await, DONE);
    wait_write(&primary, "ALTER DATABASE app OWNER TO postgres").await;
    for _ in 0..2 {
        who.text.push(';');
        assert_eq!(run(&primary, &[&who]).await, DONE);
    }
    assert_eq!(ask(&primary, "app", "SELECT string_agg(what, ' ') FROM public.log").await, "app app app");
    // A script that is not due needs no login.
    wait_write(&primary, "ALTER ROLE app NOLOGIN").await;
    assert_eq!(run(&primary, &[&who]).await, DONE);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_with_a_client_is_refused_by_its_name() {
    let (_cluster, primary) = start_alone().await;
    for text in ["COPY log FROM stdin;\nO'Brien\n\\.\n", "COPY log TO stdout"] {
        let report = run(&primary, &[&script("load", ScriptRepeat::Never, text)]).await;
        assert!(matches!(&report, ScriptsReport::Failed { why, .. } if why.contains("COPY")), "{report:?}");
    }
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_records_has_all_databases_except_those_whose_owner_could_forge_them() {
    let (_cluster, primary) = start_alone().await;
    let seed = script("seed", ScriptRepeat::Never, "INSERT INTO log VALUES ('seed')");
    session(&primary, "postgres").await.execute(&render_old_table(&seed)).await.unwrap();
    // The application has loaded its own dump, and so owns the table.
    wait_write(&primary, &format!("SET ROLE app; {}", render_old_table(&seed))).await;
    let records = scripts::list_records(&primary.agent).await.unwrap();
    let found: Vec<_> = records.iter().map(|record| (record.name.as_str(), record.database.as_str())).collect();
    assert_eq!(found, [("seed", "postgres")]);
    let kind = "SELECT relkind FROM pg_class WHERE relname = 'runs'";
    assert_eq!(ask(&primary, "postgres", kind).await, "v");

    let mut grants = script("grants", ScriptRepeat::Never, "INSERT INTO log VALUES ('grants')");
    grants.plan.role = Some("postgres".into());
    let report = run(&primary, &[&grants]).await;
    assert!(
        matches!(&report, ScriptsReport::Failed { why, .. } if why.contains("make postgres the owner")),
        "{report:?}"
    );
    grants.plan.role = None;
    assert_eq!(run(&primary, &[&seed, &grants]).await, DONE);
    assert_eq!(ask(&primary, "app", "SELECT string_agg(what, ' ') FROM public.log").await, "grants");
    assert_eq!(ask(&primary, "app", kind).await, "v");
    primary.terminate().await;
}
