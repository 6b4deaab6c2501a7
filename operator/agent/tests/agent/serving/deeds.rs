//! What an administrator can do with SQL or to the volume. Each row is a test that promotes a replica and restarts the primary.

use super::{
    Deed::{AllConnections, Forbidden, Shell, Sql},
    check,
};

macro_rules! deeds {
    (slow $($name:ident: $deed:expr,)*) => {
        deeds! { $(#[ignore = "slow"] $name: $deed,)* }
    };
    ($($(#[$mark:meta])? $name:ident: $deed:expr,)*) => {
        $(
            #[tokio::test(flavor = "multi_thread")]
            $(#[$mark])?
            async fn $name() {
                check($deed).await;
            }
        )*
    };
}

// Where a row updates a catalog, some version or some open session refuses the usual statement.
deeds! {
    superusers_take_all_connections: AllConnections,
    the_superuser_is_demoted: Sql(&["UPDATE pg_authid SET rolsuper = false WHERE rolname = 'postgres'"]),
    the_unused_database_and_the_template_are_dropped: Sql(&[
        "DROP DATABASE app WITH (FORCE)",
        "ALTER DATABASE template1 IS_TEMPLATE false",
        "DROP DATABASE template1 WITH (FORCE)",
    ]),
}

deeds! {
    slow
    the_superuser_may_not_log_in: Sql(&["ALTER ROLE postgres NOLOGIN"]),
    the_superuser_is_renamed: Sql(&[
        "CREATE ROLE dba SUPERUSER",
        "SET SESSION AUTHORIZATION dba",
        "ALTER ROLE postgres RENAME TO root",
    ]),
    the_superuser_is_demoted_and_limited: Sql(&[
        "UPDATE pg_authid SET rolsuper = false, rolconnlimit = 0 WHERE rolname = 'postgres'",
    ]),
    the_superuser_has_expired: Sql(&["ALTER ROLE postgres VALID UNTIL '2001-01-01' CONNECTION LIMIT 0"]),
    the_superuser_has_hostile_defaults: Sql(&[
        "ALTER ROLE postgres SET role = app",
        "ALTER ROLE postgres SET statement_timeout = 1",
        "ALTER ROLE postgres SET session_preload_libraries = missing",
    ]),
    the_superuser_has_odd_formats_and_little_memory: Sql(&[
        "ALTER ROLE postgres SET DateStyle = German",
        "ALTER ROLE postgres SET work_mem = 64",
        "ALTER ROLE postgres SET temp_file_limit = 0",
    ]),
    all_roles_only_read_by_default: Sql(&[
        "ALTER ROLE ALL SET default_transaction_read_only = on",
        "ALTER ROLE ALL SET default_transaction_isolation = serializable",
    ]),
    the_database_postgres_is_closed: Sql(&["ALTER DATABASE postgres ALLOW_CONNECTIONS false"]),
    the_database_postgres_and_the_template_are_closed: Sql(&[
        "UPDATE pg_database SET datallowconn = false WHERE datname IN ('postgres', 'template1')",
    ]),
    the_database_postgres_is_renamed: Sql(&["UPDATE pg_database SET datname = 'maintenance' WHERE datname = 'postgres'"]),
    the_database_postgres_is_half_dropped: Sql(&["UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'postgres'"]),
    the_database_postgres_and_the_template_are_dropped: Sql(&[
        "ALTER DATABASE template1 IS_TEMPLATE false",
        "DROP DATABASE template1 WITH (FORCE)",
        "DROP DATABASE postgres WITH (FORCE)",
    ]),
    the_database_postgres_admits_only_superusers: Sql(&[
        "REVOKE ALL ON DATABASE postgres FROM PUBLIC, pgherd_replication, pgherd_pooler",
        "ALTER DATABASE postgres CONNECTION LIMIT 0",
    ]),
    the_template_has_another_collation_version: Sql(&[
        "DROP DATABASE app WITH (FORCE)",
        "UPDATE pg_database SET datcollversion = '1' WHERE datname = 'template1'",
    ]),
    a_prepared_transaction_locks_the_template: Sql(&[
        "DROP DATABASE app WITH (FORCE)",
        "BEGIN; COMMENT ON DATABASE template1 IS 'locked'; PREPARE TRANSACTION 'left'",
    ]),
    a_prepared_transaction_locks_the_roles: Sql(&[
        "ALTER ROLE pgherd_replication NOLOGIN",
        "BEGIN; LOCK pg_authid IN SHARE MODE; PREPARE TRANSACTION 'left'",
    ]),
    a_prepared_transaction_changes_the_applications_role: Sql(&["BEGIN; ALTER ROLE app CREATEDB; PREPARE TRANSACTION 'left'"]),
    an_open_transaction_locks_a_catalog: Sql(&["BEGIN; LOCK pg_authid", "SELECT pg_switch_wal()"]),
    the_replication_role_is_renamed: Sql(&["ALTER ROLE pgherd_replication RENAME TO replicator"]),
    the_poolers_role_is_renamed: Sql(&["ALTER ROLE pgherd_pooler RENAME TO bouncer"]),
    a_predefined_role_is_a_member_of_the_replication_role: Sql(&[
        "REVOKE pg_checkpoint FROM pgherd_replication",
        "GRANT pgherd_replication TO pg_checkpoint",
    ]),
    the_applications_database_is_closed: Sql(&["ALTER DATABASE app ALLOW_CONNECTIONS false"]),
    all_replication_slots_are_taken: Sql(&[
        "SELECT pg_create_physical_replication_slot('s' || n) FROM generate_series(2, current_setting('max_replication_slots')::int) n",
    ]),
    alter_system_changes_what_pgherd_manages: Sql(&[
        "ALTER SYSTEM SET hot_standby = off",
        "ALTER SYSTEM SET ssl = off",
        "ALTER SYSTEM SET archive_command = 'false'",
    ]),
    a_backup_was_begun_and_never_ended: Sql(&["SELECT pg_backup_start('by hand', true)"]),
    the_configuration_files_are_deleted: Shell("rm postgresql.conf postgresql.auto.conf pg_hba.conf pg_ident.conf"),
    the_configuration_files_are_read_only: Shell("chmod 400 postgresql.conf postgresql.auto.conf pg_hba.conf"),
    the_group_may_write_everything: Shell("find . -type d -exec chmod g+rwxs {} +"),
    other_files_lie_among_the_wal: Shell("mkdir pg_wal/old; echo x | tee pg_wal/000000010000000000000001.gz pg_wal/notes.history"),
    the_volume_has_an_unreadable_folder_and_a_broken_link: Shell("mkdir -m 0 ../lost+found; ln -s /missing log"),
    a_copy_lies_beside_the_data_directory: Shell("mkdir ../pgdata.bak; cp -a PG_VERSION global pgherd.json ../pgdata.bak"),
    pgherds_hints_on_the_volume_are_damaged: Shell("echo x | tee ../pgherd.pages ../pgherd.restores.json"),
    the_members_record_is_deleted: Forbidden("rm pgherd.json", "The data directory is a member of this cluster."),
}
