-- One row for each right that a role has on this server or in the session's database, apart from those of an object's owner: words for it
-- that are equal on both servers, the role, the privilege or the role that it is a member of, and the statement that takes it away.
-- $1: the name for the role postgres. $2: pgherd's own roles.
WITH roles AS (
  SELECT oid, CASE rolname WHEN 'postgres' THEN $1 ELSE rolname::text END AS name, quote_ident(rolname) AS quoted, rolcanlogin, rolpassword
  FROM :roles WHERE rolname::text <> ALL ($2)
  UNION ALL SELECT 0, '', 'PUBLIC', false, NULL
), schemas AS (
  SELECT * FROM pg_namespace WHERE nspname !~ '^(pg_|pgherd_|information_schema$)'
), relations AS (
  SELECT c.oid, relowner, relacl, nspname || '.' || relname AS name FROM pg_class c JOIN schemas n ON n.oid = relnamespace
), objects (name, owner, acl, pattern, target) AS (
  SELECT 'the database', datdba, coalesce(datacl, acldefault('d', datdba)), 'REVOKE %s ON DATABASE %s', quote_ident(datname)
  FROM pg_database WHERE datname = current_database()
  UNION ALL SELECT 'schema ' || nspname, nspowner, nspacl, 'REVOKE %s ON SCHEMA %s', quote_ident(nspname) FROM schemas
  UNION ALL SELECT 'table ' || name, relowner, relacl, 'REVOKE %s ON %s', oid::regclass::text FROM relations WHERE relacl IS NOT NULL
  UNION ALL SELECT format('column %s.%s', name, attname), relowner, attacl, 'REVOKE %s %s', format('(%I) ON %s', attname, oid::regclass)
  FROM relations JOIN pg_attribute ON attrelid = oid WHERE attacl IS NOT NULL AND NOT attisdropped
  UNION ALL SELECT format('function %s.%s(%s)', nspname, proname, replace(oidvectortypes(proargtypes), '"', '')), proowner,
    coalesce(proacl, acldefault('f', proowner)), 'REVOKE %s ON ROUTINE %s', p.oid::regprocedure::text
  FROM pg_proc p JOIN schemas n ON n.oid = pronamespace
  UNION ALL SELECT format('type %s.%s', nspname, typname), typowner, coalesce(typacl, acldefault('T', typowner)), 'REVOKE %s ON TYPE %s', t.oid::regtype::text
  FROM pg_type t JOIN schemas n ON n.oid = typnamespace WHERE typtype IN ('d', 'e') OR typacl IS NOT NULL
  UNION ALL SELECT 'server ' || srvname, srvowner, srvacl, 'REVOKE %s ON FOREIGN SERVER %s', quote_ident(srvname) FROM pg_foreign_server
)
SELECT format('%s%s of %s on %s', option, privilege_type, r.name, o.name), r.name, privilege_type,
  format(CASE grantor WHEN owner THEN '%s FROM %s CASCADE' ELSE 'SET LOCAL ROLE %3$s; %1$s FROM %2$s CASCADE' END,
    format(pattern, option || privilege_type, target), r.quoted, grantor::regrole)
FROM objects o, aclexplode(nullif(acl, '{}')) JOIN roles r ON r.oid = grantee, unnest(ARRAY['', 'GRANT OPTION FOR ']) option
WHERE grantee <> owner AND (option = '' OR is_grantable)

UNION ALL
SELECT format('%smembership of %s in %s', option, m.name, g.name), m.name, g.name, format('REVOKE %s%s FROM %s%s CASCADE', option, g.quoted, m.quoted,
  CASE WHEN current_setting('server_version_num') >= '160000' THEN ' GRANTED BY ' || grantor::regrole END)
FROM pg_auth_members JOIN roles m ON m.oid = member JOIN roles g ON g.oid = roleid, unnest(ARRAY['', 'ADMIN OPTION FOR ']) option
WHERE m.name !~ '^pg_' AND (option = '' OR admin_option)

-- A role that was dropped keeps its objects here, but can't log in. A password that was replaced is copied again afterwards.
UNION ALL
SELECT 'LOGIN of ' || name, name, 'LOGIN', format('ALTER ROLE %s NOLOGIN', quoted) FROM roles WHERE rolcanlogin AND name <> 'postgres'
UNION ALL
SELECT format('password %s of %s', hashtextextended(rolpassword COLLATE "C", 0), name), name, 'LOGIN', format('ALTER ROLE %s PASSWORD NULL', quoted)
FROM roles WHERE rolpassword <> '********' AND name <> 'postgres'
