-- Runs only in a copy. pg_dump can't rename what it dumps, so this moves the table with the OID :table into a schema of its own, :schema.
-- Its partitions and the :types that the running cluster has lost go with it. Whatever ties it to other tables is removed.
--
-- The schema's comment says where everything came from and what was removed, so that the take can be repeated. It begins with :copy,
-- the copy's UID, because the comment travels into the running cluster, and from there into later copies.
BEGIN;
-- The users' event triggers must not fire.
SET LOCAL session_replication_role = replica;

CREATE TEMPORARY TABLE tree ON COMMIT DROP AS
WITH RECURSIVE tree (oid) AS (SELECT :'table'::oid UNION SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = oid)
TABLE tree;

CREATE TEMPORARY TABLE ancestors ON COMMIT DROP AS
WITH RECURSIVE up (oid) AS (TABLE tree UNION SELECT inhparent FROM up JOIN pg_inherits ON inhrelid = oid)
TABLE up EXCEPT TABLE tree;

CREATE TEMPORARY TABLE earlier ON COMMIT DROP AS
SELECT objoid::regnamespace AS schema, description::jsonb AS note FROM pg_description
WHERE classoid = 'pg_namespace'::regclass AND CASE
  WHEN starts_with(description, format('{"copy": "%s"', :'copy')) THEN description::jsonb ->> 'table' = :'table'
END;

CREATE TEMPORARY TABLE moving ON COMMIT DROP AS
SELECT oid, 'TABLE' AS kind, relnamespace AS home FROM pg_class JOIN tree USING (oid)
UNION SELECT oid, 'TYPE', typnamespace FROM pg_type
WHERE oid IN (SELECT jsonb_array_elements_text(:'types')::regtype);

-- These definitions are read before anything moves, so they have the original names.
CREATE TEMPORARY TABLE left_out ON COMMIT DROP AS
SELECT 1 AS step, CASE
  WHEN relispartition THEN format('ALTER TABLE %s ATTACH PARTITION %s %s;', inhparent::regclass, oid::regclass, pg_get_expr(relpartbound, oid))
  ELSE format('ALTER TABLE %s INHERIT %s;', oid::regclass, inhparent::regclass)
END AS statement
FROM tree JOIN pg_class USING (oid) JOIN pg_inherits ON inhrelid = oid WHERE inhparent IN (TABLE ancestors)
UNION SELECT 2, format('ALTER TABLE %s ADD CONSTRAINT %I %s;', conrelid::regclass, conname, pg_get_constraintdef(oid))
FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND (conrelid IN (TABLE tree)) <> (confrelid IN (TABLE tree))
UNION SELECT 3, pg_get_triggerdef(oid) || ';'
FROM pg_trigger WHERE tgrelid IN (TABLE tree) AND NOT tgisinternal AND tgparentid = 0
UNION SELECT 3, pg_get_ruledef(oid) FROM pg_rewrite WHERE ev_class IN (TABLE tree)
UNION SELECT 4, format(
  'CREATE %s %s%s AS%s', CASE relkind WHEN 'v' THEN 'OR REPLACE VIEW' ELSE 'MATERIALIZED VIEW' END, ev_class::regclass,
  ' WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(ev_class)
)
FROM pg_depend JOIN pg_rewrite r ON r.oid = objid JOIN pg_class v ON v.oid = ev_class
WHERE classid = 'pg_rewrite'::regclass AND refclassid = 'pg_class'::regclass AND refobjid IN (TABLE tree) AND relkind IN ('v', 'm');

SELECT jsonb_build_object(
  'copy', :'copy',
  'table', :'table',
  'homes', (SELECT jsonb_object_agg(m.oid::text, nspname) FROM moving m JOIN pg_namespace n ON n.oid = home) || coalesce(note -> 'homes', '{}'),
  'leftOut', coalesce(note -> 'leftOut', to_jsonb(ARRAY(SELECT statement FROM left_out ORDER BY step, statement))),
  'ancestors', coalesce(note -> 'ancestors', to_jsonb(ARRAY(SELECT oid::text FROM ancestors)))
) AS note FROM (SELECT) one LEFT JOIN earlier ON true \gset

-- A partition would be attached to the parent in the running cluster. It can't be detached while other rows refer to its rows.
SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname)
FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND confrelid IN (SELECT relid FROM pg_partition_ancestors(:'table'::oid) WHERE relid <> :'table'::oid) \gexec
SELECT CASE
  WHEN relispartition THEN format('ALTER TABLE %s DETACH PARTITION %s', inhparent::regclass, oid::regclass)
  ELSE format('ALTER TABLE %s NO INHERIT %s', oid::regclass, inhparent::regclass)
END
FROM tree JOIN pg_class USING (oid) JOIN pg_inherits ON inhrelid = oid WHERE inhparent IN (TABLE ancestors) \gexec

-- A foreign key would lock a table that serves, and fail where rows are missing there. Triggers and rules would act on such tables.
SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname)
FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND conrelid IN (TABLE tree) AND confrelid NOT IN (TABLE tree) \gexec
SELECT format('DROP TRIGGER %I ON %s', tgname, tgrelid::regclass)
FROM pg_trigger WHERE tgrelid IN (TABLE tree) AND NOT tgisinternal AND tgparentid = 0 \gexec
SELECT format('DROP RULE %I ON %s', rulename, ev_class::regclass) FROM pg_rewrite WHERE ev_class IN (TABLE tree) \gexec

SELECT format('ALTER SCHEMA %s RENAME TO %I', schema, :'schema') FROM earlier WHERE schema::text <> :'schema' \gexec
CREATE SCHEMA IF NOT EXISTS :"schema";
COMMENT ON SCHEMA :"schema" IS :'note';
SELECT format('ALTER %s %s SET SCHEMA %I', kind, CASE kind WHEN 'TABLE' THEN oid::regclass::text ELSE oid::regtype::text END, :'schema')
FROM moving WHERE home <> :'schema'::regnamespace \gexec

SELECT :'table'::regclass AS name \gset
SELECT jsonb_build_object(
  'rows', (SELECT count(*) FROM :name),
  'moves', ARRAY(
    SELECT format('ALTER %s %s SET SCHEMA %I;', kind, name, :'note'::jsonb -> 'homes' ->> oid::text) FROM (
      SELECT oid, 'TABLE', oid::regclass::text FROM tree
      UNION SELECT oid, 'TYPE', oid::regtype::text FROM pg_type WHERE typnamespace = :'schema'::regnamespace
    ) moved (oid, kind, name)
    WHERE :'note'::jsonb -> 'homes' ? oid::text ORDER BY kind, name
  ),
  'leftOut', :'note'::jsonb -> 'leftOut'
);
COMMIT;
