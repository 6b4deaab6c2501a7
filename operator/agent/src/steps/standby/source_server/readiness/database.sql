-- What a promotion would break or change in the session's database. Each column lists names.
SELECT
    -- A collation is known by its version. musl has no versions.
    ARRAY(
        SELECT format('%s (version %s on the source, %s here)', name, coalesce(made, 'unknown'), coalesce(actual, 'unknown'))
        FROM (
            SELECT 'its default collation', datcollversion, pg_database_collation_actual_version(oid)
            FROM pg_database WHERE datname = current_database()
            UNION ALL
            SELECT 'the collation ' || oid::regcollation, collversion, pg_collation_actual_version(oid)
            FROM pg_collation WHERE collprovider <> 'd' AND oid IN (
                SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass
                UNION SELECT unnest(indcollation::oid[]) FROM pg_index)
        ) AS used (name, made, actual)
        WHERE made IS DISTINCT FROM actual ORDER BY 1
    )
    -- ANALYZE has sorted a sample of each column on the source. This finds another order even behind an equal or a missing version.
    || ARRAY(
        SELECT format('the values of %s.%I', attrelid::regclass, attname)
        FROM (
            SELECT attrelid, attname, (CASE stakind1 WHEN 2 THEN stavalues1::text ELSE stavalues2::text END)::text[] AS bounds
            FROM pg_statistic JOIN pg_attribute ON (attrelid, attnum) = (starelid, staattnum)
            WHERE atttypid IN ('text'::regtype, 'varchar'::regtype) AND (2, 100) IN ((stakind1, stacoll1), (stakind2, stacoll2))
            ORDER BY attrelid, attnum LIMIT 1000
        ) AS sample
        WHERE bounds <> ARRAY(SELECT bound FROM unnest(bounds) AS bound ORDER BY bound COLLATE "default") LIMIT 1
    ) AS sort_orders,
    ARRAY(SELECT name FROM (:extensions) it WHERE name NOT IN (SELECT name::text FROM pg_available_extensions) ORDER BY 1) AS extensions,
    ARRAY(SELECT name FROM (:unlogged) it ORDER BY 1 LIMIT 100) AS unlogged
