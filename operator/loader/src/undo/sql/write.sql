-- Carries out the plans, in the running cluster.

-- Keeps writers out of the table, and out of the tables with which it shares those foreign keys. Readers go on.
CREATE FUNCTION pgherd_rescue.lock(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', array_to_string(ARRAY(
    SELECT pgherd_rescue.name_only((source ->> 'name')::regclass)
    UNION SELECT pgherd_rescue.name_only(unnest(ARRAY[(key).conrelid, (key).confrelid])) FROM pgherd_rescue.find_foreign_keys(source)
  ), ', '));
END $$;

-- The session's role `replica` silences ordinary triggers and rules. This silences the others too, and wakes the triggers that check
-- deferrable unique and exclusion constraints.
CREATE FUNCTION pgherd_rescue.switch_triggers(target regclass) RETURNS pgherd_rescue.detour[] RETURN ARRAY(
  SELECT (
    format('ALTER TABLE ONLY %s %s %s %I', target, wanted, kind, name),
    format('ALTER TABLE ONLY %s ENABLE %s %s %I', target, CASE state WHEN 'A' THEN 'ALWAYS' WHEN 'R' THEN 'REPLICA' END, kind, name)
  )::pgherd_rescue.detour
  FROM (
    SELECT 'TRIGGER', tgname, tgenabled, 'DISABLE' FROM pg_trigger WHERE tgrelid = target AND tgenabled IN ('A', 'R') AND NOT tgisinternal
    UNION SELECT 'RULE', rulename, ev_enabled, 'DISABLE' FROM pg_rewrite WHERE ev_class = target AND ev_enabled IN ('A', 'R')
    UNION SELECT 'TRIGGER', tgname, tgenabled, 'ENABLE ALWAYS' FROM pg_trigger
    WHERE tgrelid = target AND tgenabled = 'O' AND tgfoid = 'unique_key_recheck'::regproc
  ) switched (kind, name, state, wanted)
);

-- The rows that the undo has written. Only their foreign keys need a check.
CALL pgherd_rescue.create_scratch('pg_temp.written', 'relation oid, place tid');
CALL pgherd_rescue.create_scratch('pg_temp.referenced', 'columns text[]');

CREATE PROCEDURE pgherd_rescue.write(source jsonb, statement text) LANGUAGE sql AS $$
  SELECT pgherd_rescue.run_on(
    (source ->> 'name')::regclass, 'pg_temp.written, ' || pgherd_rescue.name_plan(source),
    format('WITH rows AS (%s) INSERT INTO pg_temp.written TABLE rows', statement),
    detours => pgherd_rescue.switch_triggers((source ->> 'name')::regclass), formats => pgherd_rescue.list_formats()
  )
$$;

-- Removes, reverts and inserts the rows that have no blocker. The table is locked, so its rows are still at their places.
-- Returns the error if a constraint refuses a row.
CREATE FUNCTION pgherd_rescue.put_back(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  plan text := pgherd_rescue.name_plan(source);
  detail text;
BEGIN
  IF (source #> '{counts, removed}')::bigint > 0 THEN
    CALL pgherd_rescue.write(source, format(
      $q$DELETE FROM ONLY %s present USING %s past
      WHERE present.ctid = pgherd_place AND pgherd_state = 'Remove' AND pgherd_blocker IS NULL RETURNING present.tableoid, NULL::tid$q$, target, plan
    ));
  END IF;
  IF (source #> '{counts, reverted}')::bigint > 0 THEN
    CALL pgherd_rescue.write(source, format(
      $q$UPDATE ONLY %s present SET %s FROM %s past
      WHERE present.ctid = pgherd_place AND pgherd_state IN ('Revert', 'Merge') AND pgherd_blocker IS NULL RETURNING present.tableoid, present.ctid$q$,
      target, pgherd_rescue.list_columns(pgherd_rescue.select_columns(source, true), '%1$s = past.%1$s::pgherd_rescue.raw::%2$s'), plan
    ));
  END IF;
  IF (source #> '{counts, inserted}')::bigint > 0 THEN
    CALL pgherd_rescue.write(source, format(
      $q$%s WHERE pgherd_state = 'Insert' AND pgherd_blocker IS NULL RETURNING tableoid, ctid$q$, pgherd_rescue.build_insert(pgherd_rescue.as_plan(source))
    ));
  END IF;
  RETURN NULL;
EXCEPTION WHEN integrity_constraint_violation THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN concat_ws('. ', SQLERRM, nullif(detail, ''));
END $$;

-- Returns a foreign key that no longer holds, if there is one. Each of its two tables is read by its own owner. Unlike blockers.sql,
-- this also sees generated and new columns.
CREATE FUNCTION pgherd_rescue.find_broken_key(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  k record;
  sql record;
BEGIN
  FOR k IN
    SELECT (key).*, is_incoming FROM pgherd_rescue.find_foreign_keys(source)
    WHERE NOT is_incoming OR (key).convalidated AND (source #> '{counts, reverted}')::bigint + (source #> '{counts, removed}')::bigint > 0
  LOOP
    SELECT string_agg(format('pg_catalog.concat(child.%I) COLLATE "C"', child.attname), ', ' ORDER BY place) AS columns,
      string_agg(format('child.%I', child.attname), ', ') AS values, string_agg(format(
      'parent.%I %s wanted.columns[%s]::pgherd_rescue.raw::%s', parent.attname, pgherd_rescue.name_operator(operator), place, format_type(child.atttypid, child.atttypmod)
    ), ' AND ') AS condition INTO sql
    FROM unnest(k.conkey, k.confkey, k.conpfeqop) WITH ORDINALITY pairs (of_child, of_parent, operator, place)
    JOIN pg_attribute child ON (child.attrelid, child.attnum) = (k.conrelid, of_child)
    JOIN pg_attribute parent ON (parent.attrelid, parent.attnum) = (k.confrelid, of_parent);

    TRUNCATE pg_temp.referenced;
    PERFORM pgherd_rescue.run_on(k.conrelid, 'pg_temp.written, pg_temp.referenced', format(
      'INSERT INTO pg_temp.referenced SELECT DISTINCT ARRAY[%1$s] FROM %2$s child WHERE num_nulls(%4$s) = 0 %3$s',
      sql.columns, pgherd_rescue.name_only(k.conrelid),
      CASE WHEN NOT k.is_incoming THEN format('AND child.ctid IN (SELECT place FROM pg_temp.written WHERE relation = %L)', k.conrelid) END, sql.values
    ));
    IF pgherd_rescue.run_on(k.confrelid, 'pg_temp.referenced', has_value => true, sql => format(
      'SELECT to_jsonb(count(*) > 0) FROM pg_temp.referenced wanted WHERE NOT EXISTS (SELECT FROM %s parent WHERE %s)',
      pgherd_rescue.name_only(k.confrelid), sql.condition
    )) THEN
      RETURN format('%I from %s to %s', k.conname, k.conrelid::regclass, k.confrelid::regclass);
    END IF;
  END LOOP;
  RETURN NULL;
END $$;

-- Advances each sequence of the table to its value before the accident, unless it is past all rows of the plan already. None ever goes back.
CREATE FUNCTION pgherd_rescue.advance_sequences(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  s record;
  furthest numeric;
BEGIN
  FOR s IN
    SELECT sequence, filled, seqincrement AS step, sign(seqincrement::numeric) AS direction, past
    FROM pgherd_rescue.find_sequences((source ->> 'name')::regclass) JOIN pg_sequence ON seqrelid = sequence
    JOIN jsonb_array_elements(source -> 'sequences') past ON past ->> 'column' = filled AND past -> 'isCalled' = 'true'
  LOOP
    EXECUTE format($q$SELECT max($1 * %1$s::numeric) FROM %2$s WHERE %1$s ~ '^-?[0-9]+$'$q$, s.filled, pgherd_rescue.name_plan(source))
    INTO furthest USING s.direction;
    CONTINUE WHEN s.direction * pg_sequence_last_value(s.sequence) >= furthest;
    -- This locks the sequence and gives it a new file, so that a rollback also takes back the setval.
    EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', s.sequence, s.step);
    EXECUTE format('SELECT setval($1, $2) FROM %s WHERE $3 * last_value <= $3 * $2', s.sequence)
    USING s.sequence, (s.past -> 'value')::bigint, s.direction;
  END LOOP;
END $$;
