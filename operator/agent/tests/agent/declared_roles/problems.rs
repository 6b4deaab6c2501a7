//! A problem affects no more of a role than it must, and its advice works.

use pgherd_core::postgres::roles::Lack;
use pgherd_test_kit::wait_while;

use super::*;

fn owner(database: WantedDatabase) -> Vec<WantedRole> {
    vec![WantedRole { databases: vec![database], ..role("wiki") }]
}

#[track_caller]
fn assert_one(problems: &[RoleProblem], lacks: &Lack, words: &str) {
    assert!(matches!(problems, [one] if one.lacks == *lacks && one.message.contains(words)), "{problems:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_problem_is_named_and_the_rest_is_done() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    check_parts(&primary).await;
    check_locale(&primary.agent).await;
    check_hashes(&primary).await;
    check_other_owner(&primary).await;
    primary.terminate().await;
}

async fn check_parts(primary: &Instance) {
    let extensions =
        ["absent", "pg_trgm"].map(|name| WantedExtension { name: name.into(), ..Default::default() }).into();
    let problems = apply(&primary.agent, owner(WantedDatabase { extensions, ..database("wiki", Access::Owner) })).await;
    assert_one(&problems, &Lack::Part, "database \"wiki\": the image has no extension \"absent\"");
    let inside = session(primary, "wiki").await;
    assert_eq!(ask(&inside, "SELECT count(*)::text FROM pg_extension WHERE extname = 'pg_trgm'").await, "1");
    let member = WantedRole { in_roles: vec!["absent".into(), "later".into()], ..role("member") };
    assert_one(&apply(&primary.agent, vec![member, role("later")]).await, &Lack::Part, "\"absent\" does not exist");
    assert_eq!(ask(&inside, "SELECT pg_has_role('member', 'later', 'MEMBER')::text").await, "true");
}

async fn check_locale(agent: &Agent) {
    let with = |name: &str, encoding: &str, provider: Option<&str>, locale: &str| {
        let (encoding, locale, locale_provider) =
            (Some(encoding.into()), Some(locale.into()), provider.map(Into::into));
        owner(WantedDatabase { encoding, locale, locale_provider, ..database(name, Access::Owner) })
    };
    assert_eq!(apply(agent, with("wiki", "utf-8", None, "C.utf8")).await, []);
    let problems = apply(agent, with("wiki", "LATIN1", None, "C")).await;
    assert_one(&problems, &Lack::Nothing, "encoding UTF8 instead of LATIN1 and locale C.UTF-8 instead of C");
    assert_eq!(apply(agent, with("german", "UTF8", Some("icu"), "de_DE")).await, []);
    assert_one(&apply(agent, with("german", "UTF8", Some("icu"), "sv-SE")).await, &Lack::Nothing, "instead of sv-SE");
}

async fn check_hashes(primary: &Instance) {
    for hash in ["md5d41d8cd98f00b204e9800998ecf8427e", "SCRAM-SHA-256$4096:eA==$eA==:eA=="] {
        let problems = apply(&primary.agent, vec![role("moved").with_password(hash.into())]).await;
        assert_one(&problems, &Lack::Nothing, "holds a hash");
        assert!(logs_in(primary, "moved", hash).await, "the connection Secret works");
    }
    assert_eq!(apply(&primary.agent, vec![role("moved").with_password("md5 is weak".into())]).await, []);
}

/// As after a restore under another user name.
async fn check_other_owner(primary: &Instance) {
    let restored = "CREATE ROLE shop; ALTER DATABASE app OWNER TO shop; CREATE TABLE public.t (id int); ALTER TABLE public.t OWNER TO shop";
    let inside = run(primary, "app", restored).await;
    let advice = "REASSIGN OWNED BY \"shop\" TO \"app\"";
    assert_one(&apply_spec(&primary.agent, Vec::new()).await.problems, &Lack::Part, advice);
    inside.execute("GRANT SELECT ON public.t TO app").await.unwrap();
    assert_eq!(apply_spec(&primary.agent, Vec::new()).await.problems, [], "rights given by hand are enough");
    let declared = vec![WantedRole { databases: vec![database("app", Access::Owner)], ..role("app") }];
    assert_one(&apply_spec(&primary.agent, declared.clone()).await.problems, &Lack::Database("app".into()), advice);
    inside.execute(advice).await.unwrap();
    assert_eq!(apply_spec(&primary.agent, declared).await.problems, []);
    inside.execute("SET ROLE app; DROP TABLE public.t").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_extension_is_updated_in_another_session_than_the_one_that_read_the_catalog() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let with_version = |version: &str| {
        let extensions =
            vec![WantedExtension { name: "citext".into(), version: Some(version.into()), ..Default::default() }];
        let databases = vec![WantedDatabase { extensions, ..database("wiki", Access::Owner) }];
        vec![WantedRole { ordinary: true, databases, ..role("wiki") }]
    };
    assert_eq!(apply(&primary.agent, with_version("1.4")).await, []);
    // The lock holds the update until the sessions have been looked at.
    let locker = run(&primary, "wiki", "BEGIN; LOCK pg_extension IN EXCLUSIVE MODE").await;
    let look = async {
        let observer = session(&primary, "postgres").await;
        let count = async |statement: &str| {
            ask(
                &observer,
                &format!(
                    "SELECT count(*)::text FROM pg_stat_activity WHERE datname = 'wiki' AND query LIKE '{statement}'"
                ),
            )
            .await
        };
        wait_while("no update has begun", async || count("ALTER EXTENSION%").await == "0").await;
        let readers = count("%pg_available_extension_versions%").await;
        locker.execute("COMMIT").await.unwrap();
        readers
    };
    let (problems, readers) = tokio::join!(apply(&primary.agent, with_version("1.6")), look);
    assert_eq!((problems, readers.as_str()), (vec![], "1"));
    let state = "SELECT extversion || ' ' || extowner::regrole FROM pg_extension WHERE extname = 'citext'";
    assert_eq!(ask(&locker, state).await, "1.6 wiki");
    primary.terminate().await;
}
