-- The functions with which restore.rs adds objects to a database that is in use. They build on those of the folder schema/.
-- A `source` is a table as tables.sql describes it.

-- A publication that would send the rows of a new table with this name.
CREATE FUNCTION pgherd_rescue.find_publication(name jsonb) RETURNS text RETURN (
  SELECT min(pubname) FROM pg_publication p WHERE puballtables OR EXISTS (
    SELECT FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid WHERE pnpubid = p.oid AND nspname = (parse_ident(name #>> '{}'))[1]
  )
);

CREATE FUNCTION pgherd_rescue.count_staged(source jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('SELECT count(*) FROM %s', pgherd_rescue.name_stage(source)) INTO rows;
END $$;

CREATE FUNCTION pgherd_rescue.fill_and_analyze(source jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
BEGIN
  rows := pgherd_rescue.fill(source);
  EXECUTE format('ANALYZE %s', source ->> 'name');
END $$;

-- Like define, but returns the error if the rows break a new constraint.
CREATE FUNCTION pgherd_rescue.define_links(definitions jsonb) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pgherd_rescue.define(definitions);
  RETURN NULL;
EXCEPTION WHEN integrity_constraint_violation THEN
  RETURN SQLERRM;
END $$;

CREATE FUNCTION pgherd_rescue.read_sequence(sequence jsonb, OUT state jsonb) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format($q$SELECT $1 || jsonb_build_object('value', last_value, 'isCalled', is_called) FROM %s$q$, sequence ->> 'name')
  INTO state USING sequence;
  -- A recovery can leave an unlogged sequence without its row. Such a sequence begins again.
  state := coalesce(state, sequence || (
    SELECT jsonb_build_object('value', seqstart, 'isCalled', false) FROM pg_sequence WHERE seqrelid = (sequence ->> 'name')::regclass
  ));
END $$;

CREATE FUNCTION pgherd_rescue.set_sequence(state jsonb) RETURNS bigint
RETURN setval((state ->> 'name')::regclass, (state -> 'value')::bigint, (state -> 'isCalled')::bool);

-- Like define, but returns why the materialized view stays empty, if it does.
CREATE FUNCTION pgherd_rescue.refresh(definitions jsonb) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pgherd_rescue.define(definitions);
  RETURN NULL;
EXCEPTION WHEN OTHERS THEN
  RETURN SQLERRM;
END $$;
