-- Gives the agent its role and its database back, and lets nobody else in.
SET synchronous_commit = local;
SET LOCAL lock_timeout = '1s';
DO $$
DECLARE
  own pg_authid;
  other text;
BEGIN
  -- The members of a demoted role would become superusers with it. So that role stays as it is, under another name.
  -- ALTER ROLE refuses to rename the session's own role.
  UPDATE pg_authid demoted SET rolname = 'postgres_' || oid, rolcanlogin = false
  WHERE rolname = 'postgres' AND NOT rolsuper
    AND EXISTS (SELECT FROM pg_auth_members JOIN pg_authid m ON m.oid = member WHERE roleid = demoted.oid AND NOT m.rolsuper);

  SELECT * INTO own FROM pg_authid WHERE rolname = 'postgres';
  IF NOT FOUND THEN
    CREATE ROLE postgres SUPERUSER LOGIN;
  ELSIF NOT own.rolcanlogin AND own.rolpassword IS NOT NULL THEN
    -- The password must stay useless. The agent's login over the socket does not expire.
    ALTER ROLE postgres SUPERUSER LOGIN VALID UNTIL 'epoch';
  ELSIF NOT (own.rolcanlogin AND own.rolsuper) THEN
    ALTER ROLE postgres SUPERUSER LOGIN;
  END IF;

  -- An interrupted DROP DATABASE leaves a database that nobody can open or alter. The agent then creates a new one.
  UPDATE pg_database SET datname = 'postgres_' || oid WHERE datname = 'postgres' AND datconnlimit = -2;

  IF EXISTS (SELECT FROM pg_database WHERE datname = 'postgres' AND NOT datallowconn) THEN
    ALTER DATABASE postgres ALLOW_CONNECTIONS true;
    REVOKE CONNECT ON DATABASE postgres FROM PUBLIC;
    FOR other IN
      SELECT DISTINCT rolname FROM pg_database, aclexplode(datacl) JOIN pg_roles r ON r.oid = grantee
      WHERE datname = 'postgres' AND NOT rolsuper AND rolname NOT IN ('pgherd_replication', 'pgherd_pooler', 'pgherd_metrics')
    LOOP
      EXECUTE format('REVOKE CONNECT ON DATABASE postgres FROM %I CASCADE', other);
    END LOOP;
  END IF;
END
$$;
