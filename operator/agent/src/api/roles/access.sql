-- Each privilege that the field access can give the role $1 in this database. $2 has the owners whose default privileges count.
-- The levels are 1 for Connect, 2 for ReadOnly and 3 for ReadWrite.
WITH dba AS (
  SELECT r.oid, rolsuper, datacl FROM pg_database JOIN pg_roles r ON r.oid = datdba WHERE datname = current_database()
), schemas AS (
  SELECT * FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname NOT IN ('information_schema', 'pgherd_migration')
), objects (kind, key, class, id, command, target, owner, acl) AS (
  SELECT 'DATABASE', 'b', NULL::regclass, NULL::oid, '', format('DATABASE %I', current_database()), oid, datacl FROM dba
  -- A major upgrade keeps the OIDs of tables and roles, but not those of schemas. Every role can read a key, so it has no name.
  UNION ALL SELECT 'SCHEMA', 'n' || left(encode(sha256(convert_to(nspname, 'UTF8')), 'hex'), 12), 'pg_namespace'::regclass, oid,
    '', format('SCHEMA %I', nspname), nspowner, nspacl
  FROM schemas
  UNION ALL SELECT kind, 'r' || c.oid, 'pg_class'::regclass, c.oid, '', format('%s %I.%I', kind, nspname, relname), relowner, relacl
  FROM pg_class c JOIN schemas s ON s.oid = relnamespace, LATERAL (SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END) k (kind)
  WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
  UNION ALL SELECT kind, 'd' || r.oid || letter, NULL, NULL, format('ALTER DEFAULT PRIVILEGES FOR ROLE %I ', rolname), kind || 'S', r.oid,
    (SELECT defaclacl FROM pg_default_acl WHERE defaclrole = r.oid AND defaclnamespace = 0 AND defaclobjtype::text = letter)
  FROM pg_roles r, (VALUES ('SCHEMA', 'n'), ('TABLE', 'r'), ('SEQUENCE', 'S')) k (kind, letter) WHERE r.oid = ANY ($2::oid[])
), privileges (kind, privilege, letter, level) AS (VALUES
  ('DATABASE', 'CONNECT', 'c', 1), ('SCHEMA', 'USAGE', 'U', 2), ('TABLE', 'SELECT', 'r', 2), ('SEQUENCE', 'SELECT', 'r', 2),
  ('TABLE', 'INSERT', 'a', 3), ('TABLE', 'UPDATE', 'w', 3), ('TABLE', 'DELETE', 'd', 3),
  ('SEQUENCE', 'USAGE', 'U', 3), ('SEQUENCE', 'UPDATE', 'w', 3)
), ordinary AS MATERIALIZED (
  SELECT r.oid FROM pg_roles r WHERE NOT :is_powerful
), rights AS (
  SELECT key || letter AS key, command, target, privilege, level, command <> '' AS is_default,
    -- A former owner's default privileges are revoked, but no longer granted.
    command = '' OR owner = dba.oid AS is_current,
    -- This is null if the role lacks the privilege.
    (SELECT bool_or(a.is_grantable) FROM aclexplode(acl) a WHERE a.grantee = me.oid AND a.grantor = owner AND a.privilege_type = privilege)
      AS is_grantable,
    CASE WHEN id IS NULL OR e.objid IS NULL AND owner IN (SELECT oid FROM ordinary) THEN true
      WHEN e.objid IS NOT NULL AND dba.rolsuper THEN level < 3
      WHEN kind = 'SCHEMA' THEN has_schema_privilege(dba.oid, id, privilege)
      WHEN kind = 'SEQUENCE' THEN has_sequence_privilege(dba.oid, id, privilege)
      ELSE has_table_privilege(dba.oid, id, privilege) END AS is_allowed
  FROM objects JOIN privileges USING (kind) JOIN pg_roles me ON me.rolname = $1 AND me.oid <> owner CROSS JOIN dba
    LEFT JOIN pg_depend e ON e.classid = class AND e.objid = id AND e.deptype = 'e'
)
