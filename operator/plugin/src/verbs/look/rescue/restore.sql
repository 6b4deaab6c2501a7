-- The functions with which restore.rs creates objects and fills new tables. A `source` is a table as tables.sql describes it.

-- Runs a statement as the owner of `target`, who may also use the scratch tables for that.
CREATE FUNCTION pgherd_rescue.run_on(
  target regclass, scratch text, sql text, has_value bool DEFAULT false, detours pgherd_rescue.detour[] DEFAULT '{}'
) RETURNS jsonb LANGUAGE sql AS $$
  SELECT pgherd_rescue.run_as(owner, sql, detours || pgherd_rescue.lend_table(owner, target, '{SELECT, INSERT, UPDATE, DELETE}') || (
    format('GRANT SELECT, INSERT ON %s TO %s', scratch, owner), format('REVOKE SELECT, INSERT ON %s FROM %s', scratch, owner)
  )::pgherd_rescue.detour, has_value)
  FROM (SELECT relowner::regrole FROM pg_class WHERE oid = target) found (owner)
$$;

-- Creates a temporary table that only the superuser may use.
CREATE PROCEDURE pgherd_rescue.create_scratch(name text, columns text) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('CREATE TABLE %s (%s) ON COMMIT DROP', name, columns);
  CALL pgherd_rescue.reset_privileges('TABLE', name);
END $$;

-- Fills the pattern with the name and the type of each column that is not generated.
CREATE FUNCTION pgherd_rescue.list_columns(source jsonb, pattern text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format(pattern, c ->> 'name', c ->> 'type'), ', ' ORDER BY c -> 'number')
  FROM jsonb_array_elements(source -> 'columns') c WHERE c -> 'isGenerated' = 'false'
$$;

CREATE FUNCTION pgherd_rescue.name_stage(source jsonb) RETURNS text RETURN 'pg_temp.stage_' || (source ->> 'oid');

-- The rows arrive as text, because COPY runs as the superuser, and reading a value of a domain would run the domain's checks.
CREATE FUNCTION pgherd_rescue.create_stage(source jsonb) RETURNS text LANGUAGE sql AS $$
  CALL pgherd_rescue.create_scratch(pgherd_rescue.name_stage(source), pgherd_rescue.list_columns(source, '%s text'));
  SELECT pgherd_rescue.name_stage(source);
$$;

CREATE FUNCTION pgherd_rescue.build_insert(source jsonb) RETURNS text RETURN format(
  'INSERT INTO %s %s OVERRIDING SYSTEM VALUE SELECT %s FROM %s past', source ->> 'name',
  '(' || pgherd_rescue.list_columns(source, '%s') || ')', pgherd_rescue.list_columns(source, 'past.%s::%s'), pgherd_rescue.name_stage(source)
);

-- A publication that would send the rows of a new table with this name.
CREATE FUNCTION pgherd_rescue.find_publication(name jsonb) RETURNS text RETURN (
  SELECT min(pubname) FROM pg_publication p WHERE puballtables OR EXISTS (
    SELECT FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid WHERE pnpubid = p.oid AND nspname = (parse_ident(name #>> '{}'))[1]
  )
);

CREATE FUNCTION pgherd_rescue.count_staged(source jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('SELECT count(*) FROM %s', pgherd_rescue.name_stage(source)) INTO rows;
END $$;

-- Copies the staged rows into a table that this transaction has created, and returns their number.
CREATE FUNCTION pgherd_rescue.fill(source jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  -- The function of a check may call another one without its schema. The sandbox resets the setting, and a superuser does not get it.
  path text := (
    SELECT format('SET search_path = pg_catalog, %s, public, pg_temp;', relnamespace::regnamespace)
    FROM pg_class c JOIN pg_roles r ON r.oid = relowner WHERE c.oid = target AND NOT rolsuper
  );
BEGIN
  rows := pgherd_rescue.run_on(target, pgherd_rescue.name_stage(source), concat(path, pgherd_rescue.build_insert(source)));
  EXECUTE format('ANALYZE %s', target);
END $$;

-- The objects of an extension can't have their privileges reset, because its script sets some. So these must not get any by default.
CREATE FUNCTION pgherd_rescue.suspend_default_privileges() RETURNS pgherd_rescue.detour[] RETURN ARRAY(
  SELECT (
    format('%s REVOKE %s ON %s FROM %s', command, privilege_type, kind, role),
    format('%s GRANT %s ON %s TO %s %s', command, privilege_type, kind, role, CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
  )::pgherd_rescue.detour
  FROM pg_default_acl
  JOIN (VALUES ('r', 'TABLES'), ('S', 'SEQUENCES'), ('f', 'FUNCTIONS'), ('T', 'TYPES'), ('n', 'SCHEMAS')) kinds (letter, kind)
    ON letter = defaclobjtype::text,
  aclexplode(nullif(defaclacl, '{}')),
  format('ALTER DEFAULT PRIVILEGES FOR ROLE %s %s', defaclrole::regrole, 'IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace) command,
  coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') role
  -- PostgreSQL's own defaults stay.
  WHERE grantee <> defaclrole AND NOT (grantee = 0 AND kind IN ('FUNCTIONS', 'TYPES'))
);

-- Runs definitions from a dump. One without a role runs as the superuser.
CREATE FUNCTION pgherd_rescue.define(definitions jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  d record;
  role regrole;
  joined regclass;
  detours pgherd_rescue.detour[];
BEGIN
  FOR d IN
    SELECT * FROM jsonb_to_recordset(definitions)
      AS (kind text, sql text, role text, schema text, tablespace text, "accessMethod" text, "joinedTables" text[], "grantKind" text, identity text)
  LOOP
    role := quote_ident(coalesce(d.role, session_user));
    detours := pgherd_rescue.lend_schema(role, to_regnamespace(quote_ident(d.schema)), '{USAGE, CREATE}');
    FOREACH joined IN ARRAY coalesce(d."joinedTables", '{}') LOOP
      detours := detours || pgherd_rescue.lend_table(role, joined, '{REFERENCES}')
        -- PostgreSQL may check the key as the owner of the other table.
        || (SELECT pgherd_rescue.lend_schema(relowner, relnamespace, '{USAGE}') FROM pg_class WHERE oid = joined);
    END LOOP;
    IF d.kind = 'EXTENSION' THEN
      detours := detours || pgherd_rescue.suspend_default_privileges();
    ELSIF d.kind = 'ACL' AND d.sql LIKE '%SET SESSION AUTHORIZATION%' AND NOT has_schema_privilege('public', d.schema, 'USAGE') THEN
      -- A grant is repeated by the role that gave it, which must be able to name the object.
      detours := detours || (
        format('GRANT USAGE ON SCHEMA %I TO PUBLIC', d.schema), format('REVOKE USAGE ON SCHEMA %I FROM PUBLIC', d.schema)
      )::pgherd_rescue.detour;
    END IF;
    PERFORM pgherd_rescue.run_as(role, format(
      E'SET default_tablespace = %L; SET default_table_access_method = %L; %s\n; SET default_table_access_method = heap',
      coalesce(d.tablespace, ''), coalesce(nullif(d."accessMethod", ''), 'heap'), d.sql
    ), detours);
    IF d."grantKind" IS NOT NULL THEN
      CALL pgherd_rescue.reset_privileges(d."grantKind", d.identity);
    END IF;
  END LOOP;
END $$;

-- Like define, but returns the error if the rows break a new constraint.
CREATE FUNCTION pgherd_rescue.define_links(definitions jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  detail text;
BEGIN
  PERFORM pgherd_rescue.define(definitions);
  RETURN NULL;
EXCEPTION WHEN integrity_constraint_violation THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN concat_ws('. ', SQLERRM, nullif(detail, ''));
END $$;

CREATE FUNCTION pgherd_rescue.read_sequence(sequence jsonb, OUT state jsonb) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format($q$SELECT $1 || jsonb_build_object('value', last_value, 'isCalled', is_called) FROM %s$q$, sequence ->> 'name')
  INTO state USING sequence;
  -- A recovery can leave an unlogged sequence without its row. Such a sequence begins again.
  state := coalesce(state, sequence || (
    SELECT jsonb_build_object('value', seqstart, 'isCalled', false) FROM pg_sequence WHERE seqrelid = (sequence ->> 'name')::regclass
  ));
END $$;

CREATE FUNCTION pgherd_rescue.set_sequence(state jsonb) RETURNS bigint
RETURN setval((state ->> 'name')::regclass, (state -> 'value')::bigint, (state -> 'isCalled')::bool);

-- Returns why the materialized view stays empty, if it does. PostgreSQL itself runs the view's query as the view's owner.
CREATE FUNCTION pgherd_rescue.refresh(view jsonb) RETURNS text LANGUAGE plpgsql SET row_security = on AS $$
BEGIN
  EXECUTE format('REFRESH MATERIALIZED VIEW %s', view ->> 'name');
  RETURN NULL;
EXCEPTION WHEN OTHERS THEN
  RETURN SQLERRM;
END $$;

CREATE FUNCTION pgherd_rescue.mark_undone(marks jsonb) RETURNS bigint
RETURN (SELECT count(pg_logical_emit_message(true, 'pgherd.undo', mark)) FROM jsonb_array_elements_text(marks) mark);
