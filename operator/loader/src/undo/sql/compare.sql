-- Compares the staged rows with a table of the running cluster, and makes the plan. It changes no table of a user.

CREATE FUNCTION pgherd_rescue.create_later_stage(source jsonb) RETURNS text RETURN pgherd_rescue.create_stage(pgherd_rescue.as_later(source));

CREATE FUNCTION pgherd_rescue.describe_taken() RETURNS text RETURN 'the key is now in use by another row';

-- Not every type has an equality, but every type has a text.
CREATE FUNCTION pgherd_rescue.build_differs(source jsonb) RETURNS text RETURN format(
  'ROW(%s)::text <> ROW(%s)::text', pgherd_rescue.list_columns(source, 'present.%s'), pgherd_rescue.list_columns(source, 'past.%s::pgherd_rescue.raw::%s')
);

-- Patterns for append_columns. A column is damaged if the accident has changed it, and it still has the value that it got then.
CREATE FUNCTION pgherd_rescue.pattern_of_damage() RETURNS text
RETURN 'past.%1$s IS DISTINCT FROM later.%1$s AND ROW(present.%1$s)::text = ROW(later.%1$s::pgherd_rescue.raw::%2$s)::text';

CREATE FUNCTION pgherd_rescue.pattern_of_present() RETURNS text RETURN 'CASE WHEN pg_catalog.num_nulls(present.%1$s) = 0 THEN pg_catalog.concat(present.%1$s) END';

-- The states of a row that the accident has updated, and that somebody has written since. It needs the rows from after the accident.
CREATE FUNCTION pgherd_rescue.build_states_of_used_row(source jsonb) RETURNS text RETURN format(
  $q$CASE
    WHEN (false %1$s) THEN CASE WHEN NOT %3$L::bool THEN '{Changed}' WHEN (false %2$s) THEN '{Merge, Replaced, Overwritten}' ELSE '{Merge, Replaced}' END
    WHEN (false %2$s) THEN '{Overwritten}'
    ELSE '{Settled}'
  END::text[]$q$,
  pgherd_rescue.append_columns(source, 'OR ' || pgherd_rescue.pattern_of_damage()),
  pgherd_rescue.append_columns(source,
    'OR past.%1$s IS DISTINCT FROM later.%1$s AND ROW(present.%1$s)::text NOT IN (ROW(later.%1$s::pgherd_rescue.raw::%2$s)::text, ROW(past.%1$s::pgherd_rescue.raw::%2$s)::text)'
  ),
  source ->> 'merges'
);

-- The states of a row from before the accident. It has none if nothing is wrong with it.
CREATE FUNCTION pgherd_rescue.build_states(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  is_exact bool := source ->> 'method' = 'Difference';
  is_emptied bool := source -> 'isEmptied';
  has_written bool := (source -> 'updated')::bigint + (source -> 'inserted')::bigint > 0;
  differs text := pgherd_rescue.build_differs(source);
BEGIN
  RETURN concat_ws(E'\n', 'CASE',
    format($q$WHEN %s THEN CASE WHEN present.ctid IS NULL THEN '{Insert}' WHEN %s THEN '{Taken}' END::text[]$q$, CASE
      WHEN NOT is_exact THEN (is_emptied OR NOT has_written)::text
      WHEN is_emptied THEN $q$later.pgherd_is_own IS DISTINCT FROM 't'$q$
      ELSE 'later.ctid IS NULL'
    END, differs),
    CASE WHEN is_exact THEN format(
      $q$WHEN NOT (false %s) THEN NULL WHEN later.pgherd_is_own = 'f' THEN %L$q$,
      pgherd_rescue.append_columns(source, 'OR past.%1$s IS DISTINCT FROM later.%1$s'), CASE WHEN has_written THEN '{Contested}' END
    ) END,
    -- With one copy, a row that was deleted since can't be told from one that got another key in the accident.
    format('WHEN present.ctid IS NULL THEN %L', CASE WHEN is_exact THEN '{Settled}' ELSE '{Changed}' END),
    format('WHEN NOT %s THEN NULL', differs),
    format($q$WHEN %L::bool THEN '{Contested}'$q$, source ->> 'isContested'),
    format($q$WHEN %s THEN '{Changed}'$q$, pgherd_rescue.build_differs(pgherd_rescue.select_columns(source, false))),
    format($q$WHEN %s THEN '{Revert, Replaced}'$q$, pgherd_rescue.build_is_of_accident(source)),
    'ELSE', CASE WHEN is_exact THEN pgherd_rescue.build_states_of_used_row(source) ELSE $q$'{Changed}'$q$ END, 'END'
  );
END $$;

CREATE PROCEDURE pgherd_rescue.plan_old_rows(source jsonb, scratch text) LANGUAGE sql AS $$
  SELECT pgherd_rescue.run_on((source ->> 'name')::regclass, scratch, format(
    'INSERT INTO %s SELECT pgherd_state, NULL, present.ctid %s
    FROM %s past LEFT JOIN %s later ON %s LEFT JOIN ONLY %s present ON %s, unnest(%s) pgherd_state ORDER BY past.ctid',
    pgherd_rescue.name_plan(source),
    pgherd_rescue.append_columns(source, concat(
      $q$, CASE WHEN pgherd_state NOT IN ('Merge', 'Replaced') THEN past.%1$s WHEN pgherd_state = 'Merge' AND $q$,
      pgherd_rescue.pattern_of_damage(), ' THEN past.%1$s ELSE ', pgherd_rescue.pattern_of_present(), ' END'
    )),
    pgherd_rescue.name_stage(source), pgherd_rescue.name_stage(pgherd_rescue.as_later(source)), pgherd_rescue.build_match(source, 'later', 'past'),
    source ->> 'name', pgherd_rescue.build_match(source, 'present', 'past'), pgherd_rescue.build_states(source)
  ))
$$;

-- The rows to which the accident gave keys that no row had before. One copy finds only those that nobody has changed since.
CREATE PROCEDURE pgherd_rescue.plan_added_rows(source jsonb, scratch text, is_traced bool) LANGUAGE sql AS $$
  SELECT pgherd_rescue.run_on((source ->> 'name')::regclass, scratch, format(
    $q$INSERT INTO %s SELECT CASE WHEN NOT %s THEN 'Adopted' WHEN %L::bool THEN 'Remove' ELSE 'Added' END, NULL, present.ctid %s
    FROM ONLY %s present WHERE %s AND NOT EXISTS (SELECT FROM %s past WHERE %s)$q$,
    pgherd_rescue.name_plan(source), pgherd_rescue.build_is_of_accident(source), source ->> 'merges',
    pgherd_rescue.append_columns(source, ', ' || pgherd_rescue.pattern_of_present()), source ->> 'name',
    CASE WHEN is_traced THEN format(
      $q$EXISTS (SELECT FROM %s later WHERE later.pgherd_is_own = 't' AND %s)$q$,
      pgherd_rescue.name_stage(pgherd_rescue.as_later(source)), pgherd_rescue.build_match(source, 'present', 'later')
    ) ELSE pgherd_rescue.build_is_of_accident(source) END,
    pgherd_rescue.name_stage(source), pgherd_rescue.build_match(source, 'present', 'past')
  ))
$$;

-- The staged values in columns of the type oid that no large object has now. Triggers such as lo_manage delete large objects with their rows.
CREATE FUNCTION pgherd_rescue.list_dangling_numbers(source jsonb, OUT numbers bigint[]) LANGUAGE plpgsql AS $$
DECLARE
  columns text := (
    SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    WHERE attrelid = (source ->> 'name')::regclass AND 'oid'::regtype IN (t.oid, typbasetype) AND pgherd_rescue.is_staged(source, quote_ident(attname))
  );
BEGIN
  EXECUTE format(
    $q$SELECT ARRAY(SELECT DISTINCT pgherd_number FROM %s, unnest(ARRAY[%s]::bigint[]) pgherd_number
    WHERE %L::bool AND pgherd_number > 0
      AND NOT EXISTS (SELECT FROM pg_largeobject_metadata m WHERE m.oid = pgherd_number::oid) LIMIT 10000)$q$,
    pgherd_rescue.name_stage(source), columns, columns IS NOT NULL
  ) INTO numbers;
END $$;

-- The application chooses the values of the table's key, so a new row can get the key of a deleted one. Without a key, all columns count.
CREATE FUNCTION pgherd_rescue.has_natural_key(source jsonb) RETURNS bool RETURN NOT EXISTS (
  SELECT FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) AND attgenerated = ''
  WHERE attrelid = (source ->> 'name')::regclass AND coalesce(attnum = ANY ((pgherd_rescue.find_key(source)).numbers), true)
    AND (attidentity <> '' OR pg_get_expr(adbin, adrelid) ~ '\w\((''|\))')
);

-- The merged rows that somebody has written since with just the accident's values, in all columns.
CREATE FUNCTION pgherd_rescue.count_rewritten(source jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format(
    $q$SELECT count(*) FROM %1$s WHERE pgherd_state = 'Replaced' AND pgherd_place IN (SELECT pgherd_place FROM %1$s WHERE pgherd_state = 'Merge')
      AND %2$s IN (SELECT %2$s FROM %3$s)$q$,
    pgherd_rescue.name_plan(source), pgherd_rescue.build_digest(source, '%s'), pgherd_rescue.name_stage(pgherd_rescue.as_later(source))
  ) INTO rows;
END $$;

-- Makes the plan. `TableComparison` in verdict.rs explains the answer.
CREATE FUNCTION pgherd_rescue.compare(source jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  stage text := pgherd_rescue.name_stage(source);
  later text := pgherd_rescue.name_stage(pgherd_rescue.as_later(source));
  plan text := pgherd_rescue.name_plan(source);
  scratch text := concat_ws(', ', stage, later, plan);
  has_key bool := (pgherd_rescue.find_key(source)).names IS NOT NULL;
  is_traced bool := has_key AND source ->> 'method' = 'Difference';
  is_contested bool := source -> 'isContested';
  comparison jsonb := '{}';
  may_have_new_keys bool;
BEGIN
  CALL pgherd_rescue.create_scratch(plan, 'pgherd_state text, pgherd_blocker text, pgherd_place tid' || pgherd_rescue.append_columns(source, ', %s text'));
  EXECUTE format('ANALYZE %s, %s', stage, later);
  source := pgherd_rescue.add_take_backs(source);
  IF source ->> 'method' = 'Difference' AND pgherd_rescue.is_keyless_delete(source) THEN
    CALL pgherd_rescue.forget_survivors(source);
  END IF;
  IF source -> 'others' <> 'null' THEN
    comparison := pgherd_rescue.separate(source);
    source := source || jsonb_build_object('isContested', NOT comparison ? 'isSeparated');
  END IF;
  CALL pgherd_rescue.plan_old_rows(source, scratch);
  comparison := comparison || pgherd_rescue.run_on(target, scratch, has_value => true, sql => format(
    $q$SELECT jsonb_build_object(
      'isComparable', %5$L::bool OR NOT EXISTS (SELECT FROM ONLY %3$s present WHERE NOT %6$s),
      'staged', (SELECT count(*) FROM %1$s),
      'vanished', (SELECT count(*) FROM %1$s past WHERE NOT EXISTS (SELECT FROM %2$s later WHERE %4$s)),
      'appeared', (SELECT count(*) FROM %2$s later WHERE later.pgherd_is_own = 't' AND NOT EXISTS (SELECT FROM %1$s past WHERE %4$s))
    )$q$,
    stage, later, target, pgherd_rescue.build_match(source, 'later', 'past'), has_key OR pgherd_rescue.is_keyless_delete(source),
    pgherd_rescue.build_is_of_accident(source)
  ));
  -- Without the second copy, the search for added rows reads the whole table.
  EXECUTE format($q$SELECT $1 > 0 AND ($1 > $2 OR EXISTS (SELECT FROM %s WHERE pgherd_place IS NULL))$q$, plan)
  INTO may_have_new_keys USING (source -> 'updated')::bigint, (comparison -> 'staged')::bigint;
  IF is_traced OR may_have_new_keys OR (source -> 'inserted')::bigint > 0 THEN
    CALL pgherd_rescue.plan_added_rows(source, scratch, is_traced);
  END IF;
  EXECUTE format($q$UPDATE %s SET pgherd_state = 'Insert', pgherd_blocker = $1 WHERE pgherd_state = 'Taken'$q$, plan) USING pgherd_rescue.describe_taken();
  -- If the numbers don't add up, others may have inserted the rows that look added, and the accident has only updated them.
  IF is_contested AND is_traced AND NOT (source -> 'isEmptied')::bool AND (comparison -> 'appeared')::bigint - (comparison -> 'vanished')::bigint
    > (source -> 'inserted')::bigint - (source -> 'deleted')::bigint - (source -> 'moved')::bigint
  THEN
    EXECUTE format($q$UPDATE %s SET pgherd_state = 'Contested' WHERE pgherd_state IN ('Added', 'Remove')$q$, plan);
  END IF;
  EXECUTE format('ANALYZE %s', plan);
  CALL pgherd_rescue.forget_repaired(source);
  comparison := comparison || jsonb_build_object(
    'isTraced', is_traced, 'removedEarlier', pgherd_rescue.count_removed(source), 'danglingNumbers', pgherd_rescue.list_dangling_numbers(source),
    'hasNaturalKey', pgherd_rescue.has_natural_key(source), 'rewritten', pgherd_rescue.count_rewritten(source)
  );
  EXECUTE format('TRUNCATE %s, %s; ANALYZE %s', stage, later, plan);
  RETURN comparison;
END $$;

-- Counts the rows of the plan. `Tally` in verdict.rs explains the answer.
CREATE FUNCTION pgherd_rescue.tally(source jsonb, OUT tallies jsonb) LANGUAGE plpgsql AS $$
DECLARE
  names text[] := (pgherd_rescue.find_key(source)).names;
BEGIN
  EXECUTE format(
    $q$SELECT coalesce(jsonb_agg(jsonb_build_object('state', state, 'blocker', blocker, 'isTaken', blocker IS NOT DISTINCT FROM $2, 'rows', rows, 'keys', ARRAY(
      SELECT format('(%%s)=%%s', $1, left(%2$s, 60)) FROM %1$s
      WHERE $1 IS NOT NULL AND pgherd_state = groups.state AND pgherd_blocker IS NOT DISTINCT FROM groups.blocker LIMIT 3
    )) ORDER BY state, blocker), '[]')
    FROM (SELECT pgherd_state, pgherd_blocker, count(*) FROM %1$s GROUP BY 1, 2) groups (state, blocker, rows)$q$,
    pgherd_rescue.name_plan(source), pgherd_rescue.build_key_text(source)
  ) INTO tallies USING array_to_string(names, ','), pgherd_rescue.describe_taken();
END $$;
