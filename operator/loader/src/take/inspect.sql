-- Says whether the running cluster can receive the :table that find.sql has described, and changes nothing.
SELECT jsonb_build_object(
  'ownerMayCreate', has_database_privilege(r.oid, current_database(), 'CREATE'),
  'grant', format('GRANT CREATE ON DATABASE %I TO %I', current_database(), found ->> 'owner'),
  'hasTable', to_regclass(found ->> 'name') IS NOT NULL,
  'publication', (SELECT min(pubname) FROM pg_publication WHERE puballtables),
  'schemas', ARRAY(SELECT nspname FROM pg_namespace WHERE nspname LIKE 'restored%')
)
FROM (VALUES (:'table'::jsonb)) given (found) LEFT JOIN pg_roles r ON rolname = found ->> 'owner';
