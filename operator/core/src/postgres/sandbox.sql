-- Defines run_as, which runs a statement with the rights of an object's owner.
--
-- The session is the superuser's, because one transaction must restore the objects of several owners. But even a SELECT on a user's
-- table can call the users' functions, and these could leave a SET ROLE again, or defer work to the commit. PostgreSQL prevents both
-- in a "security-restricted operation". SQL can't ask for one, but ANALYZE evaluates the expression of an index in one, as the table's
-- owner. So each role gets a table with one row, whose index expression executes the statement.

-- A user's schema with the same name gets another name until the sandbox is dropped.
DO $$ BEGIN
  PERFORM set_config('pgherd.renamed_schema', 'pgherd_' || replace(gen_random_uuid()::text, '-', ''), true);
  IF to_regnamespace('pgherd_rescue') IS NOT NULL THEN
    EXECUTE format('ALTER SCHEMA pgherd_rescue RENAME TO %I', current_setting('pgherd.renamed_schema'));
  END IF;
END $$;

-- No other session ever sees this schema, because it is dropped before the commit. A second rescue in this database waits here.
CREATE SCHEMA pgherd_rescue;

-- Gives a new object the privileges that it would have without ALTER DEFAULT PRIVILEGES. A dump's grants assume these.
CREATE PROCEDURE pgherd_rescue.reset_privileges(kind text, name text) LANGUAGE plpgsql AS $$
DECLARE
  privileges aclitem[];
  owner regrole;
  role text;
BEGIN
  CASE kind
    WHEN 'SCHEMA' THEN SELECT nspacl, nspowner INTO privileges, owner FROM pg_namespace WHERE oid = name::regnamespace;
    WHEN 'ROUTINE' THEN
      BEGIN
        SELECT proacl, proowner INTO privileges, owner FROM pg_proc WHERE oid = name::regprocedure;
      EXCEPTION WHEN undefined_object THEN
        -- The functions of a base type are created while that type is only a shell, which the cast refuses.
        SELECT proacl, proowner INTO privileges, owner FROM pg_proc WHERE (pg_identify_object(tableoid, oid, 0)).identity = name;
      END;
    WHEN 'TYPE' THEN SELECT typacl, typowner INTO privileges, owner FROM pg_type WHERE oid = name::regtype;
    ELSE SELECT relacl, relowner INTO privileges, owner FROM pg_class WHERE oid = name::regclass;
  END CASE;
  IF privileges IS NULL THEN
    RETURN;
  END IF;
  FOR role IN SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END FROM aclexplode(nullif(privileges, '{}')) LOOP
    EXECUTE format('REVOKE ALL ON %s %s FROM %s', kind, name, role);
  END LOOP;
  EXECUTE format('GRANT ALL ON %s %s TO %s%s', kind, name, CASE WHEN kind IN ('ROUTINE', 'TYPE') THEN 'PUBLIC, ' END, owner);
END $$;

CREATE UNLOGGED TABLE pgherd_rescue.task (statement text, is_query bool, result jsonb) USING heap;
INSERT INTO pgherd_rescue.task DEFAULT VALUES;

CREATE FUNCTION pgherd_rescue.execute_task() RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
  task pgherd_rescue.task := (SELECT t FROM pgherd_rescue.task t);
BEGIN
  IF task.is_query THEN
    EXECUTE task.statement INTO STRICT task.result;
  ELSIF task.statement IS NOT NULL THEN
    EXECUTE task.statement;
    GET DIAGNOSTICS task.result = ROW_COUNT;
  END IF;
  UPDATE pgherd_rescue.task t SET result = task.result;
  RETURN true;
END $$;

-- An index needs a function that is declared immutable.
CREATE FUNCTION pgherd_rescue.enter(bool) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN pgherd_rescue.execute_task(); END';

CALL pgherd_rescue.reset_privileges('SCHEMA', 'pgherd_rescue');
CALL pgherd_rescue.reset_privileges('TABLE', 'pgherd_rescue.task');
GRANT USAGE ON SCHEMA pgherd_rescue TO PUBLIC;
GRANT SELECT, UPDATE (result) ON pgherd_rescue.task TO PUBLIC;
GRANT EXECUTE ON FUNCTION pgherd_rescue.execute_task, pgherd_rescue.enter TO PUBLIC;

-- A statement that clears the way for another one, and the statement that reverts it afterwards.
CREATE TYPE pgherd_rescue.detour AS (before text, after text);

-- Returns the one value of a query, or else the number of rows that the statement has written.
CREATE FUNCTION pgherd_rescue.run_as(role regrole, sql text, detours pgherd_rescue.detour[], has_value bool DEFAULT false)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  sandbox text := format('pgherd_rescue.sandbox_%s', role::oid);
  is_superuser bool := (SELECT rolsuper FROM pg_roles WHERE oid = role);
  answer jsonb;
BEGIN
  -- Nothing removes the old versions of the row during the transaction, and each statement would read them all.
  IF pg_relation_size('pgherd_rescue.task') > 262144 THEN
    TRUNCATE pgherd_rescue.task;
    INSERT INTO pgherd_rescue.task DEFAULT VALUES;
  END IF;
  IF NOT is_superuser AND to_regclass(sandbox) IS NULL THEN
    UPDATE pgherd_rescue.task SET statement = NULL, is_query = false;
    EXECUTE format('CREATE UNLOGGED TABLE %1$s USING heap AS SELECT true AS one; CREATE INDEX ON %1$s (pgherd_rescue.enter(one));
      ALTER TABLE %1$s OWNER TO %2$s', sandbox, role);
    CALL pgherd_rescue.reset_privileges('TABLE', sandbox);
  END IF;
  EXECUTE array_to_string(ARRAY(SELECT DISTINCT before FROM unnest(detours)), ';');
  UPDATE pgherd_rescue.task SET statement = sql, is_query = has_value, result = NULL;
  EXECUTE CASE
    WHEN is_superuser THEN format('SET ROLE %s; SELECT pgherd_rescue.execute_task(); SET ROLE NONE', role)
    ELSE format('ANALYZE %s', sandbox)
  END;
  EXECUTE array_to_string(ARRAY(SELECT DISTINCT after FROM unnest(detours)), ';');
  SELECT result INTO answer FROM pgherd_rescue.task;
  IF answer IS NULL THEN
    RAISE 'this statement did not run as %: %', role, sql;
  END IF;
  RETURN answer;
END $$;

-- A role can own an object in a schema in which it may create nothing, because a superuser can give objects away.
CREATE FUNCTION pgherd_rescue.lend_schema(role regrole, schema regnamespace, privileges text[]) RETURNS pgherd_rescue.detour[] LANGUAGE sql AS $$
  SELECT ARRAY(
    SELECT (
      format('GRANT %s ON SCHEMA %s TO %s', privilege, schema, role), format('REVOKE %s ON SCHEMA %s FROM %s', privilege, schema, role)
    )::pgherd_rescue.detour
    FROM unnest(privileges) privilege WHERE NOT has_schema_privilege(role, schema, privilege)
  )
$$;

-- An owner may have revoked its own privileges on a table, or have forced the table's policies on itself.
CREATE FUNCTION pgherd_rescue.lend_table(role regrole, target regclass, privileges text[]) RETURNS pgherd_rescue.detour[] LANGUAGE sql AS $$
  SELECT pgherd_rescue.lend_schema(role, relnamespace, '{USAGE}') || ARRAY(
    SELECT (format('GRANT %s ON %s TO %s', privilege, target, role), format('REVOKE %s ON %s FROM %s', privilege, target, role))::pgherd_rescue.detour
    FROM unnest(privileges) privilege
    WHERE NOT CASE privilege WHEN 'DELETE' THEN has_table_privilege(role, target, privilege) ELSE has_any_column_privilege(role, target, privilege) END
    UNION ALL
    SELECT (format('ALTER TABLE %s NO FORCE ROW LEVEL SECURITY', target), format('ALTER TABLE %s FORCE ROW LEVEL SECURITY', target))::pgherd_rescue.detour
    WHERE relrowsecurity AND relforcerowsecurity AND relowner = role
  )
  FROM pg_class WHERE oid = target
$$;
