-- Since the copy's moment, the agent may have closed the database :oid to tenants. The old grants must not open :ready to them again.
-- This returns the statements that prevent that.
SELECT to_jsonb(coalesce(min(format('REVOKE CONNECT ON DATABASE %1$I FROM PUBLIC; GRANT CONNECT ON DATABASE %1$I TO %2$I', :'ready', :'group')), ''))
FROM pg_database, aclexplode(datacl)
WHERE oid = :'oid' AND grantee = to_regrole(:'group') AND privilege_type = 'CONNECT'
  AND NOT has_database_privilege('public', oid, 'CONNECT') AND has_database_privilege('public', :'ready', 'CONNECT')
