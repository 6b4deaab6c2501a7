-- The functions with which rows.rs repairs tables that still exist. A `source` is a table as tables.sql describes it, with the
-- accident's `transactions`. In the generated statements, `past` is a staged row from the look, and `present` is a row of the table.

CREATE FUNCTION pgherd_rescue.list_transactions(source jsonb) RETURNS bigint[]
RETURN ARRAY(SELECT jsonb_array_elements_text(source -> 'transactions')::bigint);

-- Runs in the look, and returns a table with the rows that the accident has deleted, updated or locked. The look has replayed the
-- accident up to its commit, so these rows have its transaction as their xmax. If another transaction had locked a row too, the xmax
-- is a multixact that has both as members.
CREATE FUNCTION pgherd_rescue.collect_changed(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  stage text := pgherd_rescue.name_stage(source);
BEGIN
  CALL pgherd_rescue.create_scratch(stage, pgherd_rescue.list_columns(source, '%s %s'));
  PERFORM pgherd_rescue.run_on(target, stage, format(
    $q$INSERT INTO %s SELECT %s FROM ONLY %s past WHERE CASE
      WHEN past.xmax::text::bigint = ANY (%4$L) THEN true
      WHEN mxid_age(past.xmax) BETWEEN 1 AND %5$s THEN EXISTS (
        SELECT FROM pg_get_multixact_members(past.xmax) m WHERE m.xid::text::bigint = ANY (%4$L) AND m.mode IN ('upd', 'nokeyupd')
      )
    END$q$,
    stage, pgherd_rescue.list_columns(source, '%s'), target, pgherd_rescue.list_transactions(source),
    (SELECT mxid_age(relminmxid) FROM pg_class WHERE oid = target)
  ));
  RETURN stage;
END $$;

-- The sequences that fill the columns of a table, or of a partition's ancestors.
CREATE FUNCTION pgherd_rescue.find_sequences(target regclass) RETURNS TABLE (sequence regclass, filled text) LANGUAGE sql AS $$
  SELECT DISTINCT seqrelid, quote_ident(attname)
  FROM pg_attribute, LATERAL (
    SELECT objid FROM pg_depend WHERE (classid, refclassid, refobjid, refobjsubid) = ('pg_class'::regclass, 'pg_class'::regclass, attrelid, attnum)
    UNION SELECT refobjid FROM pg_attrdef a JOIN pg_depend ON (classid, objid) = (a.tableoid, a.oid) WHERE (adrelid, adnum) = (attrelid, attnum)
  ) used JOIN pg_sequence ON seqrelid = used.objid
  WHERE attrelid IN (SELECT target UNION SELECT relid FROM pg_partition_ancestors(target))
$$;

-- Runs in the look.
CREATE FUNCTION pgherd_rescue.read_sequences(source jsonb) RETURNS jsonb[] RETURN ARRAY(
  SELECT pgherd_rescue.read_sequence(jsonb_build_object('name', sequence, 'column', filled))
  FROM pgherd_rescue.find_sequences((source ->> 'name')::regclass)
);

CREATE FUNCTION pgherd_rescue.name_operator(operator oid) RETURNS text
RETURN (SELECT format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname) FROM pg_operator WHERE oid = operator);

-- The primary key, or else a unique index whose columns can't be null. The condition joins `past` and `present` by it.
CREATE FUNCTION pgherd_rescue.find_key(source jsonb, OUT columns int2[], OUT condition text) LANGUAGE sql AS $$
  SELECT array_agg(attnum),
    string_agg(format('present.%1$I %2$s past.%1$I::%3$s', attname, pgherd_rescue.name_operator(amopopr), format_type(atttypid, atttypmod)), ' AND ')
  FROM pg_index CROSS JOIN generate_series(0, indnkeyatts - 1) place
  JOIN pg_attribute ON (attrelid, attnum) = (indrelid, indkey[place]) AND attnotnull
    AND source -> 'columns' @> jsonb_build_array(jsonb_build_object('name', quote_ident(attname), 'isGenerated', false))
  JOIN pg_opclass class ON class.oid = indclass[place]
  -- Strategy 3 of a B-tree is equality.
  JOIN pg_amop ON (amopfamily, amoplefttype, amoprighttype, amopstrategy) = (opcfamily, opcintype, opcintype, 3)
  WHERE indrelid = (source ->> 'name')::regclass AND indisunique AND indisvalid AND NOT indisexclusion AND indpred IS NULL
  GROUP BY indexrelid, indisprimary, indnkeyatts HAVING count(*) = indnkeyatts
  ORDER BY indisprimary DESC, indexrelid LIMIT 1
$$;

-- Not every type has an equality, but every type has a text.
CREATE FUNCTION pgherd_rescue.build_differs(source jsonb) RETURNS text RETURN format(
  'ROW(%s)::text <> ROW(%s)::text', pgherd_rescue.list_columns(source, 'present.%s'), pgherd_rescue.list_columns(source, 'past.%s::%s')
);

-- The accident has written this version of the row, and so nobody has changed the row since.
CREATE FUNCTION pgherd_rescue.build_is_of_accident(source jsonb) RETURNS text
RETURN format('present.xmin::text::bigint = ANY (%L)', pgherd_rescue.list_transactions(source));

-- The foreign keys that a repair could break: those of the table, and those that refer to columns that an update may change.
CREATE FUNCTION pgherd_rescue.find_foreign_keys(source jsonb) RETURNS TABLE (key pg_constraint, is_incoming bool) LANGUAGE sql AS $$
  SELECT k, false FROM pg_constraint k
  WHERE contype = 'f' AND convalidated AND conrelid = (source ->> 'name')::regclass
    -- A key that refers to a partitioned table has a further row for each partition.
    AND NOT EXISTS (SELECT FROM pg_constraint whole WHERE whole.oid = k.conparentid AND whole.confrelid <> k.confrelid)
  UNION ALL (
    WITH RECURSIVE upwards AS (
      SELECT oid, conparentid FROM pg_constraint
      WHERE contype = 'f' AND convalidated AND confrelid = (source ->> 'name')::regclass
        AND NOT confkey <@ (pgherd_rescue.find_key(source)).columns
      UNION SELECT k.oid, k.conparentid FROM upwards JOIN pg_constraint k ON k.oid = upwards.conparentid
    )
    SELECT k, true FROM pg_constraint k WHERE oid IN (SELECT oid FROM upwards WHERE conparentid = 0)
  )
$$;

-- A table as a foreign key sees it: with its partitions, but without tables that inherit from it.
CREATE FUNCTION pgherd_rescue.name_only(target regclass) RETURNS text
RETURN (SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || target::text FROM pg_class WHERE oid = target);

-- Keeps writers out of the table, and out of the tables with which it shares those foreign keys. Readers go on.
CREATE FUNCTION pgherd_rescue.lock(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', array_to_string(ARRAY(
    SELECT pgherd_rescue.name_only((source ->> 'name')::regclass)
    UNION SELECT pgherd_rescue.name_only(unnest(ARRAY[(key).conrelid, (key).confrelid])) FROM pgherd_rescue.find_foreign_keys(source)
  ), ', '));
END $$;

-- Compares the staged rows with the table. `Survey` in verdict.rs explains the answer.
CREATE FUNCTION pgherd_rescue.survey(source jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  stage text := pgherd_rescue.name_stage(source);
  key text := (pgherd_rescue.find_key(source)).condition;
BEGIN
  EXECUTE format('ANALYZE %s', stage);
  RETURN pgherd_rescue.run_on(target, stage, has_value => true, sql => format(
    $q$SELECT jsonb_build_object(
      'isComparable', %6$L::bool OR NOT EXISTS (SELECT FROM ONLY %2$s),
      'staged', count(*),
      'missing', count(*) FILTER (WHERE present.ctid IS NULL),
      'overwritten', count(*) FILTER (WHERE %4$s AND %5$s),
      'changed', count(*) FILTER (WHERE NOT %4$s AND present.ctid IS NOT NULL AND %5$s),
      'hasNewKeys', CASE WHEN %7$L::bigint > 0 AND bool_or(present.ctid IS NULL) THEN
        (SELECT count(*) FROM ONLY %2$s present WHERE %4$s) > count(*) FILTER (WHERE %4$s)
      END
    ) FROM %1$s past LEFT JOIN ONLY %2$s present ON %3$s$q$,
    stage, target, coalesce(key, 'false'), pgherd_rescue.build_is_of_accident(source), pgherd_rescue.build_differs(source),
    key IS NOT NULL, source ->> 'updated'
  ));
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
    (source ->> 'name')::regclass, 'pg_temp.written, ' || pgherd_rescue.name_stage(source),
    format('WITH rows AS (%s) INSERT INTO pg_temp.written TABLE rows', statement),
    detours => pgherd_rescue.switch_triggers((source ->> 'name')::regclass)
  )
$$;

-- Reverts and inserts rows, as the verdict in `source` says. Returns the error if a constraint refuses a row.
CREATE FUNCTION pgherd_rescue.put_back(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  key text := coalesce((pgherd_rescue.find_key(source)).condition, 'false');
  updatable jsonb := jsonb_build_object('columns', ARRAY(
    SELECT c FROM jsonb_array_elements(source -> 'columns') c
    JOIN pg_attribute ON attrelid = target AND quote_ident(attname) = c ->> 'name' WHERE attidentity <> 'a'
  ));
BEGIN
  IF (source -> 'reverted')::bigint > 0 THEN
    CALL pgherd_rescue.write(source, format(
      'UPDATE ONLY %s present SET %s FROM %s past WHERE %s AND %s AND %s RETURNING present.tableoid, present.ctid',
      target, pgherd_rescue.list_columns(updatable, '%1$s = past.%1$s::%2$s'), pgherd_rescue.name_stage(source),
      key, pgherd_rescue.build_is_of_accident(source), pgherd_rescue.build_differs(source)
    ));
  END IF;
  IF (source -> 'inserted')::bigint > 0 THEN
    -- The sort keeps the rows in their order. It also ends the search for missing rows before the table begins to grow.
    CALL pgherd_rescue.write(source, format(
      '%s WHERE NOT EXISTS (SELECT FROM ONLY %s present WHERE %s) ORDER BY past.ctid RETURNING tableoid, ctid',
      pgherd_rescue.build_insert(source), target, key
    ));
  END IF;
  RETURN NULL;
EXCEPTION WHEN integrity_constraint_violation THEN
  RETURN SQLERRM;
END $$;

-- Returns a foreign key that no longer holds, if there is one. Each of its two tables is read by its own owner.
CREATE FUNCTION pgherd_rescue.find_broken_key(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  k record;
  sql record;
BEGIN
  FOR k IN
    SELECT (key).*, is_incoming FROM pgherd_rescue.find_foreign_keys(source) WHERE NOT is_incoming OR (source -> 'reverted')::bigint > 0
  LOOP
    SELECT string_agg(format('child.%I::text COLLATE "C"', child.attname), ', ' ORDER BY place) AS columns, string_agg(format(
      'parent.%I %s wanted.columns[%s]::%s', parent.attname, pgherd_rescue.name_operator(operator), place, format_type(child.atttypid, child.atttypmod)
    ), ' AND ') AS condition INTO sql
    FROM unnest(k.conkey, k.confkey, k.conpfeqop) WITH ORDINALITY pairs (of_child, of_parent, operator, place)
    JOIN pg_attribute child ON (child.attrelid, child.attnum) = (k.conrelid, of_child)
    JOIN pg_attribute parent ON (parent.attrelid, parent.attnum) = (k.confrelid, of_parent);

    TRUNCATE pg_temp.referenced;
    PERFORM pgherd_rescue.run_on(k.conrelid, 'pg_temp.written, pg_temp.referenced', format(
      'INSERT INTO pg_temp.referenced SELECT DISTINCT ARRAY[%1$s] FROM %2$s child WHERE num_nulls(%1$s) = 0 %3$s',
      sql.columns, pgherd_rescue.name_only(k.conrelid),
      CASE WHEN NOT k.is_incoming THEN format('AND child.ctid IN (SELECT place FROM pg_temp.written WHERE relation = %L)', k.conrelid) END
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

-- Advances each sequence of the table to its value in the look, unless it is past all staged rows already. None ever goes back.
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
    EXECUTE format($q$SELECT max($1 * %1$s::numeric) FROM %2$s WHERE %1$s ~ '^-?[0-9]+$'$q$, s.filled, pgherd_rescue.name_stage(source))
    INTO furthest USING s.direction;
    CONTINUE WHEN s.direction * pg_sequence_last_value(s.sequence) >= furthest;
    -- This locks the sequence and gives it a new file, so that a rollback also takes back the setval.
    EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', s.sequence, s.step);
    EXECUTE format('SELECT setval($1, $2) FROM %s WHERE $3 * last_value <= $3 * $2', s.sequence)
    USING s.sequence, (s.past -> 'value')::bigint, s.direction;
  END LOOP;
END $$;
