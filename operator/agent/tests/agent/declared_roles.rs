//! Roles and databases that a spec declares are made as it says, by a real server; what an ordinary role may not have is refused.

mod client_ca;
mod dropped;
mod problems;
mod revoked;
mod revoked_access;
mod tenants;
mod unchanged;

use std::ffi::OsStr;

use pgherd_agent::{
    api::roles::apply_roles,
    lease::store::MemoryRegister,
    postgres::{
        binaries::Binaries,
        roles::{WantedRoles, ensure_pooler},
        sql::Session,
    },
    state::agent::Agent,
};
use pgherd_core::agent_api::Phase;
use pgherd_core::postgres::roles::{
    Access, RoleAttributes, RoleProblem, RolesReport, RolesRequest, WantedDatabase, WantedExtension, WantedRole,
};
use pgherd_test_kit::wait_until;

use crate::support::{
    Cluster, Instance,
    takeover::{bring_up, claim, first_register, seal_all, session, wait_for},
};

fn role(name: &str) -> WantedRole {
    WantedRole { name: name.into(), password: Some("p@ss/w#rd,=:%".into()), ..WantedRole::default() }
}

fn database(name: &str, access: Access) -> WantedDatabase {
    WantedDatabase { name: name.into(), access, ..WantedDatabase::default() }
}

async fn apply(agent: &Agent, roles: Vec<WantedRole>) -> Vec<RoleProblem> {
    apply_roles(agent, &RolesRequest { roles, ..RolesRequest::default() }).await.unwrap().problems
}

async fn apply_spec(agent: &Agent, roles: Vec<WantedRole>) -> RolesReport {
    apply_roles(agent, &RolesRequest { roles, is_whole_spec: true, ..RolesRequest::default() }).await.unwrap()
}

async fn run(instance: &Instance, database: &str, statements: &str) -> Session {
    let session = session(instance, database).await;
    session.execute(&format!("SET synchronous_commit = local; {statements}")).await.unwrap();
    session
}

async fn logs_in(instance: &Instance, role: &str, password: &str) -> bool {
    let server = format!("host=localhost port={} dbname=postgres user={role}", instance.agent.layout.postgres_port);
    let arguments = ["-Xw", "-d", server.as_str(), "-c", "SELECT"].map(OsStr::new);
    Binaries::observe().unwrap().run("psql", &arguments, &[("PGPASSWORD", password)]).await.is_ok()
}

async fn ask(session: &Session, query: &str) -> String {
    session.query(query, &[]).await.unwrap().first().map(|row| row.get(0)).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_gets_its_role_database_and_extensions_and_another_one_reads_along() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let agent = &primary.agent;
    let extension = |name: &str| WantedExtension { name: name.into(), ..WantedExtension::default() };
    let wiki = WantedRole {
        databases: vec![WantedDatabase {
            extensions: vec![extension("pg_trgm"), extension("pg_stat_statements")],
            schemas: vec!["Größe \"x\"".into()],
            connection_limit: Some(7),
            ..database("wiki-main", Access::Owner)
        }],
        ..role("wiki")
    };
    let report = WantedRole { databases: vec![database("wiki-main", Access::ReadOnly)], ..role("report") };
    // Whoever reads is declared first, and finds the database all the same.
    let wanted = vec![report.clone(), wiki.clone()];
    assert_eq!(apply(agent, wanted.clone()).await, []);
    let inside = session(&primary, "wiki-main").await;
    let extensions =
        "SELECT string_agg(extname::text, ',' ORDER BY extname) FROM pg_extension WHERE extname <> 'plpgsql'";
    assert_eq!(ask(&inside, extensions).await, "pg_stat_statements,pg_trgm");
    assert_eq!(ask(&inside, "SELECT datconnlimit::text FROM pg_database WHERE datname = 'wiki-main'").await, "7");
    let owner = "SELECT nspowner::regrole::text FROM pg_namespace WHERE nspname = 'Größe \"x\"'";
    assert_eq!(ask(&inside, owner).await, "wiki");
    inside
        .execute("SET synchronous_commit = local; SET ROLE wiki; CREATE TABLE public.pages (id int); RESET ROLE")
        .await
        .unwrap();
    let may = |verb: &str| format!("SELECT has_table_privilege('report', 'public.pages', '{verb}')::text");
    assert_eq!(
        (ask(&inside, &may("SELECT")).await, ask(&inside, &may("INSERT")).await),
        ("true".into(), "false".into())
    );
    let verifier = "SELECT rolpassword FROM pg_authid WHERE rolname = 'wiki'";
    let before = ask(&inside, verifier).await;
    let writes = WantedRole { databases: vec![database("wiki-main", Access::ReadWrite)], ..report.clone() };
    assert_eq!(apply(agent, vec![wiki, writes]).await, []);
    assert_eq!(ask(&inside, &may("INSERT")).await, "true");
    assert_eq!(ask(&inside, verifier).await, before, "the same password keeps its verifier");
    assert_eq!(apply(agent, wanted).await, []);
    assert_eq!(ask(&inside, &may("INSERT")).await, "false", "who only reads can no longer write");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordinary_role_gets_no_power_and_disturbs_no_other() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let agent = &primary.agent;
    let dba =
        WantedRole { attributes: RoleAttributes { superuser: Some(true), ..RoleAttributes::default() }, ..role("dba") };
    assert_eq!(apply(agent, vec![dba, role("group")]).await, []);
    let ordinary = |name: &str, in_roles: &[&str]| WantedRole {
        ordinary: true,
        in_roles: in_roles.iter().map(|name| (*name).to_owned()).collect(),
        ..role(name)
    };
    let fitted = WantedRole {
        databases: vec![WantedDatabase {
            extensions: vec![WantedExtension { name: "pageinspect".into(), ..WantedExtension::default() }],
            ..database("c", Access::Owner)
        }],
        ..ordinary("c", &[])
    };
    let thief = WantedRole { databases: vec![database("app", Access::Owner)], ..ordinary("d", &[]) };
    let wanted = vec![
        ordinary("dba", &[]),
        ordinary("a", &["dba"]),
        ordinary("b", &["pg_execute_server_program"]),
        ordinary("postgres", &[]),
        fitted,
        thief,
        ordinary("good", &["group"]),
    ];
    let problems = apply(agent, wanted).await;
    let refused: Vec<&str> = problems.iter().map(|problem| problem.role.as_str()).collect();
    assert_eq!(refused, ["dba", "a", "b", "postgres", "c", "d"], "{problems:?}");
    assert!(problems[4].message.contains("pageinspect"), "{problems:?}");
    assert!(problems[5].message.contains("belongs to \"app\""), "{problems:?}");
    let session = session(&primary, "postgres").await;
    assert_eq!(ask(&session, "SELECT pg_has_role('good', 'group', 'MEMBER')::text").await, "true");
    assert_eq!(
        ask(&session, "SELECT (rolpassword IS NULL)::text FROM pg_authid WHERE rolname = 'postgres'").await,
        "true"
    );
    let gone = RolesRequest { dropped: vec!["c".into(), "dba".into(), "never".into()], ..RolesRequest::default() };
    let problems = apply_roles(agent, &gone).await.unwrap().problems;
    assert_eq!(problems.iter().map(|problem| problem.role.as_str()).collect::<Vec<_>>(), ["dba"]);
    let left = "SELECT count(*)::text FROM pg_database WHERE datname = 'c'";
    assert_eq!(ask(&session, left).await, "0", "the role's database went with it");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pgherds_own_roles_have_no_members_but_those_of_the_spec() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let agent = &primary.agent;
    let ordinary = |name: &str| WantedRole { ordinary: true, ..role(name) };
    assert_eq!(apply(agent, vec![ordinary("pgherd_migration")]).await.len(), 1, "also before it exists");
    ensure_pooler(&session(&primary, "postgres").await).await.unwrap();
    let earlier = "CREATE ROLE pgherd_migration; CREATE ROLE early LOGIN IN ROLE pgherd_pooler, pgherd_migration";
    let admin = run(&primary, "postgres", earlier).await;
    let bouncer = WantedRole { in_roles: vec!["pgherd_pooler".into()], ..role("bouncer") };
    assert_eq!(apply_spec(agent, vec![bouncer.clone()]).await.revoked.len(), 2);
    assert!(apply_spec(agent, vec![bouncer]).await.revoked.is_empty());
    for group in ["pgherd_pooler", "pgherd_migration", "bouncer"] {
        let problems = apply(agent, vec![WantedRole { in_roles: vec![group.into()], ..ordinary("late") }]).await;
        assert!(problems[0].message.contains(group), "{problems:?}");
    }
    let members =
        "SELECT string_agg(member::regrole::text, ',') FROM pg_auth_members WHERE roleid::regrole::text ~ '^pgherd_'";
    assert_eq!(ask(&admin, members).await, "bouncer");
    let found = "SELECT string_agg(name, ',') FROM unnest('{early,app}'::name[]) n, pgherd_pooler.find_verifier(n)";
    assert_eq!(ask(&admin, found).await, "app", "a role without a password is unknown to poolers");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn access_gives_no_more_than_the_owner_has_and_takes_back_what_is_more() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let agent = &primary.agent;
    let objects = "SET search_path = public; ALTER ROLE app CREATEDB; CREATE ROLE dba SUPERUSER; CREATE ROLE tool; CREATE ROLE early; \
        CREATE TABLE own (id serial); ALTER TABLE own OWNER TO app; CREATE TABLE tools (); ALTER TABLE tools OWNER TO tool; \
        CREATE TABLE audit (id serial); CREATE TABLE rates (); GRANT SELECT ON rates TO app; CREATE SCHEMA hidden; \
        CREATE TABLE jobs (); ALTER TABLE jobs OWNER TO tool; ALTER EXTENSION plpgsql ADD TABLE jobs; \
        ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT USAGE ON SCHEMAS TO early; \
        ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO early; \
        ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT ALL ON SEQUENCES TO early; \
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO early; \
        GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO early; GRANT USAGE ON SCHEMA hidden TO early";
    let inside = run(&primary, "app", objects).await;
    let writes =
        |name: &str| WantedRole { ordinary: true, databases: vec![database("app", Access::ReadWrite)], ..role(name) };
    let rights = async |name: &str| {
        let query = format!(
            "SELECT coalesce(string_agg(name || ':' || substring(item::text FROM '=(.*)/'), ' ' ORDER BY name), '') \
             FROM (SELECT relname, relacl FROM pg_class UNION ALL SELECT nspname, nspacl FROM pg_namespace \
             UNION ALL SELECT 'later', defaclacl FROM pg_default_acl WHERE defaclobjtype = 'r') o (name, acl), unnest(acl) item WHERE item::text ~ '^{name}='"
        );
        ask(&inside, &query).await
    };
    let report = apply_spec(agent, vec![writes("early"), writes("late")]).await;
    assert!(
        matches!(&report.revoked[..], [one] if one.contains("early") && one.contains("public.audit")),
        "{report:?}"
    );
    for name in ["early", "late"] {
        assert_eq!(rights(name).await, "later:arwd own:arwd own_id_seq:rwU public:U rates:r tools:arwd", "{report:?}");
    }
    inside.execute("GRANT dba TO app").await.unwrap();
    let problems = apply(agent, vec![writes("early")]).await;
    assert!(problems[0].message.contains("superuser"), "{problems:?}");
    assert_eq!(rights("early").await, "");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotated_password_outlives_a_failover_or_is_replaced_and_reported() {
    for is_external in [false, true] {
        let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
        cluster.config.external_passwords.extend(is_external.then(|| "app".to_owned()));
        let mut all = bring_up(&cluster, 2).await;
        let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
        let wiki = WantedRole { name: "wiki".into(), has_external_password: is_external, ..WantedRole::default() };
        let wiki = wiki.with_password("first".into());
        let replace = async |primary: &Instance| apply_spec(&primary.agent, vec![wiki.clone()]).await.replaced.unwrap();
        assert!(replace(&first).await.is_empty() && logs_in(&first, "wiki", "first").await);
        let check = async |primary: &Instance| {
            assert_eq!(replace(primary).await.join(" "), if is_external { "" } else { "app wiki" });
            assert!(replace(primary).await.is_empty(), "it is reported once");
            for role in ["app", "wiki"] {
                assert_eq!(logs_in(primary, role, "rotated").await, is_external, "{role}");
            }
        };
        let rotate = "ALTER ROLE app PASSWORD 'rotated'; ALTER ROLE wiki PASSWORD 'rotated'";
        run(&first, "postgres", rotate).await;
        check(&first).await;
        session(&first, "postgres").await.execute(rotate).await.unwrap();
        first.terminate().await;
        seal_all(&cluster, &[&second], 2).await;
        claim(&cluster, &second, &[], 2, 0).await;
        wait_for(&second, "primary", |status| status.phase == Phase::Primary).await;
        let wanted = WantedRoles::read(&second.agent.layout, &second.agent.config()).unwrap();
        let server = &second.agent.server;
        wait_until("the new primary has made its roles", async || {
            server.roles_are_applied(server.postgres.generation(), &wanted)
        })
        .await;
        check(&second).await;
        second.terminate().await;
    }
}
