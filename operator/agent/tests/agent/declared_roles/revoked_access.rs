//! Access that is lowered or removed is revoked with its default privileges, and what was granted by hand stays.

use pgherd_core::postgres::roles::record::RecordAuthor;

use super::{
    revoked::{declare, object, spec_of},
    *,
};

const TABLES: &str = "SET search_path = public; SET ROLE app; CREATE SCHEMA s; CREATE TABLE a (id serial); CREATE TABLE b (); RESET ROLE";
const READS: &str = "a:r a_id_seq:r app:c b:r later-S:r later-n:U later-r:r public:U s:U";

async fn set_access(primary: &Instance, author: &RecordAuthor, access: Option<Access>) -> RolesReport {
    let databases = access.map(|access| database("app", access)).into_iter();
    let (connects_to, databases) = databases.partition(|database| database.access == Access::Connect);
    let web = WantedRole { name: "web".into(), databases, connects_to, ..WantedRole::default() };
    let report = declare(primary, author, vec![web]).await;
    assert_eq!(report.problems, []);
    report
}

/// The privileges of the role `web`, in PostgreSQL's letters.
async fn privileges(inside: &Session) -> String {
    let query = "SELECT coalesce(string_agg(name || ':' || substring(item::text FROM '=(.*)/'), ' ' ORDER BY name COLLATE \"C\"), '') \
        FROM (SELECT relname, relacl FROM pg_class UNION ALL SELECT nspname, nspacl FROM pg_namespace \
          UNION ALL SELECT datname, datacl FROM pg_database \
          UNION ALL SELECT 'later-' || defaclobjtype::text, defaclacl FROM pg_default_acl) o (name, acl), unnest(acl) item \
        WHERE item::text ~ '^web='";
    ask(inside, query).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_lower_level_revokes_what_the_higher_one_gave_and_nothing_that_was_granted_by_hand() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let inside = run(&primary, "app", TABLES).await;
    for author in [spec_of("shop"), object("web")] {
        set_access(&primary, &author, Some(Access::ReadWrite)).await;
        for (access, left) in [(Some(Access::ReadOnly), READS), (Some(Access::Connect), "app:c"), (None, "")] {
            assert_eq!(set_access(&primary, &author, access).await.revoked.len(), 1);
            assert_eq!(privileges(&inside).await, left, "{access:?}");
            assert!(set_access(&primary, &author, access).await.revoked.is_empty());
        }
    }

    let spec = spec_of("shop");
    inside
        .execute("CREATE TABLE audit (); GRANT SELECT, INSERT ON a, audit TO web; GRANT USAGE ON SCHEMA s TO web")
        .await
        .unwrap();
    set_access(&primary, &spec, Some(Access::Connect)).await;
    assert_eq!(privileges(&inside).await, "a:ar app:c audit:ar s:U", "Connect grants and revokes nothing on tables");
    set_access(&primary, &spec, Some(Access::ReadOnly)).await;
    inside.execute("GRANT UPDATE, TRUNCATE ON b TO web; ALTER TABLE a RENAME TO c").await.unwrap();
    for access in [Some(Access::ReadOnly), Some(Access::ReadWrite), Some(Access::ReadOnly), None] {
        set_access(&primary, &spec, access).await;
    }
    assert_eq!(privileges(&inside).await, "audit:ar b:wD c:ar s:U");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn access_outlasts_an_upgrade_and_a_copy_until_this_cluster_sees_it_leave() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let inside = run(&primary, "app", TABLES).await;
    // Without an author nothing is recorded, as in a database from before 0.12.0.
    apply_spec(&primary.agent, vec![WantedRole { databases: vec![database("app", Access::ReadOnly)], ..role("web") }])
        .await;
    for (author, access) in [
        (spec_of("shop"), None),
        (spec_of("shop"), Some(Access::ReadOnly)),
        (spec_of("copy"), None),
        (object("other"), Some(Access::Connect)),
        (spec_of("copy"), Some(Access::ReadOnly)),
    ] {
        assert!(set_access(&primary, &author, access).await.revoked.is_empty());
        assert_eq!(privileges(&inside).await, READS, "{author:?} {access:?}");
    }
    set_access(&primary, &spec_of("copy"), None).await;
    assert_eq!(privileges(&inside).await, "");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_reaches_a_former_owner_a_table_in_the_making_and_a_database_that_was_closed() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let (primary, spec) = (bring_up(&cluster, 1).await.pop().unwrap(), spec_of("shop"));
    let inside = run(&primary, "app", TABLES).await;
    set_access(&primary, &spec, Some(Access::ReadWrite)).await;
    inside.execute("CREATE ROLE heir; ALTER DATABASE app OWNER TO heir; GRANT heir TO app").await.unwrap();
    let making = run(&primary, "app", "SET ROLE app; BEGIN; CREATE TABLE s.late ()").await;
    let admin = run(&primary, "postgres", "ALTER DATABASE app ALLOW_CONNECTIONS false").await;
    let report = declare(&primary, &spec, vec![role("web")]).await;
    assert!(matches!(&report.problems[..], [one] if one.message.contains("failed to revoke")), "{report:?}");
    admin.execute("ALTER DATABASE app ALLOW_CONNECTIONS true").await.unwrap();
    set_access(&primary, &spec, None).await;
    making.execute("COMMIT").await.unwrap();
    assert_eq!(privileges(&inside).await, "late:arwd");
    set_access(&primary, &spec, None).await;
    assert_eq!(privileges(&inside).await, "");

    set_access(&primary, &spec, Some(Access::ReadOnly)).await;
    admin.execute("DROP DATABASE app WITH (FORCE)").await.unwrap();
    set_access(&primary, &spec, None).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_postgres_role_may_name_a_superusers_database_only_if_that_gives_it_nothing() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let inside = run(&primary, "app", "ALTER DATABASE app OWNER TO postgres").await;
    set_access(&primary, &object("web"), Some(Access::Connect)).await;
    inside.execute("REVOKE CONNECT ON DATABASE app FROM PUBLIC").await.unwrap();
    let web = WantedRole { connects_to: vec![database("app", Access::Connect)], ..role("web") };
    let report = declare(&primary, &object("web"), vec![web]).await;
    assert!(report.problems[0].message.contains("superuser"), "{report:?}");
    assert_eq!(privileges(&inside).await, "");
    primary.terminate().await;
}
