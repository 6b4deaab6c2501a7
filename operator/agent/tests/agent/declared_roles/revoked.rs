//! An attribute or a membership that leaves a declaration is revoked, and nothing else is.

use pgherd_core::{cluster::register::VoterSet, postgres::roles::record::RecordAuthor};

use super::*;
use crate::support::electing::wait_primary;

pub(super) fn spec_of(cluster: &str) -> RecordAuthor {
    RecordAuthor { cluster: cluster.into(), declarer: cluster.into(), restored_at: None }
}

pub(super) fn object(uid: &str) -> RecordAuthor {
    RecordAuthor { declarer: uid.into(), ..spec_of("shop") }
}

pub(super) async fn declare(primary: &Instance, author: &RecordAuthor, mut roles: Vec<WantedRole>) -> RolesReport {
    let is_whole_spec = author.declarer == author.cluster;
    for role in &mut roles {
        role.ordinary = !is_whole_spec;
    }
    let request = RolesRequest { roles, is_whole_spec, author: Some(author.clone()), ..RolesRequest::default() };
    apply_roles(&primary.agent, &request).await.unwrap()
}

/// A role with these words, of which those in capitals are attributes, and the others groups.
fn with(name: &str, words: &str) -> WantedRole {
    let has = |keyword| words.split(' ').any(|word| word == keyword).then_some(true);
    let attributes = RoleAttributes {
        login: has("LOGIN"),
        superuser: has("SUPERUSER"),
        createdb: has("CREATEDB"),
        createrole: has("CREATEROLE"),
        replication: has("REPLICATION"),
        bypassrls: has("BYPASSRLS"),
        ..RoleAttributes::default()
    };
    let in_roles = words.split(' ').filter(|word| *word != word.to_uppercase()).map(String::from).collect();
    WantedRole { name: name.into(), attributes, in_roles, ..WantedRole::default() }
}

/// The role's rights, in the words of [`with`].
async fn rights(primary: &Instance, role: &str) -> String {
    let query = format!(
        "SELECT concat_ws(' ', CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN rolsuper THEN 'SUPERUSER' END, \
           CASE WHEN rolcreatedb THEN 'CREATEDB' END, CASE WHEN rolcreaterole THEN 'CREATEROLE' END, \
           CASE WHEN rolreplication THEN 'REPLICATION' END, CASE WHEN rolbypassrls THEN 'BYPASSRLS' END, \
           (SELECT string_agg(DISTINCT pg_get_userbyid(roleid), ' ') FROM pg_auth_members WHERE member = r.oid)) \
         FROM pg_roles r WHERE rolname = $${role}$$"
    );
    ask(&session(primary, "postgres").await, &query).await
}

fn name_remains(report: &RolesReport) -> Vec<&str> {
    assert!(report.problems.iter().all(|it| it.is_warning() && it.last_declarer.is_some()), "{report:?}");
    report.problems.iter().map(|problem| problem.role.as_str()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_leaves_a_declaration_is_revoked_and_what_was_granted_by_hand_stays() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let (primary, spec) = (bring_up(&cluster, 1).await.pop().unwrap(), spec_of("shop"));
    let (odd, all) = ("D'b\"a\\", "LOGIN SUPERUSER CREATEDB CREATEROLE REPLICATION BYPASSRLS pg_monitor");
    assert_eq!(declare(&primary, &spec, vec![with(odd, all), with("web", "")]).await.problems, []);
    assert_eq!(rights(&primary, odd).await, all);
    let by_hand = "CREATE ROLE before; CREATE ROLE after; CREATE ROLE admin; CREATE ROLE team; GRANT before TO web; \
        ALTER ROLE web CREATEDB; CREATE ROLE locked BYPASSRLS IN ROLE before";
    run(&primary, "postgres", by_hand).await;
    let more = vec![with("web", "CREATEDB REPLICATION before admin team"), with("locked", "LOGIN BYPASSRLS before")];
    declare(&primary, &spec, more).await;
    run(&primary, "postgres", "GRANT after TO web; GRANT admin TO web WITH ADMIN OPTION; ALTER ROLE web BYPASSRLS")
        .await;

    let less = vec![with(odd, ""), with("web", ""), with("locked", "")];
    let report = declare(&primary, &spec, less.clone()).await;
    assert_eq!(rights(&primary, odd).await, "LOGIN", "a declared role logs in by default");
    assert_eq!(rights(&primary, "web").await, "LOGIN CREATEDB BYPASSRLS admin after before");
    assert_eq!(rights(&primary, "locked").await, "BYPASSRLS before");
    assert_eq!((report.problems.len(), report.revoked.len(), report.kept.len()), (0, 9, 5), "{report:?}");

    run(&primary, "postgres", "GRANT team TO web").await;
    let report = declare(&primary, &spec, less).await;
    assert!(report.revoked.is_empty() && report.kept.is_empty(), "{report:?}");
    assert!(rights(&primary, "web").await.ends_with("team"), "a right is revoked only once");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_a_copy_and_a_restore_revoke_nothing_and_later_removals_count() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let restored = RecordAuthor { restored_at: Some("2027-01-01T00:00:00Z".into()), ..spec_of("copy") };
    // Without an author nothing is recorded, as in a database from before 0.12.0.
    apply_spec(&primary.agent, vec![with("dba", "SUPERUSER CREATEDB CREATEROLE REPLICATION BYPASSRLS pg_monitor")])
        .await;
    for (author, declared, left, is_named) in [
        (
            spec_of("shop"),
            "CREATEDB CREATEROLE REPLICATION BYPASSRLS pg_monitor",
            "CREATEDB CREATEROLE REPLICATION BYPASSRLS pg_monitor",
            false,
        ),
        (
            spec_of("shop"),
            "CREATEDB CREATEROLE REPLICATION BYPASSRLS",
            "CREATEDB CREATEROLE REPLICATION BYPASSRLS",
            false,
        ),
        (spec_of("copy"), "CREATEROLE REPLICATION BYPASSRLS", "CREATEDB CREATEROLE REPLICATION BYPASSRLS", false),
        (spec_of("copy"), "CREATEROLE REPLICATION", "CREATEDB CREATEROLE REPLICATION", false),
        (restored.clone(), "CREATEROLE", "CREATEDB CREATEROLE REPLICATION", true),
        (restored.clone(), "REPLICATION", "CREATEDB REPLICATION", false),
    ] {
        for _ in 0..2 {
            let report = declare(&primary, &author, vec![with("dba", declared)]).await;
            assert_eq!(rights(&primary, "dba").await, format!("LOGIN SUPERUSER {left}"), "{author:?} {declared}");
            assert_eq!(name_remains(&report).len(), usize::from(is_named), "{author:?} {declared}");
        }
    }
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_that_is_no_longer_declared_keeps_its_special_rights_and_is_named() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let (primary, spec) = (bring_up(&cluster, 1).await.pop().unwrap(), spec_of("shop"));
    let own = [with("postgres", "SUPERUSER"), with("pgherd_migration", "SUPERUSER")];
    let roles = [with("dba", "SUPERUSER"), with("reader", "pg_read_all_data"), with("plain", "app")];
    assert_eq!(declare(&primary, &spec, [&own[..], &roles].concat()).await.problems, []);
    let admin = run(&primary, "postgres", "CREATE ROLE never_declared SUPERUSER").await;
    let report = declare(&primary, &spec, vec![with("postgres", ""), with("pgherd_migration", "")]).await;
    assert_eq!(name_remains(&report), ["dba", "reader"]);
    for role in ["dba", "postgres", "pgherd_migration"] {
        assert!(rights(&primary, role).await.contains("SUPERUSER"), "{role}");
    }
    assert_eq!(rights(&primary, "plain").await, "LOGIN app");
    assert_eq!(declare(&primary, &spec_of("copy"), Vec::new()).await.problems, [], "a copy has never declared them");

    admin.execute(report.problems[1].message.split_once('\n').unwrap().1).await.unwrap();
    assert_eq!(name_remains(&declare(&primary, &spec, Vec::new()).await), ["dba"]);
    assert_eq!(declare(&primary, &spec, vec![with("dba", "")]).await.problems, []);
    assert_eq!(rights(&primary, "dba").await, "LOGIN");

    declare(&primary, &spec, vec![with("dba", "CREATEDB")]).await;
    admin.execute("DROP ROLE dba; CREATE ROLE dba CREATEDB").await.unwrap();
    assert_eq!(declare(&primary, &spec, Vec::new()).await.problems, [], "this role of the name was never declared");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_postgres_role_revokes_only_what_it_has_declared_itself() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let admin = run(&primary, "postgres", "CREATE ROLE a; CREATE ROLE b; CREATE ROLE c").await;
    declare(&primary, &object("first"), vec![with("wiki", "a b c")]).await;
    declare(&primary, &spec_of("shop"), Vec::new()).await;
    declare(&primary, &object("second"), vec![with("wiki", "b c")]).await;
    assert_eq!(rights(&primary, "wiki").await, "LOGIN a b c", "the first object was deleted");

    let own = session(&primary, "postgres").await;
    own.execute("SET synchronous_commit = local; SET SESSION AUTHORIZATION wiki").await.unwrap();
    own.execute("ALTER ROLE wiki IN DATABASE postgres RESET ALL").await.unwrap();
    assert!(own.execute("ALTER ROLE wiki IN DATABASE postgres RESET pgherd_roles.declared").await.is_err());
    admin.execute("ALTER ROLE c CREATEDB").await.unwrap();
    declare(&primary, &object("second"), vec![with("wiki", "b")]).await;
    assert_eq!(rights(&primary, "wiki").await, "LOGIN a b", "it can leave the group for which it is refused");
    assert_eq!(declare(&primary, &object("second"), vec![with("wiki", "b")]).await.problems, []);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_record_is_written_once_and_a_new_primary_revokes_by_it() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.parameters.insert("autovacuum".into(), "off".into());
    let [first, second]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    run(&first, "app", "CREATE ROLE dba LOGIN; CREATE TABLE public.t (); GRANT SELECT ON public.t TO dba").await;
    let dba = WantedRole { databases: vec![database("app", Access::ReadOnly)], ..with("dba", "SUPERUSER pg_monitor") };
    let declare_and_count = async || {
        assert_eq!(declare(&first, &spec_of("shop"), vec![dba.clone()]).await.problems, []);
        unchanged::read_next_id(&first).await
    };
    assert_eq!(declare_and_count().await, declare_and_count().await);

    cluster.register.edit(|register| register.quorum = VoterSet::default());
    wait_primary(&cluster, &[&first, &second]).await.unwrap();
    first.terminate().await;
    wait_primary(&cluster, &[&second]).await.unwrap();
    assert_eq!(declare(&second, &spec_of("shop"), vec![with("dba", "")]).await.revoked.len(), 3);
    assert_eq!(rights(&second, "dba").await, "LOGIN");
    second.terminate().await;
}
