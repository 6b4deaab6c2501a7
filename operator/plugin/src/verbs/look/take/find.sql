-- Finds the tables in a copy that the user may mean by :wanted, and changes nothing. :copy is the copy's UID.
-- A table that isolate.sql has moved already is found by its former name.
WITH RECURSIVE
notes AS (
  SELECT objoid AS schema, description::jsonb AS note FROM pg_description
  WHERE classoid = 'pg_namespace'::regclass AND starts_with(description, format('{"copy": "%s"', :'copy'))
),
tables AS (
  SELECT c.oid, c.relname AS name, coalesce(note -> 'homes' ->> c.oid::text, nspname) AS home, relowner,
    CASE WHEN note ->> 'table' = c.oid::text THEN relnamespace END AS own_schema
  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN notes ON schema = relnamespace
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
types AS (
  SELECT root, atttypid AS oid FROM tree JOIN pg_attribute ON attrelid = tree.oid
  UNION SELECT root, part FROM types JOIN pg_type USING (oid), LATERAL (
    VALUES (typelem), (typbasetype)
    UNION SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid
    UNION SELECT rngsubtype FROM pg_range WHERE rngtypid = types.oid
  ) parts (part)
),
of_extensions AS (SELECT classid, objid FROM pg_depend WHERE deptype = 'e')
SELECT coalesce(jsonb_agg(jsonb_build_object(
  'oid', oid::bigint,
  'name', format('%I.%I', home, name),
  'table', quote_ident(name),
  'home', quote_ident(home),
  'owner', pg_get_userbyid(relowner),
  'bytes', (SELECT sum(pg_total_relation_size(tree.oid)) FROM tree WHERE root = found.oid),
  'isUnlogged', EXISTS (SELECT FROM tree JOIN pg_class USING (oid) WHERE root = found.oid AND relpersistence = 'u'),
  'isOfExtension', ('pg_class'::regclass, oid) IN (TABLE of_extensions),
  'lacksPartition', EXISTS (SELECT FROM notes WHERE note -> 'ancestors' ? found.oid::text),
  'types', ARRAY(
    SELECT t.oid::regtype::text FROM types JOIN pg_type t USING (oid) LEFT JOIN pg_class c ON c.oid = typrelid
    WHERE root = found.oid AND t.oid >= 16384 AND typnamespace IS DISTINCT FROM own_schema
      AND (typtype IN ('d', 'e', 'r') OR relkind = 'c') AND ('pg_type'::regclass, t.oid) NOT IN (TABLE of_extensions)
  ),
  'schemas', ARRAY(SELECT nspname FROM pg_namespace n WHERE n.oid IS DISTINCT FROM own_schema AND nspname LIKE 'restored%')
) ORDER BY home, name), '[]') FROM found;
