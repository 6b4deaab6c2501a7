//! A manifest that no longer fits what has happened makes no second primary, and puts no newer data aside.

use std::time::Duration;

use pgherd_agent::archive::store_access::own_location;
use pgherd_backup::recovery_plan::look_at_source;
use pgherd_core::{
    agent_api::{InstanceConfig, InstanceStatus, PromotionTarget, PromotionVerdict, TokenState, TroubleKind},
    backup::record::StoreConfig,
    cluster::{
        register::{Register, Term},
        standby::choice::register_taken_over,
    },
    postgres::demotion_token::DemotionToken,
};
use tokio::time::{sleep, timeout};

use super::{
    moves::{request_demotion, wait_token},
    site::{Site, catch_up, count_former, follower, insert, wait_verdict},
};
use crate::support::{
    Instance,
    takeover::{TIMEOUT, wait_for},
};

/// What the agent of a demoted source finds out when it is to serve again.
async fn withdraw(site: &mut Site, instance: &Instance, token: &DemotionToken) -> TokenState {
    site.cluster.config.former_token = Some(token.clone());
    site.deliver(&[instance]);
    wait_for(instance, "the token's state", |status| status.token_state.is_some()).await.token_state.unwrap()
}

async fn assert_refused(instance: &Instance, words: &str) {
    wait_verdict(instance, |verdict| !matches!(verdict, PromotionVerdict::Pending(_))).await;
    let (_, verdict) = follower(&instance.agent.board.status()).answer.unwrap();
    assert!(matches!(&verdict, PromotionVerdict::Refused(why) if why.contains(words)), "{verdict:?}");
}

fn find_trouble(status: &InstanceStatus) -> Option<TroubleKind> {
    follower(status).trouble.map(|trouble| trouble.kind)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_used_token_promotes_no_second_standby_and_its_source_learns_of_it() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let (mut east, mut west) = (Site::standby_of(&primary, 1).await, Site::standby_of(&primary, 1).await);
    (east.cluster.config.uid, west.cluster.config.uid) = ("east".to_owned(), "west".to_owned());
    let (first, second) = (east.start(0), west.start(0));
    request_demotion(&south, &primary).await;
    let token = wait_token(&south).await;
    east.target(&[&first], PromotionTarget::DemotionToken(token.clone()));
    east.choose(&[&first]).await;
    east.record(&first, &[&first]).await;

    west.target(&[&second], PromotionTarget::DemotionToken(token.clone()));
    assert_refused(&second, "already promoted the standby db/c (UID east)").await;
    assert_eq!(withdraw(&mut south, &primary, &token).await, TokenState::UsedBy("db/c".to_owned()));
    for instance in [first, second, primary] {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_token_that_its_source_takes_back_at_the_last_moment_promotes_nobody() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    request_demotion(&south, &primary).await;
    let token = wait_token(&south).await;
    north.target(&[&one], PromotionTarget::DemotionToken(token.clone()));
    wait_verdict(&one, |verdict| *verdict == PromotionVerdict::Met).await;
    let chosen = register_taken_over(&Register::default(), &one.agent.board.status(), Term(0), 0);

    assert_eq!(withdraw(&mut south, &primary, &token).await, TokenState::Withdrawn);
    north.cluster.register.edit(|register| *register = chosen);
    let has_ended = |status: &InstanceStatus| status.is_primary || status.message.contains("taken the token back");
    assert!(!wait_for(&one, "refused", has_ended).await.is_primary);
    one.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn promoted_data_follows_its_old_source_again_only_with_a_new_archive() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    let (one, original) = (north.start(0), north.cluster.config.clone());
    north.target(&[&one], PromotionTarget::Reached(catch_up(&one, &primary).await.time));
    north.choose(&[&one]).await;
    north.record(&one, &[&one]).await;
    insert(&one, 1).await;
    one.terminate().await;
    north.cluster.register.edit(|register| *register = Register::default());

    for (store, is_source_lost) in [(None, false), (original.store.clone(), true)] {
        north.cluster.config = InstanceConfig { store, ..original.clone() };
        if is_source_lost {
            south.minio.stop();
        }
        let again = north.start(0);
        let status =
            wait_for(&again, "judged", |status| find_trouble(status).is_some() || follower(status).reached.is_some())
                .await;
        assert_eq!((find_trouble(&status), count_former(&again)), (Some(TroubleKind::PromotedData), 0));
        again.terminate().await;
    }

    south.minio.start_again().await;
    north.cluster.config.store.as_mut().unwrap().prefix.push_str("-again");
    let again = north.start(0);
    catch_up(&again, &primary).await;
    assert_eq!(count_former(&again), 1);
    again.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_learns_that_its_source_has_left_the_archive() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let north = Site::standby_of(&primary, 1).await;
    let (store, archive) = (south.minio.store().await, own_location(&primary.agent).unwrap());
    insert(&primary, 1).await;
    let mut move_to = async |next, has_left| {
        south.cluster.config.store = Some(next);
        south.deliver(&[&primary]);
        loop {
            let look = look_at_source(&store, &archive, None).await.unwrap();
            if look.notes.has_source_left(&look.outline) == has_left {
                return;
            }
            sleep(Duration::from_millis(200)).await;
        }
    };
    let elsewhere = StoreConfig { prefix: "elsewhere".to_owned(), ..archive.store.clone() };
    timeout(TIMEOUT, move_to(elsewhere, true)).await.unwrap();
    let one = north.start(0);
    wait_for(&one, "told", |status| find_trouble(status) == Some(TroubleKind::SourceMoved)).await;
    timeout(TIMEOUT, move_to(archive.store.clone(), false)).await.unwrap();
    one.terminate().await;
    primary.terminate().await;
}
