//! If no client writes, pgherd takes no transaction ID.

use pgherd_agent::{api::roles::apply_roles, lease::store::MemoryRegister};
use pgherd_core::{
    cluster::register::VoterSet,
    postgres::roles::{Access, RoleAttributes, RolesRequest, WantedDatabase, WantedRole},
};
use pgherd_test_kit::wait_until;

use super::{apply_spec, ask, database, role, run};
use crate::support::{
    Cluster, Instance,
    electing::wait_primary,
    takeover::{bring_up, first_register, session},
};

async fn declare(primary: &Instance) {
    let attributes = RoleAttributes {
        login: Some(true),
        createdb: Some(true),
        connection_limit: Some(9),
        valid_until: Some("2099-01-01T00:00:00Z".into()),
        ..RoleAttributes::default()
    };
    let own = WantedDatabase { connection_limit: Some(7), ..database("wiki", Access::Owner) };
    let roles = vec![
        WantedRole { attributes, in_roles: vec!["pg_monitor".into()], databases: vec![own], ..role("wiki") },
        WantedRole {
            databases: vec![database("app", Access::ReadOnly), database("wiki", Access::ReadWrite)],
            ..role("guest")
        },
    ];
    assert_eq!(apply_spec(&primary.agent, roles).await.problems, []);
    let roles = vec![WantedRole { ordinary: true, databases: vec![database("blog", Access::Owner)], ..role("blog") }];
    let request = RolesRequest { roles, tenant: Some("blog".into()), ..RolesRequest::default() };
    assert_eq!(apply_roles(&primary.agent, &request).await.unwrap().problems, []);
}

pub(super) async fn read_next_id(primary: &Instance) -> String {
    ask(&session(primary, "postgres").await, "SELECT pg_snapshot_xmax(pg_current_snapshot())::text").await
}

#[tokio::test(flavor = "multi_thread")]
async fn declared_roles_a_pooler_and_warming_write_nothing_even_through_a_change_of_primary() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.has_pooler = true;
    cluster.config.parameters.insert("autovacuum".into(), "off".into());
    let [first, second]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    run(
        &first,
        "app",
        "SET ROLE app; CREATE TABLE public.rows AS SELECT repeat('x', 1000) FROM generate_series(1, 12000)",
    )
    .await;
    declare(&first).await;
    let before = read_next_id(&first).await;
    declare(&first).await;
    assert_eq!(read_next_id(&first).await, before, "the same roles again");

    cluster.register.edit(|register| register.quorum = VoterSet::default());
    wait_primary(&cluster, &[&first, &second]).await.unwrap();
    first.terminate().await;
    wait_primary(&cluster, &[&second]).await.unwrap();
    declare(&second).await;
    let list = second.agent.layout.buffered_pages();
    std::fs::write(&list, "").unwrap();
    wait_until("the buffers are listed", async || {
        assert_eq!(second.count_rows().await, 12_000);
        list.metadata().unwrap().len() > 0
    })
    .await;
    assert_eq!(read_next_id(&second).await, before, "the new primary");

    let by_hand = "ALTER ROLE wiki NOCREATEDB VALID UNTIL 'infinity'; REVOKE pg_monitor FROM wiki; \
        ALTER DATABASE wiki CONNECTION LIMIT 1; ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT DELETE ON TABLES TO guest";
    let state = "SELECT (rolcreatedb, rolvaliduntil, pg_has_role('wiki', 'pg_monitor', 'MEMBER'), datconnlimit, defaclacl)::text \
        FROM pg_roles, pg_database, pg_default_acl WHERE rolname = 'wiki' AND datname = 'wiki' AND defaclobjtype = 'r'";
    let declared = ask(&session(&second, "app").await, state).await;
    let admin = run(&second, "app", by_hand).await;
    assert_ne!(ask(&admin, state).await, declared);
    declare(&second).await;
    assert_eq!(ask(&admin, state).await, declared);
    second.terminate().await;
}
