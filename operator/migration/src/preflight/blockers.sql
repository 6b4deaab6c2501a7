-- What keeps one database from moving. Each row has the problem, its remedy and one object. Any role can run it, on PostgreSQL 14 or later.
-- $1: the major version of the new cluster. $2: the extensions of its image. $3: whether its subscriptions pass their settings on.
-- It must be plain ASCII, which the encoding of each database has.
WITH tables AS (SELECT c.* :tables), trusted AS :trusted
SELECT 'tables force row security on their owner, so PostgreSQL can''t apply changes to them',
  'Until the migration has ended, stop forcing it for these tables, or give the owner BYPASSRLS', t.oid::regclass::text
FROM tables t JOIN pg_roles r ON r.oid = relowner
WHERE $1 >= 16 AND relrowsecurity AND relforcerowsecurity AND NOT (rolsuper OR rolbypassrls)

UNION ALL
SELECT 'the owners of tables may not insert into them, and PostgreSQL copies rows as the owner', 'Grant INSERT to the owner', oid::regclass::text
FROM tables WHERE $1 >= 16 AND NOT has_table_privilege(relowner, oid, 'INSERT')

UNION ALL
SELECT 'the owners of tables may not use their schema, and PostgreSQL copies rows as the owner', 'Grant USAGE on the schema to the owner', oid::regclass::text
FROM tables WHERE $1 >= 16 AND NOT has_schema_privilege(relowner, relnamespace, 'USAGE')

UNION ALL
SELECT DISTINCT 'the owners of tables may not call functions that these use, and PostgreSQL copies rows as the owner', 'Grant EXECUTE to the owner',
  format('%s uses %s', t.oid::regclass, refobjid::regprocedure)
FROM tables t JOIN (
  SELECT tableoid, oid, conrelid FROM pg_constraint WHERE contype = 'c'
  UNION ALL SELECT 'pg_class'::regclass, indexrelid, indrelid FROM pg_index
  UNION ALL SELECT d.tableoid, d.oid, adrelid FROM pg_attrdef d JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum) WHERE attgenerated <> ''
) parts (catalog, part, whole) ON whole = t.oid JOIN pg_depend ON (classid, objid) = (catalog, part)
WHERE CASE WHEN $1 >= 16 AND refclassid = 'pg_proc'::regclass THEN NOT has_function_privilege(relowner, refobjid, 'EXECUTE') END

UNION ALL
SELECT 'the rows of tables are identified by a generated column, which is not replicated',
  'Give them a unique index without it, and REPLICA IDENTITY USING INDEX', oid::regclass::text
FROM tables t WHERE EXISTS (
  SELECT FROM pg_attribute WHERE attrelid = t.oid AND attgenerated <> '' AND (relreplident = 'f' AND $1 >= 18 OR EXISTS (
    SELECT FROM pg_index WHERE indrelid = t.oid AND (indisreplident OR indisprimary AND relreplident = 'd') AND attnum = ANY (indkey[:indnkeyatts - 1])
  ))
)

UNION ALL
SELECT 'the image of this cluster lacks extensions', 'Set spec.image to an image that has them, or list them in spec.migration.leaveOut.extensions',
  quote_ident(name)
FROM (:extensions) it WHERE name <> ALL ($2) AND NOT :is_extension_left_out

UNION ALL
SELECT 'tables force row security, which would hide rows from the migration''s login',
  'Until the migration has ended, stop forcing it for these tables, or give the login BYPASSRLS', oid::regclass::text
FROM tables WHERE relrowsecurity AND relforcerowsecurity AND NOT (SELECT rolsuper OR rolbypassrls FROM pg_roles WHERE rolname = session_user)

UNION ALL
SELECT 'objects have names that pgherd needs', 'Rename them', object FROM (
  SELECT 'schema ' || nspname FROM pg_namespace
  WHERE nspname = 'pgherd_migration' AND nspowner NOT IN (TABLE trusted)
  UNION ALL SELECT 'publication ' || pubname FROM pg_publication WHERE pubname = 'pgherd_migration' AND pubowner NOT IN (TABLE trusted)
  UNION ALL SELECT 'subscription ' || subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
  WHERE subname = 'pgherd_migration' AND datname = current_database() AND subowner NOT IN (TABLE trusted)
) taken (object)

UNION ALL
SELECT DISTINCT 'objects have names that are not UTF-8', 'Rename them', encode(convert_to(name, 'SQL_ASCII'), 'escape') FROM (
  SELECT nspname FROM pg_namespace UNION ALL SELECT relname FROM pg_class UNION ALL SELECT attname FROM pg_attribute
  UNION ALL SELECT typname FROM pg_type WHERE typarray <> 0 UNION ALL SELECT proname FROM pg_proc UNION ALL SELECT conname FROM pg_constraint
  UNION ALL SELECT tgname FROM pg_trigger UNION ALL SELECT polname FROM pg_policy
) objects (name)
WHERE current_setting('server_encoding') = 'SQL_ASCII'
  AND name !~ '^([\x01-\x7f]|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3})*$'

UNION ALL
SELECT 'another migration reads a replication slot', 'End that migration first', slot_name::text
FROM pg_replication_slots WHERE active AND database = current_database() AND slot_name ~ '^pgherd_migration_'

UNION ALL
SELECT 'a setting would have the rows read by a role that may see only a part of them',
  'Reset it, or use the latest minor release of PostgreSQL in this cluster', setting
FROM pg_db_role_setting, unnest(setconfig) setting
WHERE NOT $3 AND setting ~ '^role=(?!none$)' AND setrole IN (0, quote_ident(session_user)::regrole)
  AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
ORDER BY 3
