-- Finds the rows of the plans that would break a unique index, an exclusion constraint or a foreign key. It changes no table of a user,
-- so a dry run finds them too. Each table is read by its own owner, and only the values of keys pass from one owner to another.

-- The present rows that the plans remove or overwrite.
CALL pgherd_rescue.create_scratch('pg_temp.leaving', 'relation oid, place tid');
-- The values of a foreign key that are being checked, with the place of their row in its plan.
CALL pgherd_rescue.create_scratch('pg_temp.wanted', 'place tid, columns text[]');
-- The values that the plans bring into the parent table. Those of a row that has a blocker don't come.
CALL pgherd_rescue.create_scratch('pg_temp.offered', 'is_held bool, columns text[]');
-- The places of the rows that have failed a check.
CALL pgherd_rescue.create_scratch('pg_temp.failed', 'place tid');

CREATE FUNCTION pgherd_rescue.build_arrives() RETURNS text RETURN $q$pgherd_state IN ('Insert', 'Revert', 'Merge') AND pgherd_blocker IS NULL$q$;

CREATE FUNCTION pgherd_rescue.build_leaves() RETURNS text RETURN $q$pgherd_state IN ('Remove', 'Revert', 'Merge') AND pgherd_blocker IS NULL$q$;

CREATE FUNCTION pgherd_rescue.build_stays(alias text) RETURNS text
RETURN format('NOT EXISTS (SELECT FROM pg_temp.leaving WHERE (leaving.relation, leaving.place) = (%1$s.tableoid, %1$s.ctid))', alias);

-- Fills the pattern with the child's column, the parent's column, the type, the operator and the number of each pair of columns.
CREATE FUNCTION pgherd_rescue.join_pairs(link pgherd_rescue.link, pattern text, separator text DEFAULT ' AND ') RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format(pattern, child, parent, type, operator, number), separator ORDER BY number)
  FROM unnest(link."childColumns", link."parentColumns", link.types, link.operators) WITH ORDINALITY pairs (child, parent, type, operator, number)
$$;

CREATE FUNCTION pgherd_rescue.are_staged(source jsonb, names text[]) RETURNS bool
RETURN (SELECT coalesce(bool_and(pgherd_rescue.is_staged(source, name)), true) FROM unnest(names) name);

-- Gives the rows that have failed this blocker, and returns their number.
CREATE FUNCTION pgherd_rescue.hold(source jsonb, blocker text, OUT rows bigint) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format(
    'UPDATE %s SET pgherd_blocker = $1 WHERE ctid IN (SELECT failed.place FROM pg_temp.failed) AND pgherd_blocker IS NULL', pgherd_rescue.name_plan(source)
  ) USING blocker;
  GET DIAGNOSTICS rows = ROW_COUNT;
  TRUNCATE pg_temp.failed;
END $$;

CREATE FUNCTION pgherd_rescue.hold_duplicates(source jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  i record;
BEGIN
  rows := 0;
  FOR i IN
    SELECT indexrelid::regclass AS name, coalesce(pg_get_expr(indpred, indrelid), 'true') AS predicate, array_agg(number ORDER BY place) AS numbers,
      string_agg(format('%s AS part_%s', pg_get_indexdef(indexrelid, place, false), place), ', ') AS parts,
      string_agg(format('other.part_%1$s %2$s planned.part_%1$s', place, pgherd_rescue.name_operator(operator)), ' AND ') AS conflict
    FROM pgherd_rescue.exclusive_columns JOIN pg_index USING (indrelid, indexrelid)
    WHERE indrelid = target AND pgherd_rescue.are_staged(source, ARRAY(
      SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = target AND (attnum = ANY (indkey) OR attnum IN (
        SELECT refobjsubid FROM pg_depend WHERE (classid, objid, refobjid) = ('pg_class'::regclass, indexrelid, target)
      ))
    ))
    GROUP BY indexrelid, 2 ORDER BY indexrelid
  LOOP
    -- The rows were matched by the key, so it is free. That does not hold for a key WITHOUT OVERLAPS.
    CONTINUE WHEN i.numbers = (pgherd_rescue.find_key(source)).numbers AND i.conflict NOT LIKE '%&&%';
    PERFORM pgherd_rescue.run_on(target, 'pg_temp.leaving, pg_temp.failed, ' || pgherd_rescue.name_plan(source), format(
      'INSERT INTO pg_temp.failed SELECT pgherd_row
      FROM (SELECT pgherd_row, %1$s FROM (SELECT ctid AS pgherd_row %2$s FROM %3$s WHERE %4$s) typed WHERE %5$s) planned
      WHERE EXISTS (SELECT FROM (SELECT %1$s FROM ONLY %6$s present WHERE (%5$s) AND %7$s) other WHERE %8$s)',
      i.parts, pgherd_rescue.append_columns(source, ', %1$s::pgherd_rescue.raw::%2$s AS %1$s'), pgherd_rescue.name_plan(source), pgherd_rescue.build_arrives(),
      i.predicate, target, pgherd_rescue.build_stays('present'), i.conflict
    ));
    rows := rows + pgherd_rescue.hold(source, format('another row now has a value that the index %s allows only once', i.name));
  END LOOP;
END $$;

-- Fills `failed` with the rows of `stage` that meet the condition, and whose parents would be missing. A parent whose key another row
-- has taken counts as missing, because the newcomer must not inherit what referred to the old row.
CREATE PROCEDURE pgherd_rescue.find_orphans(sources jsonb, link pgherd_rescue.link, stage text, condition text) LANGUAGE plpgsql AS $$
DECLARE
  parent regclass := link.parent;
  source jsonb;
BEGIN
  TRUNCATE pg_temp.wanted, pg_temp.offered;
  FOR source IN
    SELECT s FROM jsonb_array_elements(sources) s, to_regclass(s ->> 'name') leaf WHERE parent IN (SELECT leaf UNION SELECT relid FROM pg_partition_ancestors(leaf))
  LOOP
    IF NOT pgherd_rescue.are_staged(source, link."parentColumns") THEN
      RETURN;
    END IF;
    EXECUTE format(
      $q$INSERT INTO pg_temp.offered SELECT pgherd_blocker IS NOT NULL, ARRAY[%s] FROM %s WHERE pgherd_state = 'Insert' OR %s$q$,
      array_to_string(link."parentColumns", ', '), pgherd_rescue.name_plan(source), pgherd_rescue.build_arrives()
    );
  END LOOP;
  EXECUTE format(
    'INSERT INTO pg_temp.wanted SELECT ctid, ARRAY[%1$s] FROM %2$s WHERE num_nulls(%1$s) = 0 AND %3$s', array_to_string(link."childColumns", ', '), stage, condition
  );
  ANALYZE pg_temp.wanted, pg_temp.offered;
  PERFORM pgherd_rescue.run_on(parent, 'pg_temp.leaving, pg_temp.wanted, pg_temp.offered, pg_temp.failed', format(
    'INSERT INTO pg_temp.failed SELECT wanted.place FROM pg_temp.wanted WHERE EXISTS (SELECT FROM pg_temp.offered WHERE offered.is_held AND %1$s)
    UNION ALL SELECT wanted.place FROM pg_temp.wanted
    WHERE NOT EXISTS (SELECT FROM pg_temp.offered WHERE NOT offered.is_held AND %1$s) AND NOT EXISTS (SELECT FROM %2$s parent WHERE %3$s AND %4$s)',
    pgherd_rescue.join_pairs(link, 'offered.columns[%5$s]::pgherd_rescue.raw::%3$s %4$s wanted.columns[%5$s]::pgherd_rescue.raw::%3$s'), pgherd_rescue.name_only(parent),
    pgherd_rescue.join_pairs(link, 'parent.%2$s %4$s wanted.columns[%5$s]::pgherd_rescue.raw::%3$s'), pgherd_rescue.build_stays('parent')
  ));
END $$;

-- Fills `failed` with the rows of the plan that take away a value to which a remaining row refers.
CREATE PROCEDURE pgherd_rescue.find_needed(source jsonb, link pgherd_rescue.link) LANGUAGE plpgsql AS $$
BEGIN
  TRUNCATE pg_temp.wanted;
  IF pgherd_rescue.run_on((source ->> 'name')::regclass, 'pg_temp.wanted, ' || pgherd_rescue.name_plan(source), format(
    $q$INSERT INTO pg_temp.wanted SELECT plan.ctid, ARRAY[%s] FROM %s plan JOIN ONLY %s present ON present.ctid = plan.pgherd_place
    WHERE %s AND num_nulls(%s) = 0 AND (pgherd_state = 'Remove' OR (%s) IS NOT TRUE)$q$,
    pgherd_rescue.join_pairs(link, 'pg_catalog.concat(present.%2$s)', ', '), pgherd_rescue.name_plan(source), source ->> 'name', pgherd_rescue.build_leaves(),
    pgherd_rescue.join_pairs(link, 'present.%2$s', ', '), pgherd_rescue.join_pairs(link, 'present.%2$s %4$s plan.%2$s::pgherd_rescue.raw::%3$s')
  )) = '0' THEN
    RETURN;
  END IF;
  ANALYZE pg_temp.wanted;
  PERFORM pgherd_rescue.run_on(link.child::regclass, 'pg_temp.leaving, pg_temp.wanted, pg_temp.failed', format(
    'INSERT INTO pg_temp.failed SELECT wanted.place FROM pg_temp.wanted WHERE EXISTS (SELECT FROM %s child WHERE %s AND %s)',
    pgherd_rescue.name_only(link.child::regclass), pgherd_rescue.join_pairs(link, 'wanted.columns[%5$s]::pgherd_rescue.raw::%3$s %4$s child.%1$s'), pgherd_rescue.build_stays('child')
  ));
END $$;

-- Checks all plans once, and returns the number of rows that got a blocker. Those rows can be blockers for others in the next round.
CREATE FUNCTION pgherd_rescue.find_blockers(sources jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
DECLARE
  source jsonb;
  k record;
  link pgherd_rescue.link;
  is_active bool;
BEGIN
  rows := 0;
  TRUNCATE pg_temp.leaving;
  FOR source IN SELECT jsonb_array_elements(sources) LOOP
    EXECUTE format('INSERT INTO pg_temp.leaving SELECT $1, pgherd_place FROM %s WHERE %s', pgherd_rescue.name_plan(source), pgherd_rescue.build_leaves())
    USING (source ->> 'name')::regclass;
  END LOOP;
  ANALYZE pg_temp.leaving;
  FOR source IN SELECT jsonb_array_elements(sources) LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM %s WHERE %s OR %s)', pgherd_rescue.name_plan(source), pgherd_rescue.build_arrives(), pgherd_rescue.build_leaves())
    INTO is_active;
    CONTINUE WHEN NOT is_active;
    rows := rows + pgherd_rescue.hold_duplicates(source);
    FOR k IN SELECT * FROM pgherd_rescue.find_foreign_keys(source) LOOP
      link := pgherd_rescue.describe_link(k.key);
      IF k.is_incoming AND pgherd_rescue.are_staged(source, link."parentColumns") THEN
        CALL pgherd_rescue.find_needed(source, link);
        rows := rows + pgherd_rescue.hold(source, format('a row of %s refers to it by %s', link.child, link.name));
      ELSIF NOT k.is_incoming AND pgherd_rescue.are_staged(source, link."childColumns") THEN
        CALL pgherd_rescue.find_orphans(sources, link, pgherd_rescue.name_plan(source), pgherd_rescue.build_arrives());
        rows := rows + pgherd_rescue.hold(source, format('the row of %s to which %s refers is missing', link.parent, link.name));
      END IF;
    END LOOP;
  END LOOP;
END $$;

-- Checks a `table` that is to be created again against the parents that exist. `Orphans` in rows.rs explains the answer.
CREATE FUNCTION pgherd_rescue.check_new_table(question jsonb, OUT orphans jsonb) LANGUAGE plpgsql AS $$
DECLARE
  link pgherd_rescue.link;
  stage text := pgherd_rescue.name_stage(question -> 'table');
BEGIN
  FOR link IN SELECT * FROM jsonb_populate_recordset(NULL::pgherd_rescue.link, question -> 'links') LOOP
    CONTINUE WHEN NOT pgherd_rescue.are_staged(question -> 'table', link."childColumns")
      OR NOT link."parentColumns" <@ ARRAY(SELECT quote_ident(attname) COLLATE "default" FROM pg_attribute WHERE attrelid = to_regclass(link.parent));
    -- These parents, or some of their partitions, come back in this undo too.
    CONTINUE WHEN question -> 'growing' ? link.parent;
    CALL pgherd_rescue.find_orphans(question -> 'sources', link, stage, 'true');
    SELECT jsonb_build_object('link', link.name, 'parent', link.parent, 'keys', ARRAY(
      SELECT DISTINCT format('(%s)=(%s)', array_to_string(link."parentColumns", ','), left(array_to_string(columns, ','), 60))
      FROM pg_temp.wanted WHERE place IN (TABLE pg_temp.failed) ORDER BY 1 LIMIT 3
    )) INTO orphans WHERE EXISTS (TABLE pg_temp.failed);
    EXIT WHEN FOUND;
  END LOOP;
END $$;
