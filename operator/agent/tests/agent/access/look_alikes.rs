//! An ordinary role has created objects with pgherd's names.

use pgherd_core::agent_api::{Phase, ScriptPlan, ScriptRepeat};
use pgherd_test_kit::{realistic, server::Server};

use crate::{
    imports::import_of,
    masking::put_script,
    scripts::{DONE, run, script},
    support::{
        Cluster,
        copies::copy_as_tar,
        takeover::{bring_up, wait_for},
    },
};

/// A cluster that will restore the fixture, in which the owner has also run these statements.
async fn prepare_copy(statements: &str) -> (Cluster, Server) {
    let cluster = Cluster::alone();
    let source = bring_up(&cluster, 1).await.pop().unwrap();
    realistic::load(&source.clients()).await.unwrap();
    source.psql("shop", &format!("SET ROLE shop; {statements}")).await;
    let tar = copy_as_tar(&source, cluster.root.path(), async |_| {}).await;
    source.terminate().await;
    let (copy, minio) = import_of(tar).await;
    copy.register.edit(|register| register.quorum.acks = 0);
    (copy, minio)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_neither_reads_nor_drops_what_looks_like_a_migration() {
    let (cluster, _minio) = prepare_copy("ALTER DATABASE shop CONNECTION LIMIT 0").await;
    let copy = bring_up(&cluster, 1).await.pop().unwrap();
    assert_eq!(realistic::list_superuser_runs(&copy.clients()).await.unwrap(), [""; 0]);
    let kept = "SELECT to_regclass('pgherd_migration.mark'), datconnlimit FROM pg_database WHERE datname = 'shop'";
    assert_eq!(copy.psql("shop", kept).await, "pgherd_migration.mark|0");
    copy.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_owner_masks_every_row_although_it_has_taken_the_names_of_the_records() {
    let statements = "CREATE SCHEMA pgherd_scripts; CREATE TABLE pgherd_scripts.ran_mask (); \
        CREATE DOMAIN pgherd_scripts.ran_seed AS text; CREATE PROCEDURE pgherd_scripts.record_mask() LANGUAGE sql AS ''";
    let (mut cluster, _minio) = prepare_copy(statements).await;
    let in_shop = |name, repeat, text| {
        let mut script = script(name, repeat, text);
        script.plan = ScriptPlan { database: "shop".into(), ..script.plan };
        script
    };
    let text = "UPDATE product SET price = 1; UPDATE payment SET paid = 0;
        ALTER TABLE tenant_note NO FORCE ROW LEVEL SECURITY;
        UPDATE tenant_note SET note = 'masked';
        ALTER TABLE tenant_note FORCE ROW LEVEL SECURITY;";
    cluster.config.copy_scripts = vec![in_shop("mask", ScriptRepeat::InEachCopy, text).plan];
    put_script(&cluster, text);
    let copy = cluster.start("c-0", "uid-0");
    let status = wait_for(&copy, "done", |status| status.admits_clients || status.phase == Phase::Failed).await;
    assert!(status.admits_clients, "{}", status.message);
    assert_eq!(copy.psql("shop", "SELECT note, count(*) FROM tenant_note GROUP BY 1").await, "masked|10");

    let seed = in_shop("seed", ScriptRepeat::Never, "CREATE TABLE seeded ()");
    assert_ne!(run(&copy, &[&seed]).await, DONE, "its record has no checksum, so its text counts as changed");
    assert_eq!(copy.psql("shop", "SELECT to_regclass('seeded')").await, "");
    assert_eq!(realistic::list_superuser_runs(&copy.clients()).await.unwrap(), [""; 0]);
    copy.terminate().await;
}
