-- The roles of the cluster's own namespace keep their right to connect to that namespace's databases, through a group.
-- The database postgres stays open, because it belongs to nobody, and the Secret of a role without a database names it.
BEGIN;
SET LOCAL lock_timeout = '2s';
DO $$
DECLARE
  tenants oid[] := ARRAY(SELECT oid FROM pg_roles WHERE starts_with(shobj_description(oid, 'pg_authid'), :prefix));
  item record;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :group_name) THEN
    CREATE ROLE :group NOLOGIN;
  END IF;

  FOR item IN
    SELECT rolname, oid = ANY (tenants) AS is_tenant FROM pg_roles r
    WHERE (rolcanlogin AND NOT rolsuper AND oid <> ALL (tenants))
      <> EXISTS (SELECT FROM pg_auth_members WHERE member = r.oid AND pg_get_userbyid(roleid) = :group_name)
  LOOP
    IF item.is_tenant THEN
      EXECUTE format('REVOKE %I FROM %I', :group_name, item.rolname);
    ELSIF NOT pg_has_role(item.rolname, :group_name, 'MEMBER') THEN
      EXECUTE format('GRANT %I TO %I', :group_name, item.rolname);
    END IF;
  END LOOP;

  -- A tenant can lock its own database's row, so only its own request touches that row.
  FOR item IN
    SELECT datname, datdba = ANY (tenants) AS is_tenant FROM pg_database
    WHERE datname <> 'postgres' AND datallowconn AND datconnlimit <> -2 AND has_database_privilege('public', oid, 'CONNECT')
      AND (datdba <> ALL (tenants) OR shobj_description(datdba, 'pg_authid') = :prefix || :tenant)
  LOOP
    EXECUTE format('REVOKE CONNECT ON DATABASE %I FROM PUBLIC', item.datname);
    IF NOT item.is_tenant THEN
      EXECUTE format('GRANT CONNECT ON DATABASE %I TO %I', item.datname, :group_name);
    END IF;
  END LOOP;

  -- A role with NOINHERIT gets nothing through the group.
  FOR item IN
    SELECT datname, rolname FROM pg_database d, pg_roles r
    WHERE rolcanlogin AND r.oid <> ALL (tenants) AND datallowconn AND datconnlimit <> -2
      AND has_database_privilege(:group_name, d.oid, 'CONNECT') AND NOT has_database_privilege(r.oid, d.oid, 'CONNECT')
  LOOP
    EXECUTE format('GRANT CONNECT ON DATABASE %I TO %I', item.datname, item.rolname);
  END LOOP;
END
$$;
COMMIT;

-- A tenant may have connected between the creation of a database and now.
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE starts_with(shobj_description(usesysid, 'pg_authid'), :prefix) AND NOT has_database_privilege(usesysid, datid, 'CONNECT');
