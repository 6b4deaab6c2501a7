-- The large objects with an OID above $1 and up to $2, each with the statements that give a new object the same owner, grants, comment
-- and security labels. The role $3 is called $4 in these statements. They must run in a transaction, and need no superuser.
WITH roles AS (
  SELECT oid, '"' || replace(CASE WHEN rolname::text = $3 THEN $4 ELSE rolname::text END, '"', '""') || '"' AS name FROM pg_roles
  UNION ALL SELECT 0, 'PUBLIC'
)
SELECT m.oid, concat(
    format('ALTER LARGE OBJECT %s OWNER TO %s;', m.oid, owner.name),
    (SELECT format('COMMENT ON LARGE OBJECT %s IS %L;', m.oid, description) FROM pg_description
      WHERE objoid = m.oid AND classoid = 'pg_largeobject'::regclass),
    (SELECT string_agg(format('SECURITY LABEL FOR %I ON LARGE OBJECT %s IS %L;', provider, m.oid, label), '' ORDER BY provider)
      FROM pg_seclabel WHERE objoid = m.oid AND classoid = 'pg_largeobject'::regclass),
    CASE WHEN lomacl IS NOT NULL THEN format('REVOKE ALL ON LARGE OBJECT %s FROM %s;', m.oid, owner.name) END,
    (SELECT string_agg(format(CASE grantor WHEN lomowner THEN '%s;' ELSE 'SET LOCAL ROLE %2$s; %1$s; SET LOCAL ROLE NONE;' END,
        format('GRANT %s ON LARGE OBJECT %s TO %s%s', privilege, m.oid, taker.name, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END),
        giver.name), '' ORDER BY place)
      FROM aclexplode(nullif(lomacl, '{}')) WITH ORDINALITY acl (grantor, grantee, privilege, is_grantable, place)
        JOIN roles giver ON giver.oid = grantor JOIN roles taker ON taker.oid = grantee)) AS properties
FROM pg_largeobject_metadata m JOIN roles owner ON owner.oid = lomowner WHERE m.oid > $1 AND m.oid <= $2
