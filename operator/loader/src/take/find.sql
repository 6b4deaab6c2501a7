-- Finds the tables in a copy that the user may mean by :wanted, and changes nothing.
WITH RECURSIVE
tables AS (
  SELECT c.oid, c.relname AS name, nspname::text COLLATE "default" AS home, relowner FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384
),
-- A name may be written with SQL's quotes or without them.
found AS (
  SELECT * FROM tables WHERE :'wanted' IN (
    SELECT prefix || spelling
    FROM unnest(ARRAY['', home || '.', '"' || replace(home, '"', '""') || '".']) prefix,
      unnest(ARRAY[name::text COLLATE "default", '"' || replace(name, '"', '""') || '"']) spelling
  )
),
tree AS (
  SELECT oid AS root, oid FROM found
  UNION SELECT root, inhrelid FROM tree JOIN pg_inherits ON inhparent = tree.oid
),
of_extensions AS (SELECT classid, objid FROM pg_depend WHERE deptype = 'e')
SELECT coalesce(jsonb_agg(jsonb_build_object(
  'tree', ARRAY(SELECT tree.oid::bigint FROM tree WHERE root = found.oid),
  'name', format('%I.%I', home, name),
  'table', quote_ident(name),
  'owner', pg_get_userbyid(relowner),
  'isUnlogged', EXISTS (SELECT FROM tree JOIN pg_class USING (oid) WHERE root = found.oid AND relpersistence = 'u'),
  'isOfExtension', ('pg_class'::regclass, oid) IN (TABLE of_extensions)
) ORDER BY home, name), '[]') FROM found;
