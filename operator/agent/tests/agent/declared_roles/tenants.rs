//! Namespaces that share a cluster reach only their own roles and databases.

use pgherd_core::postgres::roles::tenants::Claims;

use super::*;

const PASSWORD: &str = "p@ss/w#rd,=:%";

fn tenant_role(name: &str, databases: &[(&str, Access)], in_roles: &[&str]) -> WantedRole {
    WantedRole {
        ordinary: true,
        databases: databases.iter().map(|(name, access)| database(name, *access)).collect(),
        in_roles: in_roles.iter().map(|name| (*name).to_owned()).collect(),
        ..role(name)
    }
}

/// The messages of the problems, joined.
async fn apply_as(agent: &Agent, tenant: Option<&str>, request: RolesRequest) -> String {
    let request = RolesRequest { tenant: tenant.map(str::to_owned), ..request };
    let problems = apply_roles(agent, &request).await.unwrap().problems;
    problems.into_iter().map(|problem| problem.message).collect::<Vec<_>>().join("; ")
}

fn declare(role: WantedRole) -> RolesRequest {
    RolesRequest { roles: vec![role], ..RolesRequest::default() }
}

/// The databases to which the role may connect.
async fn list_reachable(admin: &Session, role: &str) -> String {
    let query = format!(
        "SELECT string_agg(datname::text, ' ' ORDER BY datname) FROM pg_database \
         WHERE datallowconn AND has_database_privilege('{role}', oid, 'CONNECT')"
    );
    ask(admin, &query).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_reaches_no_role_or_database_of_another_one() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let agent = &primary.agent;
    let admin = run(&primary, "postgres", "CREATE ROLE by_hand LOGIN; CREATE ROLE strict LOGIN NOINHERIT").await;
    for (tenant, role) in [
        ("a", tenant_role("wiki", &[("wiki", Access::Owner)], &[])),
        ("a", tenant_role("reader", &[("wiki", Access::ReadOnly)], &["wiki"])),
        ("b", tenant_role("chat", &[("chat", Access::Owner)], &[])),
    ] {
        assert_eq!(apply_as(agent, Some(tenant), declare(role)).await, "");
    }

    let stolen = |name: &str| WantedRole { password: Some("stolen".into()), ..tenant_role(name, &[], &[]) };
    let foreign = "belongs to another namespace";
    for (tenant, role, words) in [
        (Some("b"), stolen("wiki"), foreign),
        (Some("b"), stolen("app"), foreign),
        (Some("b"), stolen("by_hand"), foreign),
        (Some("b"), stolen("pgherd_local"), "reserved"),
        (Some("b"), stolen("postgres"), "special rights"),
        (Some("b"), tenant_role("chat", &[], &["wiki"]), foreign),
        (Some("b"), tenant_role("chat", &[], &["pgherd_local"]), foreign),
        (Some("b"), tenant_role("chat", &[], &["pg_read_all_data"]), "special rights"),
        (Some("b"), tenant_role("chat", &[("wiki", Access::Owner)], &[]), foreign),
        (Some("b"), tenant_role("chat", &[("wiki", Access::ReadOnly)], &[]), foreign),
        (Some("b"), tenant_role("chat", &[("app", Access::ReadWrite)], &[]), foreign),
        (None, stolen("wiki"), foreign),
        (None, WantedRole { ordinary: false, ..stolen("wiki") }, foreign),
        (None, tenant_role("local", &[("wiki", Access::ReadOnly)], &[]), foreign),
    ] {
        let name = role.name.clone();
        let said = apply_as(agent, tenant, declare(role)).await;
        assert!(said.contains(words), "{tenant:?} {name}: {said}");
    }
    assert!(logs_in(&primary, "wiki", PASSWORD).await);

    let claimed = Claims { roles: ["early".to_owned()].into(), databases: ["early".to_owned()].into() };
    for role in [tenant_role("early", &[], &[]), tenant_role("chat", &[("early", Access::Owner)], &[])] {
        assert!(
            apply_as(agent, Some("b"), RolesRequest { claimed: claimed.clone(), ..declare(role) })
                .await
                .contains(foreign)
        );
    }
    let auditor = WantedRole { ordinary: false, ..tenant_role("auditor", &[("wiki", Access::ReadOnly)], &[]) };
    let later = WantedRole { ordinary: false, ..tenant_role("later", &[("later", Access::Owner)], &[]) };
    assert_eq!(apply(agent, vec![auditor, later]).await, [], "the cluster's own spec may give access");

    let reach = async |role: &str| list_reachable(&admin, role).await;
    assert_eq!((reach("chat").await, reach("reader").await), ("chat postgres".into(), "postgres wiki".into()));
    for role in ["by_hand", "strict", "app"] {
        assert_eq!(reach(role).await, "app later postgres template1", "{role}");
    }
    let as_chat = admin.execute("SET ROLE chat; COMMENT ON ROLE chat IS 'pgherd.dev/namespace=a'").await;
    assert!(as_chat.is_err(), "a role can't move itself to another namespace");

    let drop = |name: &str| RolesRequest { dropped: vec![name.to_owned()], ..RolesRequest::default() };
    assert!(apply_as(agent, Some("b"), drop("wiki")).await.contains(foreign));
    assert!(apply_as(agent, None, drop("wiki")).await.contains(foreign));
    assert_eq!(apply_as(agent, Some("b"), drop("chat")).await, "");
    assert_eq!(reach("postgres").await, "app later postgres template1 wiki");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordinary_comment_opens_no_boundary_even_for_a_role_of_0_8_0() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let of_0_8_0 = "CREATE ROLE wiki LOGIN; COMMENT ON ROLE wiki IS 'pgherd.dev/namespace=a'";
    let (admin, longest_name) = (run(&primary, "postgres", of_0_8_0).await, "b".repeat(63));
    let declare_as = async |tenant, name| {
        apply_as(&primary.agent, Some(tenant), declare(tenant_role(name, &[(name, Access::Owner)], &[]))).await
    };
    assert_eq!(declare_as(&longest_name, "chat").await, "");
    admin.execute("COMMENT ON ROLE chat IS 'Owner: team chat'; COMMENT ON ROLE wiki IS NULL").await.unwrap();
    assert_eq!(apply(&primary.agent, Vec::new()).await, []);
    assert_eq!(list_reachable(&admin, "chat").await, "chat postgres");
    assert_eq!(list_reachable(&admin, "wiki").await, "postgres");
    assert_eq!(declare_as(&longest_name, "chat").await + &declare_as("a", "wiki").await, "");
    let refusal = declare_as(&longest_name[1..], "chat").await;
    assert!(refusal.contains(r#"COMMENT ON ROLE "chat" IS"#), "{refusal}");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_right_to_connect_follows_a_database_that_is_handed_over_and_back() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let admin = run(&primary, "postgres", "CREATE ROLE strict LOGIN NOINHERIT").await;
    let wiki = || declare(tenant_role("wiki", &[("wiki", Access::Owner)], &[]));
    assert_eq!(apply_as(&primary.agent, None, wiki()).await, "");
    assert_eq!(apply_as(&primary.agent, Some("b"), declare(tenant_role("chat", &[], &[]))).await, "");
    let (own, all) = (cluster.config.namespace.as_str(), "app postgres template1 wiki");
    for (namespace, of_others, of_wiki) in [("a", "app postgres template1", "postgres wiki"), (own, all, all)] {
        admin.execute(&format!("COMMENT ON ROLE wiki IS 'pgherd.dev/namespace={namespace}'")).await.unwrap();
        assert_eq!(apply(&primary.agent, Vec::new()).await, []);
        for (role, expected) in [("app", of_others), ("strict", of_others), ("wiki", of_wiki), ("chat", "postgres")] {
            assert_eq!(list_reachable(&admin, role).await, expected, "{role}, while {namespace} has the wiki");
        }
    }
    assert_eq!(apply_as(&primary.agent, None, wiki()).await, "");
    primary.terminate().await;
}
