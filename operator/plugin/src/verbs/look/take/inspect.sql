-- Says whether the running cluster can receive the :table that find.sql has described, and changes nothing.
SELECT jsonb_build_object(
  'hasOwner', r.oid IS NOT NULL,
  'ownerMayCreate', has_database_privilege(r.oid, current_database(), 'CREATE'),
  -- Before PostgreSQL 16, the socket in the pod admits only the superuser.
  'ownerMayLogIn', rolcanlogin AND has_database_privilege(r.oid, current_database(), 'CONNECT')
    AND current_setting('server_version_num')::int >= 160000,
  'grant', format('GRANT CREATE ON DATABASE %I TO %I', current_database(), found ->> 'owner'),
  'hasTable', to_regclass(found ->> 'name') IS NOT NULL,
  'hasHome', to_regnamespace(found ->> 'home') IS NOT NULL,
  'publication', (SELECT min(pubname) FROM pg_publication WHERE puballtables),
  'lostTypes', ARRAY(SELECT name FROM jsonb_array_elements_text(found -> 'types') name WHERE to_regtype(name) IS NULL),
  'schemas', ARRAY(SELECT nspname FROM pg_namespace WHERE nspname LIKE 'restored%')
)
FROM (VALUES (:'table'::jsonb)) given (found) LEFT JOIN pg_roles r ON rolname = found ->> 'owner';
