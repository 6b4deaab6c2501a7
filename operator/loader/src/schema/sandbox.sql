-- Defines run_as, which runs a statement with the rights of an object's owner.
--
-- The session is the superuser's, because one transaction must restore the objects of several owners. But even a SELECT on a user's
-- table can call the users' functions, and these could leave a SET ROLE again, or defer work to the commit. PostgreSQL prevents both
-- in a "security-restricted operation". SQL can't ask for one, but ANALYZE evaluates the predicate of an index in one, as the table's
-- owner. So each role gets a table with one row, whose index has a predicate that executes the statement.

-- A user's schema with the same name gets another name until the sandbox is dropped.
DO $$ BEGIN
  PERFORM set_config('pgherd.renamed_schema', 'pgherd_' || replace(gen_random_uuid()::text, '-', ''), true);
  IF to_regnamespace('pgherd_rescue') IS NOT NULL THEN
    EXECUTE format('ALTER SCHEMA pgherd_rescue RENAME TO %I', current_setting('pgherd.renamed_schema'));
  END IF;
END $$;

-- No other session ever sees this schema, because it is dropped before the commit. A second logical restore in this database waits here.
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

CREATE PROCEDURE pgherd_rescue.take_detours(detours pgherd_rescue.detour[], is_back bool) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE array_to_string(ARRAY(
    SELECT CASE WHEN is_back THEN after ELSE before END FROM unnest(detours) WITH ORDINALITY GROUP BY before, after
    ORDER BY CASE WHEN is_back THEN -min(ordinality) ELSE min(ordinality) END
  ), ';');
END $$;

-- Returns the one value of a query, or else the number of rows that the statement has written.
CREATE FUNCTION pgherd_rescue.run_as(role regrole, sql text, detours pgherd_rescue.detour[], has_value bool) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  sandbox text := format('pgherd_rescue.sandbox_%s', role::oid);
  answer jsonb;
BEGIN
  -- Nothing removes the old versions of the row during the transaction, and each statement would read them all.
  IF pg_relation_size('pgherd_rescue.task') > 65536 THEN
    TRUNCATE pgherd_rescue.task;
    INSERT INTO pgherd_rescue.task DEFAULT VALUES;
  END IF;
  IF to_regclass(sandbox) IS NULL THEN
    UPDATE pgherd_rescue.task SET statement = NULL, is_query = false;
    -- Without statistics, ANALYZE writes no row of a catalog.
    EXECUTE format('CREATE UNLOGGED TABLE %1$s USING heap AS SELECT true AS one; ALTER TABLE %1$s ALTER one SET STATISTICS 0;
      CREATE INDEX ON %1$s (one) WHERE pgherd_rescue.enter(one); ALTER TABLE %1$s OWNER TO %2$s', sandbox, role);
    CALL pgherd_rescue.reset_privileges('TABLE', sandbox);
  END IF;
  CALL pgherd_rescue.take_detours(detours, false);
  UPDATE pgherd_rescue.task SET statement = sql, is_query = has_value, result = NULL;
  EXECUTE format('ANALYZE %s', sandbox);
  CALL pgherd_rescue.take_detours(detours, true);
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
    WHERE NOT CASE WHEN privilege IN ('DELETE', 'TRIGGER') THEN has_table_privilege(role, target, privilege) ELSE has_any_column_privilege(role, target, privilege) END
    UNION ALL
    SELECT (format('ALTER TABLE %s NO FORCE ROW LEVEL SECURITY', target), format('ALTER TABLE %s FORCE ROW LEVEL SECURITY', target))::pgherd_rescue.detour
    WHERE relrowsecurity AND relforcerowsecurity AND relowner = role
  )
  FROM pg_class WHERE oid = target
$$;

-- pgherd's sessions override these settings. The first ones don't change how pgherd's own values and statements are read. That also holds
-- for strings, because PostgreSQL has read a whole statement before the setting takes effect.
CREATE FUNCTION pgherd_rescue.list_formats() RETURNS text[]
RETURN '{DateStyle, IntervalStyle, extra_float_digits, bytea_output, quote_all_identifiers, standard_conforming_strings}'::text[];
CREATE FUNCTION pgherd_rescue.list_other_settings() RETURNS text[] RETURN '{search_path, lc_monetary, array_nulls, xmloption}'::text[];

-- What the database's own sessions have for them.
CREATE UNLOGGED TABLE pgherd_rescue.own_settings USING heap AS
  WITH files AS MATERIALIZED (SELECT * FROM pg_file_settings WHERE error IS NULL)
  SELECT s.name, coalesce((
    SELECT option_value FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig)
    WHERE setrole = 0 AND (setdatabase = 0 OR datname = current_database()) AND option_name = s.name ORDER BY setdatabase DESC LIMIT 1
  ), (
    SELECT f.setting FROM files f WHERE lower(f.name) = lower(s.name) ORDER BY seqno DESC LIMIT 1
  ), boot_val) AS value
  FROM pg_settings s WHERE s.name = ANY (pgherd_rescue.list_formats() || pgherd_rescue.list_other_settings());

CREATE FUNCTION pgherd_rescue.build_setting(name text, value text) RETURNS text RETURN format(
  'SELECT pg_catalog.set_config(%L, %L, true);', name,
  -- No object of a user may hide a built-in one from pgherd's statements, and no temporary table of pgherd may hide a user's table.
  CASE name WHEN 'search_path' THEN concat_ws(', ', substring(lower(value), 'pg_catalog'), nullif(value, ''), 'pg_temp') ELSE value END
);

-- A function can call another one by its bare name, and can rely on what the roles that usually call it have set.
CREATE FUNCTION pgherd_rescue.list_usual_settings(role regrole, schema regnamespace) RETURNS TABLE (name text, value text) LANGUAGE sql AS $$
  WITH of_role AS (
    SELECT DISTINCT ON (1) option_name, option_value FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig)
    WHERE setrole = role AND (setdatabase = 0 OR datname = current_database()) ORDER BY 1, setdatabase DESC
  )
  SELECT 'search_path', concat_ws(', ', (SELECT nullif(option_value, '') FROM of_role WHERE option_name = 'search_path'), nullif(own.value, ''), schema, 'public')
  FROM pgherd_rescue.own_settings own WHERE own.name = 'search_path'
  UNION ALL SELECT * FROM of_role WHERE option_name LIKE '%.%' AND NOT EXISTS (SELECT FROM pg_settings s WHERE s.name = option_name)
$$;

-- From PostgreSQL 17 on, building an index and refreshing a view ignore the session's search_path, but not that of a function.
CREATE FUNCTION pgherd_rescue.lend_path(path text) RETURNS pgherd_rescue.detour[] RETURN ARRAY(
  SELECT (
    format('%s ALTER FUNCTION %s SET search_path FROM CURRENT; %s', pgherd_rescue.build_setting('search_path', path), p.oid::regprocedure,
      pgherd_rescue.build_setting('search_path', 'pg_catalog')),
    format('ALTER FUNCTION %s RESET search_path', p.oid::regprocedure)
  )::pgherd_rescue.detour
  FROM pg_proc p JOIN pg_language l ON l.oid = prolang
  WHERE current_setting('server_version_num')::int >= 170000 AND p.oid >= 16384 AND prokind = 'f' AND prosqlbody IS NULL
    AND pronamespace <> 'pgherd_rescue'::regnamespace AND prorettype NOT IN ('trigger'::regtype, 'event_trigger'::regtype)
    AND (lanispl OR lanname = 'sql') AND NOT EXISTS (SELECT FROM pg_options_to_table(proconfig) WHERE option_name = 'search_path')
);

-- Like run_as, with the database's own values for these settings. A superuser gets no search_path at first, because a function in one
-- of those schemas could take the place of a built-in one. If the statement fails in a way that a missing name or setting explains, it
-- is tried once more, as the role's own clients would run it. `schema` is that of the object.
CREATE FUNCTION pgherd_rescue.run_code(role regrole, schema regnamespace, sql text, settings text[], detours pgherd_rescue.detour[], has_value bool DEFAULT false)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  prelude text := (
    SELECT string_agg(pgherd_rescue.build_setting(name, value), '') FROM pgherd_rescue.own_settings
    WHERE name = ANY (settings) AND (name <> 'search_path' OR NOT (SELECT rolsuper FROM pg_roles WHERE oid = role))
  );
  usual record;
BEGIN
  RETURN pgherd_rescue.run_as(role, concat(prelude, sql), detours, has_value);
EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name OR plpgsql_error OR data_exception THEN
  FOR usual IN SELECT * FROM pgherd_rescue.list_usual_settings(role, schema) LOOP
    prelude := concat(prelude, pgherd_rescue.build_setting(usual.name, usual.value));
    IF usual.name = 'search_path' AND sql ~ '(CREATE (UNIQUE )?INDEX|ADD CONSTRAINT|REFRESH MATERIALIZED VIEW) ' THEN
      detours := detours || pgherd_rescue.lend_path(usual.value);
    END IF;
  END LOOP;
  RETURN pgherd_rescue.run_as(role, prelude || sql, detours || ARRAY(
    SELECT unnest(pgherd_rescue.lend_schema(role, oid, '{USAGE}')) FROM pg_namespace WHERE nspname !~ '^pg_'
  ), has_value);
END $$;
