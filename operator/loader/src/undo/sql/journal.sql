-- Records beside the saved rows what an undo has done, so that it can be repeated and taken back. `pgherd_undos` has each undo as a
-- `RecordedUndo` of record.rs. `pgherd_journal` has these actions, for the table that had the OID `relation` before the accident:
--
--   inserted, reverted, merged   The undo has written the row with this key, and its values then had this digest.
--   left                         The undo has not repaired the row with this key.
--   written                      The transaction with the number `key` has written the undo's rows.
--   taken back                   The transaction with the number `key` has given rows the accident's values again.

CREATE FUNCTION pgherd_rescue.open_journal(source jsonb) RETURNS text
RETURN pgherd_rescue.open_kept(source, 'pgherd_journal', 'undo int, relation oid, action text, key text, digest text');

-- The entries about the table, as a subquery.
CREATE FUNCTION pgherd_rescue.build_entries(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  journal regclass := pgherd_rescue.find_kept(source, 'pgherd_journal');
BEGIN
  IF journal IS NULL THEN
    RAISE 'the schema % lacks the table pgherd_journal', source ->> 'savedIn';
  END IF;
  RETURN format('(SELECT ctid AS place, * FROM %s WHERE relation = %L) entry', journal, source ->> 'oid');
END $$;

-- The plan must have been carried out.
CREATE FUNCTION pgherd_rescue.write_journal(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format(
    $q$INSERT INTO %s SELECT $1, $2, * FROM (
      SELECT 'inserted', %s, %s FROM %s WHERE pgherd_state = 'Insert' AND pgherd_blocker IS NULL
      UNION ALL SELECT CASE pgherd_reason WHEN 'before the undo' THEN 'reverted' WHEN 'before the merge' THEN 'merged' ELSE 'left' END,
        pgherd_key, pgherd_digest
      FROM %s WHERE pgherd_reason <> 'removed'
    ) entries (action, key, digest)$q$,
    pgherd_rescue.open_journal(source), pgherd_rescue.build_key_text(source), pgherd_rescue.build_digest(source, '%s'),
    pgherd_rescue.name_plan(source), pgherd_rescue.build_rows_to_save(source)
  ) USING (source -> 'undo')::int, (source ->> 'oid')::oid;
  CALL pgherd_rescue.record_writers(source, 'written');
END $$;

-- Records which transactions have just written the rows of the table. They are subtransactions, so only the rows show their numbers.
CREATE PROCEDURE pgherd_rescue.record_writers(source jsonb, action text) LANGUAGE plpgsql AS $$
DECLARE
  target regclass := source ->> 'name';
  writers jsonb := pgherd_rescue.run_on(target, 'pg_temp.written', has_value => true, sql => format(
    $q$SELECT coalesce(jsonb_agg(DISTINCT present.xmin::text), '[]') FROM ONLY %s present
    WHERE present.ctid IN (SELECT written.place FROM pg_temp.written WHERE written.relation = %L)$q$, target, target::oid
  ));
BEGIN
  EXECUTE format('INSERT INTO %s SELECT $1, $2, $3, jsonb_array_elements_text($4)', pgherd_rescue.open_journal(source))
  USING (source -> 'undo')::int, (source ->> 'oid')::oid, action, writers;
END $$;

-- What a take-back needs to know about a table. It finds the table by its present OID, because the name may change.
CREATE FUNCTION pgherd_rescue.describe_source(source jsonb) RETURNS jsonb RETURN jsonb_build_object(
  'name', source -> 'name', 'origin', source -> 'origin', 'oid', source -> 'oid', 'columns', source -> 'columns', 'savedIn', source -> 'savedIn',
  'undo', source -> 'undo', 'presentOid', (source ->> 'name')::regclass::oid::bigint
);

-- The primary key stops a second undo that has read the record at the same time.
CREATE FUNCTION pgherd_rescue.record_undo(undo jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('INSERT INTO %s VALUES ($1, $2)', pgherd_rescue.open_kept(undo #> '{sources, 0}', 'pgherd_undos', 'number int PRIMARY KEY, undo jsonb'))
  USING (undo -> 'number')::int,
    undo || jsonb_build_object('sources', ARRAY(SELECT pgherd_rescue.describe_source(jsonb_array_elements(undo -> 'sources'))));
  CALL pgherd_rescue.share_saved(undo);
END $$;

-- A row that a take-back has given the accident's values again counts as written by the accident.
CREATE FUNCTION pgherd_rescue.add_take_backs(INOUT source jsonb) LANGUAGE plpgsql AS $$
BEGIN
  IF source ->> 'history' IN ('Recorded', 'Extended') THEN
    EXECUTE format(
      $q$SELECT $1 || jsonb_build_object('transactions', ($1 -> 'transactions') || coalesce(jsonb_agg(key::bigint), '[]'))
      FROM %s WHERE action = 'taken back'$q$, pgherd_rescue.build_entries(source)
    ) INTO source USING source;
  END IF;
END $$;

-- Takes the rows out of the plan that earlier undos have dealt with. What they have now was written on purpose. `History` in record.rs
-- explains the cases. A row that is still as the accident wrote it, in the state Revert, has never been repaired.
CREATE PROCEDURE pgherd_rescue.forget_repaired(source jsonb) LANGUAGE plpgsql AS $$
DECLARE
  plan text := pgherd_rescue.name_plan(source);
  key text := pgherd_rescue.build_key_text(source);
  saved regclass := pgherd_rescue.find_saved(source);
  -- One row of the table can have several rows in the plan. Those are kept or forgotten together.
  rows text := format(
    $q$(SELECT ctid AS pgherd_row, pgherd_state, pgherd_place, %1$s AS pgherd_key, coalesce(pgherd_place, ctid) AS pgherd_group,
      pgherd_place IS NULL AS pgherd_is_missing, row_number() OVER (PARTITION BY %1$s, pgherd_state) AS pgherd_number
    FROM %2$s WHERE pgherd_state IN ('Insert', 'Merge', 'Replaced', 'Changed', 'Overwritten', 'Contested', 'Settled')
      AND NOT EXISTS (SELECT FROM %2$s other WHERE other.pgherd_state = 'Revert' AND other.pgherd_place = %2$s.pgherd_place))$q$, key, plan
  );
BEGIN
  CASE source ->> 'history'
  WHEN 'Fresh' THEN NULL;
  WHEN 'Recorded' THEN
    EXECUTE format(
      $q$DELETE FROM %1$s WHERE ctid IN (
        SELECT pgherd_row FROM (
          SELECT pgherd_row, pgherd_state, bool_or(is_left) OVER same AS is_left, bool_or(is_merged) OVER same AS is_merged
          FROM %2$s planned LEFT JOIN (
            SELECT key, bool_or(action = 'left' AND undo = $1) AS is_left, bool_or(action = 'merged') AS is_merged FROM %3$s GROUP BY key
          ) earlier ON key = pgherd_key
          WINDOW same AS (PARTITION BY pgherd_is_missing, pgherd_group)
        ) judged WHERE is_left IS NOT TRUE OR is_merged AND pgherd_state IN ('Merge', 'Replaced', 'Changed')
      )$q$, plan, rows, pgherd_rescue.build_entries(source)
    ) USING (source -> 'undo')::int - 1;
  WHEN 'Extended' THEN
    -- A row is not done if it got other values than the old ones of this undo, because an added transaction has changed it too.
    EXECUTE format(
      $q$DELETE FROM %1$s WHERE ctid IN (
        SELECT pgherd_row FROM %2$s planned JOIN (
          SELECT key, count(*) AS rows, bool_or(old.digest IS NOT NULL) AS is_done
          FROM %3$s LEFT JOIN (SELECT DISTINCT %4$s AS digest FROM %5$s) old ON old.digest = entry.digest
          WHERE action IN ('inserted', 'reverted', 'merged') GROUP BY key
        ) earlier ON key = pgherd_key WHERE pgherd_number <= rows AND (is_done OR pgherd_is_missing)
      )$q$, plan, rows, pgherd_rescue.build_entries(source), pgherd_rescue.build_digest(source, '%s'), pgherd_rescue.name_stage(source)
    );
  WHEN 'Unrecorded' THEN
    -- A merge without a record has saved the rows that it could not insert.
    EXECUTE format(
      $q$UPDATE %s SET pgherd_state = 'Skipped', pgherd_blocker = NULL WHERE ctid IN (
        SELECT pgherd_row FROM %s planned WHERE pgherd_state = 'Insert' %s
      )$q$, plan, rows, CASE WHEN saved IS NOT NULL THEN format(
        $q$AND NOT EXISTS (SELECT FROM %s saved WHERE saved.pgherd_reason = 'not restored' AND saved.pgherd_key = planned.pgherd_key)$q$, saved
      ) END
    );
  END CASE;
END $$;
