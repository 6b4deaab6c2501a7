-- The present names of the :schemas, and of the tables that have the :files. Both are JSON arrays of numbers. names.rs explains the answer.
WITH links AS (
  SELECT conrelid AS child, coalesce(pg_partition_root(confrelid)::oid, confrelid) AS parent, confdeltype IN ('n', 'd') AS sets_null
  FROM pg_constraint WHERE contype = 'f'
)
SELECT jsonb_build_object(
  'schemas', (SELECT coalesce(jsonb_object_agg(oid, nspname), '{}') FROM pg_namespace WHERE to_jsonb(oid::bigint) <@ :'schemas'),
  'files', (
    SELECT coalesce(jsonb_object_agg(file, jsonb_build_object(
      'schema', nspname, 'table', relname, 'isUsers', relkind = 'r' AND c.oid >= 16384,
      'family', jsonb_build_object(
        'root', root::bigint,
        'parents', ARRAY(SELECT DISTINCT parent::bigint FROM links WHERE child = c.oid AND parent <> root),
        'nullingParents', ARRAY(SELECT DISTINCT parent::bigint FROM links WHERE child = c.oid AND sets_null)
      )
    )), '{}')
    FROM jsonb_array_elements_text(:'files') file
    JOIN pg_class c ON c.oid = pg_filenode_relation(0, file::oid) JOIN pg_namespace n ON n.oid = relnamespace,
    coalesce(pg_partition_root(c.oid)::oid, c.oid) root
  )
);
