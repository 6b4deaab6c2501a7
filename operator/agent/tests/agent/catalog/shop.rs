//! A database whose indexes really miss rows, because its collations are changed behind PostgreSQL's back.

use pgherd_core::agent_api::{IndexRepair, InstanceStatus};
use pgherd_test_kit::wait_while;

use crate::support::{Instance, takeover::wait_for};

pub(super) const CREATE: &str = "CREATE DATABASE shop TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'und-u-kn'";
pub(super) const FILL: &str = concat!("SET search_path = public;", include_str!("shop.sql"));
/// New sessions sort k10 before k2. The column with the locale has another name from PostgreSQL 17 on.
pub(super) const CHANGE_ORDER: &str = "DO $$ DECLARE c record; BEGIN \
    FOR c IN SELECT attrelid::regclass AS catalog, attname FROM pg_attribute \
        WHERE attrelid IN ('pg_database'::regclass, 'pg_collation'::regclass) AND attname ~ '^(dat|coll)(icu)?locale$' \
    LOOP EXECUTE format('UPDATE %s SET %I = ''und'' WHERE %2$I = ''und-u-kn''', c.catalog, c.attname); END LOOP; END $$";
pub(super) const CHANGE_VERSIONS: &str = "UPDATE pg_database SET datcollversion = '0.1' WHERE datname IN ('shop', 'template1'); \
    UPDATE pg_collation SET collversion = '0.1' WHERE collname IN ('named', 'bare')";
pub(super) const HOLD: &str = "SELECT setval('public.hold', 2)";
pub(super) const RELEASE: &str = "SELECT setval('public.hold', 1)";
/// For each way to search, how many rows are not found. The planner takes an index wherever it has one.
pub(super) const MISSED: &str = "SELECT concat_ws(' ', \
    count(*) FILTER (WHERE (SELECT count(*) FROM public.goods WHERE code = k) <> 1), \
    count(*) FILTER (WHERE (SELECT count(*) FROM public.goods WHERE name = k) <> 1), \
    count(*) FILTER (WHERE (SELECT count(*) FROM public.goods WHERE label = k) <> 1), \
    count(*) FILTER (WHERE (SELECT count(*) FROM public.goods WHERE doc = to_jsonb(k)) <> 1), \
    count(*) FILTER (WHERE (SELECT count(*) FROM public.goods WHERE upper(name) = upper(k)) <> 1), \
    count(*) FILTER (WHERE (SELECT count(*) FROM public.parts WHERE name = k) <> 1)) \
    FROM generate_series(1, 2000, 20) n, concat('k', n) k";
pub(super) const NONE_MISSED: &str = "0 0 0 0 0 0";
pub(super) const INVALID: &str = "SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class c JOIN pg_index ON indexrelid = c.oid WHERE NOT indisvalid";
/// The indexes that still have the files which the fixture gave them.
pub(super) const UNTOUCHED: &str = "SELECT string_agg(relname, ',' ORDER BY relname) FROM pg_class WHERE relkind = 'i' \
    AND relnamespace = 'public'::regnamespace AND relfilenode <= (SELECT 'public.slow'::regclass::oid)";
pub(super) const OLD_VERSIONS: &str = "SELECT (SELECT count(*) FROM pg_database WHERE datcollversion = '0.1') \
    + (SELECT count(*) FROM pg_collation WHERE collversion = '0.1')";

pub(super) async fn ask(instance: &Instance, statement: &str) -> String {
    instance
        .psql("shop", &format!("SET enable_seqscan = off; SET jit = off; SET synchronous_commit = local; {statement}"))
        .await
}

fn find_repair(status: &InstanceStatus) -> Option<&IndexRepair> {
    status.health.indexes.as_ref()?.repair.as_ref()
}

pub(super) async fn wait_repair(instance: &Instance, check: impl Fn(&IndexRepair) -> bool) -> IndexRepair {
    let status = wait_for(instance, "the expected repair", |status| find_repair(status).is_some_and(&check)).await;
    find_repair(&status).unwrap().clone()
}

/// Waits until a concurrent rebuild is in the function `held`.
pub(super) async fn wait_held(instance: &Instance) {
    let held = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE 'REINDEX INDEX CONCURRENTLY%'";
    wait_while("no rebuild is held", async || ask(instance, held).await == "0").await;
}

/// Waits for the end of the repair, and checks that it has left nothing but sound indexes and the one that the user made invalid.
pub(super) async fn assert_repaired(instance: &Instance) {
    wait_repair(instance, |repair| *repair == IndexRepair::default()).await;
    assert_eq!(ask(instance, MISSED).await, NONE_MISSED);
    assert_eq!(ask(instance, INVALID).await, "left_by_user_ccnew");
    assert_eq!(ask(instance, OLD_VERSIONS).await, "0");
    let check = "SELECT count(public.bt_index_check(indexrelid, true)) > 10 FROM pg_index JOIN pg_class c ON c.oid = indexrelid \
        WHERE relkind = 'i' AND indisvalid AND c.oid >= 16384 AND relam = (SELECT oid FROM pg_am WHERE amname = 'btree')";
    assert_eq!(ask(instance, check).await, "t");
    let alike = "SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class c JOIN pg_index ON indexrelid = c.oid \
        WHERE relname ~ '_cc(new|old)'";
    assert_eq!(ask(instance, alike).await, "left_by_user_ccnew named_like_ccnew");
    assert_eq!(
        ask(instance, "SELECT count(*) FROM pg_db_role_setting WHERE setconfig::text LIKE '%pgherd.reindex%'").await,
        "0"
    );
}
