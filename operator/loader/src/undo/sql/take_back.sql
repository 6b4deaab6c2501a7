-- Plans the reverse of an undo from its journal and its saved rows. blockers.sql and write.sql then treat that plan as any other.
-- It has only the rows that are still exactly as the undo wrote them, so it reverses no later write.

-- Completes a source of the record.
CREATE FUNCTION pgherd_rescue.find_source(source jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  target regclass := (SELECT oid FROM pg_class WHERE oid = (source ->> 'presentOid')::oid);
BEGIN
  IF target IS NULL THEN
    RAISE 'the table % was dropped since the undo', source ->> 'name';
  END IF;
  RETURN source || jsonb_build_object('name', target::text, 'merges', true);
END $$;

CREATE FUNCTION pgherd_rescue.plan_take_back(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  stage text := pgherd_rescue.name_stage(source);
  plan text := pgherd_rescue.name_plan(source);
  saved regclass := pgherd_rescue.find_saved(source);
  columns text := pgherd_rescue.append_columns(source, ', %s text');
  saved_values text := pgherd_rescue.append_columns(source, ', ' || pgherd_rescue.pattern_of_present());
  undo int := source -> 'undo';
  writers bigint[];
BEGIN
  CALL pgherd_rescue.create_scratch(stage, 'pgherd_state text, pgherd_entry tid, pgherd_digest text' || columns);
  CALL pgherd_rescue.create_scratch(plan, 'pgherd_state text, pgherd_blocker text, pgherd_place tid, pgherd_entry tid' || columns);
  EXECUTE format(
    $q$INSERT INTO %s SELECT 'Remove', place, digest FROM %s WHERE undo = $1 AND action = 'inserted'$q$, stage, pgherd_rescue.build_entries(source)
  ) USING undo;
  IF saved IS NOT NULL THEN
    EXECUTE format(
      $q$INSERT INTO %s SELECT 'Revert', entry.place, entry.digest %s FROM %s JOIN %s present ON (pgherd_undo, pgherd_key) = (entry.undo, entry.key)
      WHERE entry.undo = $1 AND entry.action IN ('reverted', 'merged') AND pgherd_reason IN ('before the undo', 'before the merge')$q$,
      stage, saved_values, pgherd_rescue.build_entries(source), saved
    ) USING undo;
    EXECUTE format(
      $q$INSERT INTO %s SELECT 'Insert', NULL, NULL, present.ctid %s FROM %s present WHERE pgherd_undo = $1 AND pgherd_reason = 'removed'$q$,
      plan, saved_values, saved
    ) USING undo;
  END IF;
  EXECUTE format('ANALYZE %s', stage);
  -- The digest lacks the columns that were added since the accident, so the row's version must be that of the undo too.
  EXECUTE format($q$SELECT ARRAY(SELECT key::bigint FROM %s WHERE undo = $1 AND action = 'written')$q$, pgherd_rescue.build_entries(source))
  INTO writers USING undo;
  -- A table without a key can have equal rows, so these are numbered.
  PERFORM pgherd_rescue.run_on(target, stage || ', ' || plan, format(
    'INSERT INTO %1$s SELECT pgherd_state, NULL, pgherd_place, pgherd_entry %2$s
    FROM (SELECT *, row_number() OVER (PARTITION BY pgherd_digest) AS pgherd_number FROM %3$s) past JOIN (
      SELECT present.ctid AS pgherd_place, %4$s AS pgherd_digest, row_number() OVER (PARTITION BY %4$s) AS pgherd_number
      FROM ONLY %5$s present WHERE present.xmin::text::bigint = ANY (%6$L)
    ) unchanged USING (pgherd_digest, pgherd_number)',
    plan, pgherd_rescue.append_columns(source, ', past.%s'), stage, pgherd_rescue.build_digest(source, 'present.%s'), target, writers
  ));
  EXECUTE format('ANALYZE %s', plan);
  PERFORM pgherd_rescue.run_on(target, 'pg_temp.failed, ' || plan, format(
    $q$INSERT INTO pg_temp.failed SELECT past.ctid FROM %s past WHERE pgherd_state = 'Insert' AND EXISTS (SELECT FROM ONLY %s present WHERE %s)$q$,
    plan, target, pgherd_rescue.build_match(source, 'present', 'past')
  ));
  PERFORM pgherd_rescue.hold(source, pgherd_rescue.describe_taken());
END $$;

-- The answer is a `Counts` of verdict.rs. Its `changedSince` has all rows that stay as they are.
CREATE FUNCTION pgherd_rescue.count_take_back(source jsonb, OUT counts jsonb) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format(
    $q$SELECT jsonb_build_object(
      'inserted', count(*) FILTER (WHERE pgherd_state = 'Insert' AND pgherd_blocker IS NULL),
      'reverted', count(*) FILTER (WHERE pgherd_state = 'Revert' AND pgherd_blocker IS NULL),
      'removed', count(*) FILTER (WHERE pgherd_state = 'Remove' AND pgherd_blocker IS NULL),
      'changedSince', (SELECT count(*) FROM %s WHERE undo = $1 AND action IN ('inserted', 'reverted', 'merged'))
        + count(*) FILTER (WHERE pgherd_state = 'Insert') - count(*) FILTER (WHERE pgherd_blocker IS NULL)
    ) FROM %s$q$, pgherd_rescue.build_entries(source), pgherd_rescue.name_plan(source)
  ) INTO counts USING (source -> 'undo')::int;
END $$;

-- Takes the rows that have gone back out of the journal, so that another undo repairs them again.
CREATE FUNCTION pgherd_rescue.record_taken_rows(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  journal text := pgherd_rescue.open_journal(source);
  saved regclass := pgherd_rescue.find_saved(source);
  entries text := format('SELECT pgherd_entry FROM %s WHERE pgherd_blocker IS NULL AND pgherd_state', pgherd_rescue.name_plan(source));
  has_merged bool;
BEGIN
  IF saved IS NOT NULL THEN
    EXECUTE format($q$UPDATE %s SET pgherd_reason = 'taken back' WHERE ctid IN (%s = 'Insert')$q$, saved, entries);
  END IF;
  EXECUTE format(
    $q$WITH taken AS (DELETE FROM %s WHERE ctid IN (%s <> 'Insert') RETURNING action) SELECT bool_or(action = 'merged') FROM taken$q$, journal, entries
  ) INTO has_merged;
  -- A merged row has later writes again, which another undo must not take for the accident's.
  IF has_merged IS NOT TRUE THEN
    CALL pgherd_rescue.record_writers(source, 'taken back');
  END IF;
END $$;

CREATE FUNCTION pgherd_rescue.record_take_back(undo jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format(
    $q$UPDATE %s SET undo = undo || '{"isTakenBack": true}' WHERE number = $1$q$, pgherd_rescue.open_kept(undo #> '{sources, 0}', 'pgherd_undos', NULL)
  ) USING (undo -> 'number')::int;
END $$;
