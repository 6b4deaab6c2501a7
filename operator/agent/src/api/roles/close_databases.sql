-- The roles of the cluster's own namespace keep their right to connect to that namespace's databases, through a group.
-- The database postgres stays open, because it belongs to nobody, and the Secret of a role without a database names it.
BEGIN;
SET LOCAL lock_timeout = '2s';
DO $$
DECLARE
  tenants oid[] := '{}';
  -- The roles of the tenant whose request this is.
  askers oid[] := '{}';
  -- The roles that have just come back to the cluster's namespace.
  returned oid[] := '{}';
  item record;
  other text;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :group_name) THEN
    CREATE ROLE :group NOLOGIN;
  END IF;

  FOR item IN
    SELECT oid, marked.*
    FROM jsonb_to_recordset(current_setting('pgherd.marked_roles')::jsonb) marked (role text, wanted text, present text[], asks bool)
    JOIN pg_roles ON rolname = marked.role
  LOOP
    FOREACH other IN ARRAY array_remove(item.present, item.wanted) LOOP
      EXECUTE format('REVOKE %I FROM %I', other, item.role);
    END LOOP;
    IF item.wanted IS NULL THEN
      returned := returned || item.oid;
      CONTINUE;
    END IF;
    IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = item.wanted) THEN
      EXECUTE format('CREATE ROLE %I NOLOGIN', item.wanted);
    END IF;
    IF item.wanted <> ALL (item.present) THEN
      EXECUTE format('GRANT %I TO %I', item.wanted, item.role);
    END IF;
    tenants := tenants || item.oid;
    askers := askers || ARRAY(SELECT item.oid WHERE item.asks);
  END LOOP;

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

  FOR item IN
    SELECT datname FROM pg_database
    WHERE datname <> 'postgres' AND datallowconn AND datconnlimit <> -2 AND datdba <> ALL (tenants)
      AND (has_database_privilege('public', oid, 'CONNECT') OR datdba = ANY (returned))
  LOOP
    EXECUTE format('REVOKE CONNECT ON DATABASE %1$I FROM PUBLIC; GRANT CONNECT ON DATABASE %1$I TO %2$I', item.datname, :group_name);
  END LOOP;

  -- A role with NOINHERIT gets nothing through the group.
  FOR item IN
    SELECT datname, rolname FROM pg_database d, pg_roles r
    WHERE rolcanlogin AND r.oid <> ALL (tenants) AND datdba <> ALL (tenants) AND datallowconn AND datconnlimit <> -2
      AND has_database_privilege(:group_name, d.oid, 'CONNECT') AND NOT has_database_privilege(r.oid, d.oid, 'CONNECT')
  LOOP
    EXECUTE format('GRANT CONNECT ON DATABASE %I TO %I', item.datname, item.rolname);
  END LOOP;

  -- A tenant's database loses all that the steps above may have given it under an earlier owner. A tenant can lock its own database's
  -- row, and that must fail only its own request.
  FOR item IN
    SELECT datname, datdba = ANY (askers) AS asks FROM pg_database
    WHERE datname <> 'postgres' AND datallowconn AND datconnlimit <> -2 AND datdba = ANY (tenants)
      AND has_database_privilege(:group_name, oid, 'CONNECT')
  LOOP
    BEGIN
      PERFORM set_config('lock_timeout', CASE WHEN item.asks THEN '2s' ELSE '20ms' END, true);
      EXECUTE format('REVOKE CONNECT ON DATABASE %I FROM PUBLIC, %s CASCADE', item.datname, (
        SELECT string_agg(quote_ident(rolname), ', ') FROM pg_roles
        WHERE rolname = :group_name OR rolcanlogin AND NOT rolinherit AND oid <> ALL (tenants)
      ));
    EXCEPTION WHEN OTHERS THEN
      IF item.asks THEN
        RAISE;
      END IF;
      RAISE WARNING 'pgherd failed to close the database %, and will try again: %', item.datname, SQLERRM;
    END;
  END LOOP;
END
$$;
COMMIT;

-- A tenant may have connected between the creation of a database and now.
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE usesysid IN (SELECT member FROM pg_auth_members WHERE starts_with(pg_get_userbyid(roleid), :prefix))
  AND NOT has_database_privilege(usesysid, datid, 'CONNECT');
