-- The tables whose rows a migration brings over. The fourth column is the filter of an extension's table, and is empty for an unlogged one.
-- It is NULL for the tables whose changes are replicated. $1: whether those are wanted, or the others.
WITH of_extensions AS (
  SELECT it.oid, it.filter, extname::text AS name, nspname::text AS schema
  FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace, unnest(extconfig, extcondition) it (oid, filter)
), wanted (oid, filter, extension) AS (
  SELECT c.oid, NULL, NULL :tables AND $1
  UNION ALL
  SELECT oid, coalesce(filter, ''), name FROM of_extensions WHERE NOT $1 AND NOT :is_extension_left_out
  UNION ALL
  SELECT oid, '', NULL FROM pg_class c WHERE NOT $1 AND relpersistence = 'u'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')
)
SELECT nspname::text, relname::text,
  -- Planning a query can call the functions in a table's indexes and statistics, so a superuser reads only a table without such functions.
  CASE WHEN CASE WHEN current_setting('is_superuser')::bool THEN owner_sees_all OR EXISTS (
      SELECT FROM pg_depend part JOIN pg_depend code ON (code.classid, code.objid) = (part.classid, part.objid)
      WHERE part.refclassid = c.tableoid AND part.refobjid = c.oid AND part.classid IN (c.tableoid, 'pg_statistic_ext'::regclass)
        AND code.refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass, 'pg_type'::regclass))
    ELSE owner_sees_all AND to_regproc('pgherd_migration.run_as_' || relowner) IS NOT NULL END
  THEN relowner END,
  filter,
  -- A dump can change the order of the columns.
  ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated <> 'v' ORDER BY attname),
  ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND attgenerated <> 'v'
    AND attnum IN (SELECT unnest(indkey) FROM pg_index WHERE indrelid = c.oid AND (indisprimary OR indisreplident))),
  extension
FROM wanted JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_roles r ON r.oid = relowner, LATERAL (
  SELECT has_table_privilege(relowner, c.oid, 'SELECT') AND has_schema_privilege(relowner, n.oid, 'USAGE')
    AND (rolsuper OR rolbypassrls OR NOT (relrowsecurity AND relforcerowsecurity))
) rights (owner_sees_all)
WHERE relkind = 'r' AND nspname <> 'pgherd_migration' AND NOT :is_left_out nspname::text
