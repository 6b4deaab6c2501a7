//! Data that arrives from a server with another sort order gives right answers from its first client on.

use std::{fs, time::Duration};

use pgherd_agent::features::upgrade;
use pgherd_core::{
    agent_api::{IndexRepair, ScriptPlan, ScriptRepeat, UpgradeAnswer, UpgradeQuestion},
    cluster::register::Holder,
};
use pgherd_test_kit::{server::Server, wait_until};

use super::shop::{
    CHANGE_ORDER, CHANGE_VERSIONS, CREATE, FILL, HOLD, INVALID, MISSED, NONE_MISSED, OLD_VERSIONS, RELEASE, UNTOUCHED,
    ask, assert_repaired, wait_held, wait_repair,
};
use crate::{
    imports::{Source, import_of},
    support::{
        Cluster, Instance,
        takeover::{bring_up, holder, wait_for},
    },
};

/// The unsound index lets some of these rows in.
const ADD_DUPLICATES: &str =
    "INSERT INTO public.goods (id, code) SELECT -id, code FROM public.goods ON CONFLICT DO NOTHING";
/// In the new order, k10 is before k5.
const RANGES: &str = "SET ROLE keeper; SET search_path = public; \
    CREATE TABLE ranges (name text) PARTITION BY RANGE (name); CREATE TABLE low PARTITION OF ranges FOR VALUES FROM (MINVALUE) TO ('k5'); \
    CREATE TABLE high PARTITION OF ranges FOR VALUES FROM ('k5') TO (MAXVALUE); INSERT INTO ranges VALUES ('k1'), ('k7'), ('k10'); \
    CREATE TABLE computed (name text) PARTITION BY RANGE (held(name)); \
    CREATE TABLE fitting PARTITION OF computed FOR VALUES FROM ('a') TO ('z'); INSERT INTO computed VALUES ('k10')";

/// Imports the shop after these statements, each of which gets a new session.
async fn import(statements: &[&str], prepare: impl Fn(&mut Cluster)) -> (Cluster, Server, Instance) {
    let root = tempfile::tempdir_in("/tmp").unwrap();
    let source = Source::create(root.path(), 16);
    source.sql("postgres", CREATE).await;
    for statement in [FILL].iter().chain(statements) {
        source.sql("shop", statement).await;
    }
    let (mut cluster, minio) = import_of(source.into_tar()).await;
    cluster.register.edit(|register| register.quorum.acks = 0);
    prepare(&mut cluster);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    (cluster, minio, primary)
}

/// Starts a new pod as the operator would, once the last one has ended.
pub(super) async fn start_again(cluster: &Cluster) -> Instance {
    cluster.register.edit(|register| {
        let member = register.holder.take().unwrap().member;
        register.holder = Some(Holder { member, ..holder("c-0", "uid-next") });
        (register.term, register.released) = (register.term.next(), false);
        register.seal_term = register.term;
    });
    let primary = cluster.start("c-0", "uid-next");
    wait_for(&primary, "serving", |status| status.admits_clients).await;
    primary
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_opens_with_right_answers_and_constraints_and_rebuilds_the_rest_across_a_restart() {
    let (cluster, _minio, primary) = import(&[HOLD, CHANGE_ORDER, CHANGE_VERSIONS], |_| ()).await;
    assert_eq!(ask(&primary, MISSED).await, NONE_MISSED);
    let upsert = "WITH added AS (INSERT INTO public.goods (id, code) SELECT -id, code FROM public.goods \
        ON CONFLICT (code) DO NOTHING RETURNING 1) SELECT count(*) FROM added";
    assert_eq!(ask(&primary, upsert).await, "0");
    assert!(!ask(&primary, INVALID).await.contains("rooms"));
    assert_eq!(primary.psql("app", "SELECT 1").await, "1", "the template must be usable at once");

    wait_held(&primary).await;
    let repair = wait_repair(&primary, |repair| repair.invalid > 0).await;
    assert_eq!((repair.in_use, repair.unenforced, repair.problems), (0, Vec::new(), Vec::new()));
    assert_eq!(ask(&primary, OLD_VERSIONS).await, "2");
    primary.terminate().await;

    let primary = start_again(&cluster).await;
    assert_eq!(ask(&primary, MISSED).await, NONE_MISSED);
    ask(&primary, RELEASE).await;
    assert_repaired(&primary).await;
    assert_eq!(
        ask(&primary, UNTOUCHED).await,
        "left_by_user_ccnew,safe_id,safe_partial,safe_pattern,safe_raw,trigrams"
    );
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicates_and_stray_rows_are_named_until_the_user_has_removed_them() {
    let (_cluster, _minio, primary) = import(&[RANGES, CHANGE_ORDER, ADD_DUPLICATES, CHANGE_VERSIONS], |_| ()).await;
    assert_ne!(ask(&primary, "SELECT count(*) FROM public.goods WHERE id < 0").await, "0");
    let repair = wait_repair(&primary, |repair| repair.invalid == 1 && repair.problems.len() > 1).await;
    let expected = [
        "the index public.goods_code_key in shop is not enforced, and can't be rebuilt: its table has rows that violate it",
        "the partition public.high in shop may be wrong: some of its rows now belong to another partition, so queries miss them",
    ];
    assert_eq!(repair.problems, expected);
    assert_eq!(ask(&primary, OLD_VERSIONS).await, "2");
    let question = UpgradeQuestion { version: 19, accepted_losses: None };
    let is_refused = |answer| matches!(answer, UpgradeAnswer::Refused(why) if why.contains("would drop the indexes"));
    wait_until("an upgrade is refused", async || is_refused(upgrade::answer(&primary.agent, question.clone()).await))
        .await;
    let find = "SELECT count(*) FROM public.ranges WHERE name = 'k10'";
    assert_eq!(ask(&primary, find).await, "0");

    ask(&primary, "DELETE FROM public.goods WHERE id < 0; UPDATE public.ranges SET name = name").await;
    assert_repaired(&primary).await;
    assert_eq!(ask(&primary, find).await, "1");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_unique_index_that_takes_too_long_is_named_and_does_not_keep_the_cluster_closed() {
    let slow = "SET ROLE keeper; CREATE UNIQUE INDEX slow_key ON public.slow (public.held(name))";
    let shorten = |cluster: &mut Cluster| cluster.timeouts.new_data_indexes = Duration::from_millis(500);
    let (_cluster, _minio, primary) = import(&[slow, HOLD, CHANGE_ORDER, CHANGE_VERSIONS], shorten).await;
    assert_eq!(ask(&primary, MISSED).await, NONE_MISSED);
    wait_held(&primary).await;
    let repair = wait_repair(&primary, |_| true).await;
    assert!(repair.unenforced.contains(&"public.slow_key in shop".to_owned()), "{repair:?}");
    ask(&primary, RELEASE).await;
    assert_repaired(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_statistics_reveal_another_order_behind_the_same_version() {
    let analyze = "ANALYZE public.goods";
    let (_cluster, _minio, primary) = import(&[analyze, CHANGE_ORDER], |_| ()).await;
    assert_eq!(ask(&primary, MISSED).await, NONE_MISSED);
    assert_repaired(&primary).await;
    let second =
        "SELECT (histogram_bounds::text::text[])[2] FROM pg_stats WHERE tablename = 'goods' AND attname = 'name'";
    assert!(ask(&primary, second).await.starts_with("k10"), "the next restore must not find the former order again");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_rebuilt_where_the_order_is_the_same() {
    let (_cluster, _minio, primary) = import(&[RANGES, "ANALYZE public.goods"], |_| ()).await;
    assert_eq!(wait_repair(&primary, |_| true).await, IndexRepair::default());
    assert_repaired(&primary).await;
    assert_eq!(ask(&primary, UNTOUCHED).await.split(',').count(), 16);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_script_that_masks_a_copy_misses_no_row() {
    let mask = "SET enable_seqscan = off; SET jit = off; DO $$ BEGIN FOR n IN 1..2000 LOOP \
        UPDATE public.goods SET raw = NULL WHERE name = 'k' || n; END LOOP; END $$";
    let add_script = |cluster: &mut Cluster| {
        let folder = cluster.layout("c-0").copy_scripts.join("mask");
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("mask.sql"), mask).unwrap();
        let (name, database, role) = ("mask".to_owned(), "shop".to_owned(), Some("keeper".to_owned()));
        cluster.config.copy_scripts =
            vec![ScriptPlan { name, database, role, repeat: ScriptRepeat::InEachCopy, is_secret: false }];
    };
    let (_cluster, _minio, primary) = import(&[CHANGE_ORDER, CHANGE_VERSIONS], add_script).await;
    assert_eq!(ask(&primary, "SELECT count(raw) FROM public.goods").await, "0");
    wait_repair(&primary, |repair| *repair == IndexRepair::default()).await;
    assert_eq!(ask(&primary, MISSED).await, NONE_MISSED);
    assert_eq!(ask(&primary, OLD_VERSIONS).await, "0");
    primary.terminate().await;
}
