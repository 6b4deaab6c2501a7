//! A running cluster gets an image with another sort order, another kind of processor, or data from before such a change.

use std::{fs, path::PathBuf};

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::{agent_api::IndexRepair, cluster::register::Handover};
use pgherd_test_kit::wait_while;

use super::{
    reindex::start_again,
    shop::{
        CHANGE_ORDER, CHANGE_VERSIONS, CREATE, FILL, HOLD, INVALID, MISSED, NONE_MISSED, RELEASE, UNTOUCHED, ask,
        assert_repaired, wait_held, wait_repair,
    },
};
use crate::{
    in_place,
    support::{
        Cluster, Instance,
        restoring::request,
        rough::wait_replayed,
        takeover::{bring_up, claim, first_register, seal_all, streams, wait_for, wait_released, wake},
    },
};

fn locate_note(instance: &Instance) -> PathBuf {
    instance.agent.layout.pgdata.join("pgherd.image")
}

/// Returns once the instances have had their first look, so that the next one is minutes away.
async fn open_shop(cluster: &Cluster, instances: usize) -> Vec<Instance> {
    fill_shop(bring_up(cluster, instances).await).await
}

async fn fill_shop(all: Vec<Instance>) -> Vec<Instance> {
    all[0].psql("postgres", CREATE).await;
    all[0].psql("shop", FILL).await;
    wait_repair(&all[0], |repair| *repair == IndexRepair::default()).await;
    wait_while("an instance has not noted its image", async || !all.iter().all(|it| locate_note(it).exists())).await;
    all
}

async fn change_order(primary: &Instance) {
    primary.psql("shop", &format!("{HOLD}; {CHANGE_ORDER}; {CHANGE_VERSIONS}")).await;
    assert!(!ask(primary, MISSED).await.split(' ').any(|missed| missed == "0"), "each index must really be unsound");
}

async fn switch_over(cluster: &Cluster, from: &Instance, to: &Instance, term: u64) {
    let handover = Handover { target: Some(to.agent.identity.pod.clone()), reason: "test".into(), demotion: None };
    cluster.register.edit(|register| register.handover = Some(handover));
    wake(&[from]).await;
    wait_released(cluster).await;
    seal_all(cluster, &[to], term).await;
    claim(cluster, to, &[from], term, 1).await;
    wait_for(to, "serving", |status| status.admits_clients).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_instance_with_another_image_admits_clients_only_to_sound_indexes() {
    let cluster = Cluster::alone();
    let primary = open_shop(&cluster, 1).await.pop().unwrap();
    change_order(&primary).await;
    let note = locate_note(&primary);
    primary.terminate().await;
    fs::write(note, "the former image").unwrap();

    let primary = start_again(&cluster).await;
    assert_eq!(ask(&primary, MISSED).await, NONE_MISSED);
    assert!(!ask(&primary, INVALID).await.contains("goods_code_key"));
    ask(&primary, RELEASE).await;
    assert_repaired(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_another_image_begins_the_repair_when_it_is_promoted_and_its_successor_ends_it() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let all = open_shop(&cluster, 2).await;
    let (first, second) = (&all[0], &all[1]);
    change_order(first).await;
    fs::write(locate_note(second), "the former image").unwrap();
    switch_over(&cluster, first, second, 2).await;
    assert_eq!(ask(second, MISSED).await, NONE_MISSED);
    assert!(!ask(second, INVALID).await.contains("goods_code_key"));

    wait_held(second).await;
    wait_for(first, "streaming", streams).await;
    switch_over(&cluster, second, first, 3).await;
    assert_eq!(ask(first, MISSED).await, NONE_MISSED);
    ask(first, RELEASE).await;
    assert_repaired(first).await;
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn indexes_that_have_served_under_an_earlier_release_stay_in_use_while_they_are_rebuilt() {
    let cluster = Cluster::alone();
    let primary = open_shop(&cluster, 1).await.pop().unwrap();
    change_order(&primary).await;
    let note = locate_note(&primary);
    primary.terminate().await;
    fs::remove_file(note).unwrap();

    let primary = start_again(&cluster).await;
    wait_held(&primary).await;
    assert_eq!(ask(&primary, INVALID).await, "left_by_user_ccnew slow_index_ccnew");
    wait_repair(&primary, |repair| repair.in_use > 0 && repair.invalid == 0).await;
    ask(&primary, RELEASE).await;
    assert_repaired(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_kind_of_processor_rebuilds_only_the_trigram_indexes() {
    let cluster = Cluster::alone();
    let primary = open_shop(&cluster, 1).await.pop().unwrap();
    let before = ask(&primary, UNTOUCHED).await;
    ask(&primary, "ALTER ROLE pgherd_replication SET pgherd.processor = 's390x'").await;
    let note = locate_note(&primary);
    primary.terminate().await;
    fs::write(note, "the former image").unwrap();

    let primary = start_again(&cluster).await;
    let unsound = "SELECT count(*) FROM pg_class c JOIN pg_index ON indexrelid = c.oid \
        WHERE relname = 'trigrams' AND indisvalid AND c.oid < 'public.slow'::regclass";
    assert_eq!(ask(&primary, unsound).await, "0");
    assert_repaired(&primary).await;
    assert_eq!(ask(&primary, UNTOUCHED).await, before.replace(",trigrams", ""));
    assert_eq!(ask(&primary, "SELECT count(*) FROM pg_roles WHERE rolconfig::text LIKE '%s390x%'").await, "0");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_restore_in_place_the_replica_gives_right_answers_too() {
    let (cluster, _minio, all) = in_place::start(2).await;
    let all = fill_shop(all).await;
    let (primary, replica) = (&all[0], &all[1]);
    change_order(primary).await;
    let order = request("back", in_place::mark(primary, "target").await);
    in_place::mark(primary, "later").await;
    in_place::restore(&cluster, primary, &order).await;
    assert_eq!(ask(primary, MISSED).await, NONE_MISSED);
    wait_for(replica, "following", |status| streams(status) && status.term.0 > 1).await;
    wait_replayed(replica, primary).await;
    assert_eq!(ask(replica, MISSED).await, NONE_MISSED);
    ask(primary, RELEASE).await;
    assert_repaired(primary).await;
    for instance in all {
        instance.terminate().await;
    }
}
