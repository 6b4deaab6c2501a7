//! What logical replication does not carry comes along, or stays behind only by name.

use super::*;

const FILES: &str = "CREATE TABLE file (id serial PRIMARY KEY, content oid); \
    INSERT INTO file (content) SELECT lo_from_bytea(0, n::text::bytea) FROM generate_series(1, 500) n";
const ALL_FILES: &str = "SELECT oid, lomowner::regrole, lomacl, obj_description(oid, 'pg_largeobject'), md5(lo_get(oid)) \
    FROM pg_largeobject_metadata ORDER BY 1";
const UPLOAD: &str =
    "SELECT count(*) FROM (SELECT lo_create(0) FROM generate_series(1, 1000)) new (content) JOIN file USING (content)";
const CACHE: &str = "CREATE UNLOGGED TABLE cache (id int GENERATED ALWAYS AS IDENTITY, value bytea, size int GENERATED ALWAYS AS (length(value)) STORED); \
    INSERT INTO cache (value) VALUES ('\\x00ff27'), (NULL)";
/// Makes a table part of an extension, with one row of the extension's own.
const OF_EXTENSION: &str = "RESET ROLE; CREATE EXTENSION citext; CREATE TABLE unit (name text PRIMARY KEY, is_own bool); \
    ALTER EXTENSION citext ADD TABLE unit; INSERT INTO unit VALUES ('metre', true); \
    UPDATE pg_extension SET extconfig = ARRAY['unit'::regclass::oid], extcondition = '{WHERE NOT is_own}' WHERE extname = 'citext'";

#[tokio::test(flavor = "multi_thread")]
async fn large_objects_and_rows_without_wal_come_along_and_go_back() {
    let view = "CREATE MATERIALIZED VIEW cached AS SELECT count(*) FROM cache";
    let mut it = Migration::prepare(Login::Superuser, &format!("{FILES}; {CACHE}; {view}; {OF_EXTENSION}")).await;
    it.here(OF_EXTENSION).await;
    it.arrive(MigrationGoal::Source).await;
    let changes = "INSERT INTO cache (value) VALUES ('new'); REFRESH MATERIALIZED VIEW cached; INSERT INTO unit VALUES ('it''s', false); \
        SELECT lo_put(min(content), 3000000, 'far') FROM file; SELECT lo_unlink(content) FROM file WHERE id > 400; \
        SELECT lo_from_bytea(4000000000, 'high'); GRANT SELECT ON LARGE OBJECT 4000000000 TO app; COMMENT ON LARGE OBJECT 4000000000 IS 'it''s'";
    it.there(changes).await;
    it.arrive(MigrationGoal::Here).await;
    let all = format!("{ALL_FILES}; TABLE cache; TABLE cached; SELECT * FROM unit ORDER BY 1");
    it.assert_equal(&all).await;
    assert_eq!(it.here(UPLOAD).await, "0", "the rows of deleted files lead to no new file");

    it.here("DELETE FROM cache WHERE id = 1; DELETE FROM unit WHERE NOT is_own; SELECT lo_unlink(4000000000)").await;
    it.arrive(MigrationGoal::Source).await;
    it.assert_equal(&all).await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_object_does_not_move_without_its_security_label() {
    let mut it = Migration::begin(Login::Superuser, "SELECT lo_from_bytea(40000, 'secret')").await;
    // PostgreSQL's packages have no label provider that works without SELinux.
    it.there("INSERT INTO pg_seclabel VALUES (40000, 'pg_largeobject'::regclass, 0, 'vault', 'classified')").await;
    assert_eq!(comparison::list_objects(&it.own).await, ["large objects (different)"]);
    it.assert_stays("security label provider \"vault\" is not loaded").await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_takes_too_long_blocks_the_move_until_the_user_accepts_the_pause_or_leaves_it_out() {
    // Each server computes another value, so each dry run has to copy the table.
    let slow = "CREATE FUNCTION slowly(int) RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT current_setting('port') FROM pg_sleep($1) $$; \
        CREATE UNLOGGED TABLE slow (id int, port text GENERATED ALWAYS AS (slowly(id)) STORED); INSERT INTO slow VALUES (1)";
    let mut it = Migration::prepare(
        Login::Ordinary,
        &format!("{FILES}; {slow}; SELECT lo_from_bytea(40000, 'chosen'); INSERT INTO file (content) VALUES (40000)"),
    )
    .await;
    it.request.options.max_extra_pause_seconds = Some(1);
    it.request.options.left_out_large_objects = vec!["app".into()];
    it.assert_stays("public.slow").await;
    it.request.options.max_extra_pause_seconds = Some(120);
    it.arrive(MigrationGoal::Here).await;
    assert_eq!(it.here("SELECT id FROM slow").await, "1");
    assert_eq!(it.here(&UPLOAD.replace("1000", "30000")).await, "0", "no old row leads to a new file");
    assert!(it.own.try_as_client("SET ROLE app; SELECT lo_get(min(content)) FROM file").contains("ERROR"));
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_stayed_behind_are_named_by_compare_and_survive_the_failback() {
    let mut it = Migration::prepare(Login::Superuser, &format!("{FILES}; {CACHE}")).await;
    (it.request.options.left_out_rows, it.request.options.left_out_large_objects) =
        (vec!["public.cache".into()], vec!["app".into()]);
    it.arrive(MigrationGoal::Here).await;
    assert_eq!(
        comparison::list_objects(&it.own).await,
        ["large objects (different)", "rows of public.cache (different)"]
    );
    it.request.options = MigrationOptions::default();
    it.arrive(MigrationGoal::Source).await;
    assert_eq!(it.there("SELECT count(*) FROM cache; SELECT count(*) FROM pg_largeobject_metadata").await, "2\n500");
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_that_give_data_its_meaning_come_along_unless_the_spec_has_them() {
    let theirs = [("timezone", "America/New_York"), ("datestyle", "SQL, DMY"), ("intervalstyle", "iso_8601")];
    let (source, own) =
        tokio::join!(Server::start_with(&theirs), Server::start_with(&[("intervalstyle", "sql_standard")]));
    let view = "CREATE MATERIALIZED VIEW year AS SELECT extract(year FROM timestamptz '2027-01-01 01:00+00')";
    let mut it = Migration::between(source, own, Login::Superuser, view).await;
    let remarks = it.arrive(MigrationGoal::Here).await.differences.unwrap().join("\n");
    assert!(remarks.contains("parameters): intervalstyle = iso_8601\n") && !remarks.contains("only here"), "{remarks}");
    let settings =
        "SELECT setconfig FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase WHERE datname = 'app'";
    assert_eq!(it.here(settings).await, r#"{"DateStyle=SQL, DMY",TimeZone=America/New_York}"#);
    assert_eq!(it.here("TABLE year").await, "2026");
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_right_that_the_source_has_revoked_is_gone_here_and_one_that_was_given_here_stays() {
    let roles = "RESET ROLE; CREATE ROLE staff; CREATE ROLE ann LOGIN PASSWORD 'old' IN ROLE staff; CREATE ROLE bob LOGIN IN ROLE staff; \
        GRANT SELECT, UPDATE (name) ON users TO ann; GRANT CREATE ON DATABASE app TO ann";
    let mut it = Migration::begin(Login::Superuser, &format!("{USERS}; {roles}")).await;
    it.here("GRANT pg_monitor TO ann").await;
    it.there(&format!(
        "{UNGUARDED}; REVOKE staff FROM ann; REVOKE ALL ON users FROM ann; REVOKE CREATE ON DATABASE app FROM ann; DROP ROLE bob; \
         ALTER ROLE ann PASSWORD 'new'"
    ))
    .await;
    it.arrive(MigrationGoal::Here).await;
    let rights = "SELECT pg_has_role('ann', 'staff', 'MEMBER'), has_any_column_privilege('ann', 'users', 'SELECT, UPDATE'), \
        has_database_privilege('ann', 'app', 'CREATE'), rolcanlogin, pg_has_role('ann', 'pg_monitor', 'MEMBER') FROM pg_roles WHERE rolname = 'bob'";
    assert_eq!(it.here(rights).await, "f|f|f|f|t");
    it.assert_equal("SELECT rolpassword FROM pg_authid WHERE rolname = 'ann'").await;
    it.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_in_the_database_postgres_stay_behind_only_if_the_user_has_listed_the_databases() {
    let mut it = Migration::begin(Login::Superuser, USERS).await;
    it.source.instance.psql("postgres", "CREATE TABLE note AS SELECT 1").await;
    it.assert_stays("spec.migration.databases): postgres").await;
    it.request.databases = vec!["app".into()];
    it.arrive(MigrationGoal::Here).await;
    it.stop().await;
}
