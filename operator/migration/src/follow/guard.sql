-- Installs or renews the guard's function. Nobody carries changes of the schema over, so it refuses them. From version 17 on, event triggers
-- are off in pgherd's own sessions.
CREATE OR REPLACE FUNCTION pgherd_migration.guard() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $guard$
DECLARE
  changed text;
  state text;
  state_before text := current_setting('pgherd.migration_state', true);
  -- Applications repeat these commands at each start. They pass if the catalogs that they can write stay the same. A repeated command with
  -- IF NOT EXISTS names no object, so it passes anyway.
  kind text := CASE
    WHEN tg_tag ~ '^(CREATE|ALTER) (FUNCTION|PROCEDURE|ROUTINE)$' THEN 'routines'
    WHEN tg_tag = 'COMMENT' THEN 'comments'
    WHEN tg_tag IN ('GRANT', 'REVOKE', 'ALTER DEFAULT PRIVILEGES') THEN 'rights'
    WHEN tg_tag ~ '^(CREATE (VIEW|TRIGGER|RULE)|ALTER (TABLE|VIEW|MATERIALIZED VIEW|INDEX|SEQUENCE|POLICY|SCHEMA|EXTENSION))$' THEN 'objects' END;
BEGIN
  IF current_setting('application_name') = 'pgherd' OR current_setting('pgherd.migration_guard', true) = 'off' THEN RETURN; END IF;
  IF tg_event = 'ddl_command_start' THEN
    -- This lasts until the transaction ends, so it tells later whether the command has committed a part of its work.
    PERFORM set_config('pgherd.migration_can_refuse', 'on', true);
  ELSIF tg_event = 'sql_drop' THEN
    SELECT min(object_identity) INTO changed FROM pg_event_trigger_dropped_objects() WHERE NOT is_temporary
      AND NOT (object_type IN ('rule', 'trigger', 'policy') AND address_names[1] ~ '^pg_temp');
  ELSE
    -- A command around this one must not use its state.
    PERFORM set_config('pgherd.migration_state', '', true);
    SELECT min(coalesce(object_identity, object_type)) INTO changed FROM pg_event_trigger_ddl_commands()
    WHERE schema_name IS DISTINCT FROM 'pg_temp' AND command_tag NOT IN ('REFRESH MATERIALIZED VIEW', 'REINDEX') AND object_type <> 'large object'
      AND CASE WHEN object_type IN ('rule', 'trigger', 'policy')
        THEN (pg_identify_object_as_address(classid, objid, objsubid)).object_names[1] !~ '^pg_temp' ELSE true END;
  END IF;
  IF kind IS NOT NULL AND (tg_event = 'ddl_command_start' OR changed IS NOT NULL) THEN
    WITH schemas AS (
      SELECT * FROM pg_namespace WHERE nspname !~ '^pg_(temp|toast)'
    ), relations AS (
      SELECT * FROM pg_class WHERE relnamespace IN (SELECT oid FROM schemas) AND (oid >= 16384 OR kind = 'rights')
    ), routines AS (
      SELECT * FROM pg_proc WHERE pronamespace IN (SELECT oid FROM schemas)
    ), facts (fact) AS (
      SELECT p::text FROM routines p WHERE kind = 'routines' AND oid >= 16384
      UNION ALL SELECT d::text FROM pg_description d WHERE kind = 'comments' AND objoid >= 2200
      UNION ALL SELECT concat(oid, acl) FROM (
        SELECT oid::int8, coalesce(relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)) FROM relations
        UNION ALL SELECT attrelid::int8 * 10000 + attnum, attacl FROM pg_attribute WHERE attacl IS NOT NULL AND attrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT oid::int8, coalesce(proacl, acldefault('f', proowner)) FROM routines
        UNION ALL SELECT oid::int8, coalesce(nspacl, acldefault('n', nspowner)) FROM schemas
        UNION ALL SELECT oid::int8, typacl FROM pg_type WHERE typacl <> acldefault('T', typowner)
        UNION ALL SELECT oid::int8, defaclacl FROM pg_default_acl
        UNION ALL SELECT oid::int8, coalesce(lanacl, acldefault('l', lanowner)) FROM pg_language
        UNION ALL SELECT oid::int8, coalesce(fdwacl, acldefault('F', fdwowner)) FROM pg_foreign_data_wrapper
        UNION ALL SELECT oid::int8, coalesce(srvacl, acldefault('S', srvowner)) FROM pg_foreign_server
      ) lists (oid, list), unnest(list) acl WHERE kind = 'rights'
      UNION ALL SELECT fact FROM (
        -- A rewrite gives a table another file. The value of a sequence comes along with the move.
        SELECT ROW(oid, relname, relnamespace, reloftype, relowner, relam, CASE WHEN relkind <> 'S' THEN relfilenode END, reltablespace, relpersistence,
          relrowsecurity, relforcerowsecurity, relreplident, reloptions)::text FROM relations
        UNION ALL SELECT a::text FROM pg_attribute a WHERE attrelid IN (SELECT oid FROM relations) AND attnum > 0
        UNION ALL SELECT concat(adrelid, ' ', adnum, adbin) FROM pg_attrdef WHERE adrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT k::text FROM pg_constraint k WHERE conrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT i::text FROM pg_index i WHERE indrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT i::text FROM pg_inherits i WHERE inhrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT t::text FROM pg_trigger t WHERE tgrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT r::text FROM pg_rewrite r WHERE ev_class IN (SELECT oid FROM relations)
        UNION ALL SELECT p::text FROM pg_policy p WHERE polrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT s::text FROM pg_sequence s WHERE seqrelid IN (SELECT oid FROM relations)
        UNION ALL SELECT f::text FROM pg_foreign_table f
        UNION ALL SELECT e::text FROM pg_extension e
        UNION ALL SELECT n::text FROM schemas n
        UNION ALL SELECT d::text FROM pg_depend d WHERE deptype IN ('e', 'x') OR deptype = 'a' AND objid IN (SELECT oid FROM relations WHERE relkind = 'S')
      ) objects (fact) WHERE kind = 'objects'
    )
    -- An expression records where in the statement's text it was.
    SELECT concat(tg_tag, ' ', sum(hashtextextended(CASE WHEN strpos(fact, ':location ') = 0 AND strpos(fact, ':stmt_len ') = 0 THEN fact
      ELSE regexp_replace(fact, ':[a-z_]*(location|stmt_len) -?[0-9]+', '', 'g') END COLLATE "C", 0))) INTO state FROM facts;
  END IF;
  IF tg_event = 'ddl_command_start' THEN
    PERFORM set_config('pgherd.migration_state', coalesce(state, ''), true);
    RETURN;
  ELSIF changed IS NULL OR state = state_before THEN
    RETURN;
  ELSIF current_setting('pgherd.migration_can_refuse', true) = 'on' THEN
    RAISE EXCEPTION '% of % is refused while this database moves to another server', tg_tag, changed
      USING HINT = 'Wait until spec.migration is removed, or make the change on both servers after SET pgherd.migration_guard = off.';
  END IF;
  -- A command with CONCURRENTLY has committed already, and an error would leave an invalid index or a half detached partition.
  RAISE WARNING '% of % does not reach the server to which this database moves', tg_tag, changed
    USING HINT = 'Run it on the other server too, after SET pgherd.migration_guard = off.';
END $guard$;
