-- The functions that run in the temporary copies, and collect the rows that the accident has touched. They find a table by its OID.

CREATE FUNCTION pgherd_rescue.find_origin(source jsonb) RETURNS regclass RETURN (source ->> 'oid')::oid;

-- Returns a table with the rows that the accident has deleted, updated or locked. The copy has replayed the accident up to its commit,
-- so these rows have its transaction as their xmax. If another transaction had locked a row too, the xmax is a multixact that has both
-- as members.
CREATE FUNCTION pgherd_rescue.collect_marked(source jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  target regclass := pgherd_rescue.find_origin(source);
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

-- Two copies find their differences by exchanging a digest of each page, so that only the rows of changed pages have to travel.
CALL pgherd_rescue.create_scratch('pg_temp.own_pages', 'page bigint, digest bytea');
CALL pgherd_rescue.create_scratch('pg_temp.other_pages', 'page bigint, digest bytea');

-- Within one file, a row's place and the transaction that wrote it stand for its values.
CREATE FUNCTION pgherd_rescue.digest_pages(source jsonb) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  target regclass := pgherd_rescue.find_origin(source);
BEGIN
  TRUNCATE pg_temp.own_pages, pg_temp.other_pages;
  RETURN pgherd_rescue.run_on(target, 'pg_temp.own_pages', format(
    $q$INSERT INTO pg_temp.own_pages
    SELECT (ctid::text::point)[0], substr(sha256(convert_to(%L || string_agg(concat(ctid, xmin), '' ORDER BY ctid), 'UTF8')), 1, 16)
    FROM ONLY %s GROUP BY 1$q$, pg_relation_filenode(target), target
  ));
END $$;

CREATE FUNCTION pgherd_rescue.collect_pages(target regclass, staged jsonb, columns text, skipped jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  stage text := pgherd_rescue.name_stage(staged);
BEGIN
  CALL pgherd_rescue.create_scratch(stage, pgherd_rescue.list_columns(staged, '%s %s'));
  DELETE FROM pg_temp.own_pages own USING pg_temp.other_pages other WHERE (own.page, own.digest) = (other.page, other.digest);
  ANALYZE pg_temp.own_pages;
  PERFORM pgherd_rescue.run_on(target, 'pg_temp.own_pages, ' || stage, format(
    'INSERT INTO %s SELECT %s FROM ONLY %s present
    WHERE (present.ctid::text::point)[0]::bigint IN (SELECT own.page FROM pg_temp.own_pages own)
      AND present.ctid NOT IN (SELECT jsonb_array_elements_text(%L)::tid)',
    stage, columns, target, skipped
  ));
  RETURN stage;
END $$;

-- These two return a table with the rows of the pages that differ from those of the other copy. The first leaves out the rows that
-- others have deleted during the accident.
CREATE FUNCTION pgherd_rescue.collect_past(source jsonb) RETURNS text RETURN pgherd_rescue.collect_pages(
  pgherd_rescue.find_origin(source), source, pgherd_rescue.list_columns(source, 'present.%s'), coalesce(source #> '{others, deleted}', '[]')
);

CREATE FUNCTION pgherd_rescue.collect_later(source jsonb) RETURNS text RETURN pgherd_rescue.collect_pages(
  pgherd_rescue.find_origin(source), pgherd_rescue.as_later(source),
  concat_ws(', ', pgherd_rescue.list_columns(source, 'present.%s'), pgherd_rescue.build_is_of_accident(source)), '[]'
);

-- The digests of the rows that others have updated during the accident, as they were before it.
CREATE FUNCTION pgherd_rescue.digest_shared_rows(source jsonb) RETURNS jsonb RETURN pgherd_rescue.run_on(
  pgherd_rescue.find_origin(source), 'pg_temp.own_pages', has_value => true, sql => format(
    $q$SELECT coalesce(jsonb_agg(%s), '[]') FROM ONLY %s past WHERE past.ctid = ANY (ARRAY(SELECT jsonb_array_elements_text(%L)::tid))$q$,
    pgherd_rescue.build_digest(source, 'past.%s'), pgherd_rescue.find_origin(source), source #> '{others, updated}'
  )
);

CREATE FUNCTION pgherd_rescue.read_sequences(source jsonb) RETURNS jsonb[] RETURN ARRAY(
  SELECT pgherd_rescue.read_sequence(jsonb_build_object('name', sequence, 'column', filled))
  FROM pgherd_rescue.find_sequences(pgherd_rescue.find_origin(source))
);

CREATE FUNCTION pgherd_rescue.read_links(source jsonb) RETURNS pgherd_rescue.link[] RETURN ARRAY(
  SELECT pgherd_rescue.describe_link(key) FROM pgherd_rescue.find_foreign_keys(source) WHERE NOT is_incoming
);

-- Returns those of the numbers that belong to large objects.
CREATE FUNCTION pgherd_rescue.filter_large_objects(numbers jsonb) RETURNS bigint[]
RETURN ARRAY(SELECT oid::bigint FROM pg_largeobject_metadata WHERE oid IN (SELECT jsonb_array_elements_text(numbers)::oid) ORDER BY 1);
