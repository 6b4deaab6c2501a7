-- Runs a definition in the sandbox as the owner of its object, and lends that owner what loans.sql has listed.

CREATE FUNCTION pgherd_rescue.lend(role regrole, kind text, name text) RETURNS SETOF pgherd_rescue.detour LANGUAGE plpgsql AS $$
DECLARE
  privilege text;
BEGIN
  IF kind IN ('TABLE', 'CHILDREN') THEN
    RETURN QUERY WITH RECURSIVE tree (oid) AS (
      SELECT to_regclass(name)::oid UNION SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = tree.oid WHERE kind = 'CHILDREN'
    )
    SELECT format('ALTER TABLE %s OWNER TO %s', oid::regclass, role), format('ALTER TABLE %s OWNER TO %s', oid::regclass, relowner::regrole)
    FROM pg_class WHERE oid = ANY (ARRAY(TABLE tree)) AND relowner <> role AND relkind NOT IN ('i', 'I');
  ELSIF kind = 'REFERENCES' THEN
    RETURN QUERY SELECT * FROM unnest(pgherd_rescue.lend_table(role, name::regclass, '{REFERENCES}'));
  ELSIF kind = 'SERVER' THEN
    SELECT format('USAGE ON FOREIGN SERVER %I', name) INTO privilege WHERE NOT has_server_privilege(role, name, 'USAGE');
  ELSIF kind = 'FUNCTION' THEN
    SELECT format('EXECUTE ON FUNCTION %s', name) INTO privilege WHERE NOT has_function_privilege(role, name, 'EXECUTE');
  ELSIF NOT EXISTS (SELECT FROM pg_settings s WHERE s.name = lend.name AND context = 'user') THEN
    SELECT format('SET ON PARAMETER %I', name) INTO privilege WHERE NOT has_parameter_privilege(role, name, 'SET');
  END IF;
  RETURN QUERY SELECT format('GRANT %s TO %s', privilege, role), format('REVOKE %s FROM %s', privilege, role) WHERE privilege IS NOT NULL;
END $$;

-- A definition can name objects of any schema, so all schemas are open until the end.
CREATE TABLE pgherd_rescue.opened USING heap AS
  SELECT oid::regnamespace::text AS schema FROM pg_namespace WHERE nspname !~ '^pg_' AND NOT has_schema_privilege('public', oid, 'USAGE');
CALL pgherd_rescue.reset_privileges('TABLE', 'pgherd_rescue.opened');

CREATE PROCEDURE pgherd_rescue.change_opened(pattern text) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE array_to_string(ARRAY(SELECT format(pattern, schema) FROM pgherd_rescue.opened), ';');
END $$;
CALL pgherd_rescue.change_opened('GRANT USAGE ON SCHEMA %s TO PUBLIC');

CREATE PROCEDURE pgherd_rescue.define(owner text, schema text, definition text, loans bytea) LANGUAGE plpgsql AS $$
DECLARE
  role regrole := quote_ident(owner);
BEGIN
  PERFORM pgherd_rescue.run_as(role, definition, pgherd_rescue.lend_schema(role, to_regnamespace(quote_ident(schema)), '{CREATE}') || ARRAY(
    SELECT pgherd_rescue.lend(role, loan ->> 'kind', loan ->> 'name') FROM json_array_elements(convert_from(loans, 'UTF8')::json) loan
  ));
END $$;
