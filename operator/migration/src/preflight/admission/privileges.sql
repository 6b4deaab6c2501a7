-- What the roles $1 may do with the tables, views and sequences of this database, however they have come by that. The answer names the roles
-- as $2 does. Relations that are alike for PostgreSQL's checks share a row, so that each check runs once for them.
WITH roles AS (
  SELECT oid, label, rolbypassrls OR rolsuper AS bypasses FROM unnest($1::text[], $2::text[]) it (name, label) JOIN pg_roles ON rolname = name
), kinds AS (
  SELECT min(c.oid) AS oid, relnamespace, relowner, relkind = 'S' AS is_sequence, relrowsecurity, relforcerowsecurity,
    array_agg(nspname || '.' || relname) AS names
  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND nspname !~ '^(pg_|pgherd_|information_schema$)' AND NOT :is_left_out nspname::text
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')
  GROUP BY relnamespace, relowner, relkind = 'S', relrowsecurity, relforcerowsecurity, relacl::text
)
SELECT names, (
  SELECT coalesce(json_object_agg(label, ARRAY(
    SELECT privilege FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE']) privilege
    WHERE CASE WHEN NOT is_sequence THEN has_table_privilege(r.oid, k.oid, privilege) END
    UNION ALL SELECT 'nextval' WHERE CASE WHEN is_sequence THEN has_sequence_privilege(r.oid, k.oid, 'USAGE, UPDATE') END
    UNION ALL SELECT 'the bypass of row security'
    WHERE NOT is_sequence AND has_table_privilege(r.oid, k.oid, 'SELECT, INSERT, UPDATE, DELETE') AND relrowsecurity
      AND (bypasses OR NOT relforcerowsecurity AND pg_has_role(r.oid, relowner, 'USAGE'))
  )), '{}')::text
  FROM roles r WHERE has_schema_privilege(r.oid, relnamespace, 'USAGE')
)
FROM kinds k
