//! A planned move to the other site loses nothing, and the former source returns without a copy.

use pgherd_agent::archive::store_access::own_location;
use pgherd_backup::wal::segment_name;
use pgherd_core::{
    agent_api::{InstanceStatus, PromotionTarget, PromotionVerdict},
    cluster::{demotion::register_demoting, register::Register},
    postgres::{demotion_token::DemotionToken, lsn::Lsn},
};

use super::site::{Site, catch_up, count, count_former, insert, wait_verdict};
use crate::{
    restores::back_up,
    support::{
        Instance,
        takeover::{claim, has_aside, seal_all, wait_for, wait_register, wait_released, wait_write, wake},
    },
};

pub(super) async fn request_demotion(site: &Site, primary: &Instance) {
    site.cluster.register.edit(|register| *register = register_demoting(register).unwrap());
    wake(&[primary]).await;
}

pub(super) async fn wait_token(site: &Site) -> DemotionToken {
    wait_register(&site.cluster, "retired", |register| register.demotion_token().cloned()).await
}

/// The cluster is deleted, and applied again over its volumes as a standby of `primary`, with an archive of its own.
async fn return_as_standby(site: &mut Site, instances: Vec<Instance>, primary: &Instance) -> Vec<Instance> {
    let number = u32::try_from(instances.len()).unwrap();
    for instance in instances {
        instance.terminate().await;
    }
    site.cluster.register.edit(|register| *register = Register::default());
    site.cluster.config.store.as_mut().unwrap().prefix.push_str("-again");
    site.follow(primary);
    (0..number).map(|ordinal| site.start(ordinal)).collect()
}

fn assert_not_copied(instance: &Instance) {
    let source = instance.agent.board.status().source.unwrap();
    assert_eq!((source.copy_bytes, has_aside(instance), count_former(instance)), (None, false, 0), "{source:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_there_and_back_loses_no_row_and_makes_no_copy() {
    let (mut from, mut serving) = Site::source(2).await;
    let mut to = Site::standby_of(&serving[0], 2).await;
    let mut following = vec![to.start(0), to.start(1)];
    for rows in [10, 20] {
        let followers: Vec<&Instance> = following.iter().collect();
        catch_up(followers[0], &serving[0]).await;
        wait_write(&serving[0], "INSERT INTO public.rows SELECT generate_series(1, 10)").await;
        request_demotion(&from, &serving[0]).await;
        to.target(&followers, PromotionTarget::DemotionToken(wait_token(&from).await));
        assert_eq!(to.choose(&followers).await, 0);
        to.record(followers[0], &followers).await;
        assert_eq!(count(followers[0]).await, rows);
        assert_not_copied(followers[1]);

        back_up(followers[0]).await;
        let returned = return_as_standby(&mut from, serving, followers[0]).await;
        for instance in &returned {
            catch_up(instance, followers[0]).await;
            assert_eq!(count(instance).await, rows);
            assert_not_copied(instance);
        }
        (from, to, serving, following) = (to, from, following, returned);
    }
    for instance in following.into_iter().chain(serving) {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_store_that_is_down_a_withheld_segment_and_a_stale_token_block_the_move() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    catch_up(&one, &primary).await;
    one.terminate().await;

    south.minio.stop();
    wait_write(&primary, "INSERT INTO public.rows VALUES (1)").await;
    request_demotion(&south, &primary).await;
    wait_for(&primary, "stopped without a token", |status| !status.postgres_up && status.archive.last_error.is_some())
        .await;
    wait_released(&south.cluster).await;
    assert_eq!(south.cluster.register.view().register.demotion_token(), None);
    south.minio.start_again().await;
    let token = wait_token(&south).await;

    let store = south.minio.store().await;
    let last = segment_name(token.timeline(), Lsn(token.begin().0 - (1 << 20)), 1 << 20);
    let key = own_location(&primary.agent).unwrap().wal_key(&last);
    let withheld = store.get(&key).await.unwrap().unwrap();
    store.delete(&key).await.unwrap();
    north.target(&[], PromotionTarget::DemotionToken(token));
    let one = north.start(0);
    wait_verdict(&one, |verdict| matches!(verdict, PromotionVerdict::Pending(why) if why.contains(&last))).await;
    store.put_if_absent(&key, withheld).await.unwrap();
    wait_verdict(&one, |verdict| *verdict == PromotionVerdict::Met).await;
    assert_eq!(count(&one).await, 1);

    // The source serves again after all. The standby follows it, and no longer accepts that token.
    seal_all(&south.cluster, &[&primary], 2).await;
    claim(&south.cluster, &primary, &[], 2, 0).await;
    insert(&primary, 1).await;
    wait_verdict(&one, |verdict| matches!(verdict, PromotionVerdict::Refused(why) if why.contains("stale"))).await;
    catch_up(&one, &primary).await;
    assert_eq!(count(&one).await, 2);
    one.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_source_that_went_on_with_the_same_timeline_number_is_copied_anew_and_its_data_stays() {
    let (mut south, source) = Site::source(1).await;
    let mut north = Site::standby_of(&source[0], 1).await;
    let one = north.start(0);
    request_demotion(&south, &source[0]).await;
    north.target(&[&one], PromotionTarget::DemotionToken(wait_token(&south).await));
    north.choose(&[&one]).await;
    north.record(&one, &[&one]).await;
    insert(&one, 3).await;
    back_up(&one).await;

    // Both sides begin timeline 2 at the very same position.
    seal_all(&south.cluster, &[&source[0]], 2).await;
    claim(&south.cluster, &source[0], &[], 2, 0).await;
    wait_write(&source[0], "INSERT INTO public.rows VALUES (1)").await;
    let theirs = one.agent.board.status().history;
    wait_for(&source[0], "on a timeline of the same name", |status| status.history == theirs).await;

    let again = return_as_standby(&mut south, source, &one).await.pop().unwrap();
    catch_up(&again, &one).await;
    assert_eq!((count(&again).await, count_former(&again)), (3, 1));
    let names_folder =
        |status: &InstanceStatus| status.kept_folder.as_ref().is_some_and(|name| name.starts_with("pgdata.former-"));
    wait_for(&again, "reporting the folder, so that the volume stays", names_folder).await;
    assert!(again.agent.board.status().source.unwrap().reason.contains("has other WAL"));
    again.terminate().await;
    one.terminate().await;
}
