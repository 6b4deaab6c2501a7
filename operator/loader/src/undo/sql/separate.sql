-- Two copies differ by all that was written between them. These functions leave only the accident's own changes in the stages.

-- The table has no key, and the accident has only deleted rows of it. So its old rows can be inserted without matching them.
CREATE FUNCTION pgherd_rescue.is_keyless_delete(source jsonb) RETURNS bool
RETURN (pgherd_rescue.find_key(source)).names IS NULL AND source @> '{"isEmptied": false, "updated": 0, "inserted": 0}';

-- Without a key, a row has survived if the later copy has an equal one. Equal rows are counted.
CREATE PROCEDURE pgherd_rescue.forget_survivors(source jsonb) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format(
    'DELETE FROM %1$s WHERE ctid IN (
      SELECT pgherd_row
      FROM (SELECT ctid AS pgherd_row, %3$s AS pgherd_digest, row_number() OVER (PARTITION BY %3$s) AS pgherd_number FROM %1$s) past
      JOIN (SELECT %3$s AS pgherd_digest, count(*) AS pgherd_rows FROM %2$s GROUP BY 1) later USING (pgherd_digest)
      WHERE pgherd_number <= pgherd_rows
    )',
    pgherd_rescue.name_stage(source), pgherd_rescue.name_stage(pgherd_rescue.as_later(source)), pgherd_rescue.build_digest(source, '%s')
  );
END $$;

-- The rows of the stage, each with its row in the later stage, and with whether others were the first to update it.
CALL pgherd_rescue.create_scratch('pg_temp.pairs', 'past tid, later tid, is_own bool, is_shared bool, differs bool');

-- The stage lacks the rows that others have deleted. `others` has the digests of those that they have updated. If the accident's
-- updates are all found without those rows, only the others have written them. `TableComparison` in verdict.rs explains the answer.
CREATE FUNCTION pgherd_rescue.separate(source jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  stage text := pgherd_rescue.name_stage(source);
  later text := pgherd_rescue.name_stage(pgherd_rescue.as_later(source));
  counted record;
BEGIN
  TRUNCATE pg_temp.pairs;
  PERFORM pgherd_rescue.run_on((source ->> 'name')::regclass, concat_ws(', ', stage, later, 'pg_temp.pairs'), format(
    $q$INSERT INTO pg_temp.pairs SELECT past.ctid, later.ctid, later.pgherd_is_own = 't', %s, false %s FROM %s past LEFT JOIN %s later ON %s$q$,
    CASE WHEN source #> '{others, digests}' = '[]' THEN 'false' ELSE format(
      '%s IN (SELECT jsonb_array_elements_text(%L))', pgherd_rescue.build_digest(source, 'past.%s'), source #> '{others, digests}'
    ) END,
    pgherd_rescue.append_columns(source, 'OR past.%1$s IS DISTINCT FROM later.%1$s'), stage, later, pgherd_rescue.build_match(source, 'later', 'past')
  ));
  SELECT count(*) FILTER (WHERE is_own OR NOT is_own AND differs AND NOT is_shared) AS updated,
    count(*) FILTER (WHERE pairs.later IS NULL AND NOT is_shared) AS deleted, count(*) FILTER (WHERE pairs.later IS NULL AND is_shared) AS stale
  INTO counted FROM pg_temp.pairs;
  IF source #> '{others, updated}' <> '[]' AND counted.updated < (source -> 'updated')::bigint THEN
    RETURN '{}';
  END IF;
  -- If the accident's deletes are all found too, others have also deleted the rows that they had updated.
  IF counted.deleted >= (source -> 'deleted')::bigint THEN
    counted.stale := 0;
  END IF;
  EXECUTE format('DELETE FROM %s WHERE ctid IN (SELECT pairs.past FROM pg_temp.pairs WHERE is_shared AND coalesce(NOT is_own, $1))', stage)
  USING counted.stale = 0;
  -- To revert these rows would also reverse the update of the others.
  EXECUTE format($q$UPDATE %s SET pgherd_is_own = 'f' WHERE ctid IN (SELECT pairs.later FROM pg_temp.pairs WHERE is_shared AND is_own)$q$, later);
  RETURN jsonb_build_object('isSeparated', true, 'stale', counted.stale);
END $$;
