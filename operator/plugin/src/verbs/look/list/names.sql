-- The present names of the :schemas, and of the tables that have the :files. Both are JSON arrays of numbers.
SELECT jsonb_build_object(
  'schemas', (SELECT coalesce(jsonb_object_agg(oid, nspname), '{}') FROM pg_namespace WHERE to_jsonb(oid::bigint) <@ :'schemas'),
  'files', (
    SELECT coalesce(jsonb_object_agg(file, jsonb_build_object('schema', nspname, 'table', relname, 'isUsers', relkind = 'r' AND c.oid >= 16384)), '{}')
    FROM jsonb_array_elements_text(:'files') file
    JOIN pg_class c ON c.oid = pg_filenode_relation(0, file::oid) JOIN pg_namespace n ON n.oid = relnamespace
  )
);
