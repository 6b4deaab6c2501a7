-- Keeps the rows that a merge removes, overwrites or can't put back. Their table is in the schema `savedIn`, and only superusers can
-- read it. A column whose type is not PostgreSQL's own has text there, so that no code of a user runs.

CREATE FUNCTION pgherd_rescue.name_saved(source jsonb) RETURNS text RETURN (
  -- The OID keeps tables of different schemas apart. The name must fit into 63 bytes, whatever its letters are.
  SELECT format('%I.%I', source ->> 'savedIn', concat(left(regexp_replace(source ->> 'origin', '^.*\.|[^A-Za-z0-9_]', '', 'g'), 50), '_', source ->> 'oid'))
);

-- The table that an earlier undo has saved rows in, if there is one. Anybody else's could run that user's code as the superuser.
CREATE FUNCTION pgherd_rescue.find_saved(source jsonb) RETURNS regclass LANGUAGE plpgsql AS $$
BEGIN
  IF EXISTS (SELECT FROM pg_namespace JOIN pg_roles r ON r.oid = nspowner WHERE nspname = source ->> 'savedIn' AND NOT rolsuper) THEN
    RAISE 'the schema % belongs to a role that is no superuser. Rename it', source ->> 'savedIn';
  END IF;
  RETURN (SELECT c.oid FROM pg_class c JOIN pg_roles r ON r.oid = relowner WHERE c.oid = to_regclass(pgherd_rescue.name_saved(source)) AND rolsuper);
END $$;

-- An earlier undo has inserted all missing rows but those that it has saved. The others were deleted or changed on purpose since.
CREATE PROCEDURE pgherd_rescue.forget_restored(source jsonb) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format($q$DELETE FROM %s plan WHERE pgherd_state = 'Insert' %s$q$, pgherd_rescue.name_plan(source), (
    SELECT format(
      $q$AND NOT EXISTS (SELECT FROM (SELECT pgherd_key FROM %s WHERE pgherd_reason = 'not restored') saved WHERE saved.pgherd_key = %s)$q$,
      saved, pgherd_rescue.build_key_text(source)
    ) FROM pgherd_rescue.find_saved(source) saved WHERE saved IS NOT NULL
  ));
END $$;

CREATE FUNCTION pgherd_rescue.count_removed(source jsonb, OUT rows bigint) LANGUAGE plpgsql AS $$
DECLARE
  saved regclass := pgherd_rescue.find_saved(source);
BEGIN
  rows := 0;
  IF saved IS NOT NULL THEN
    EXECUTE format($q$SELECT count(*) FROM %s WHERE pgherd_reason = 'removed'$q$, saved) INTO rows;
  END IF;
END $$;

CREATE PROCEDURE pgherd_rescue.create_saved(source jsonb, typed jsonb) LANGUAGE plpgsql AS $$
DECLARE
  saved text := pgherd_rescue.name_saved(source);
  schema text := quote_ident(source ->> 'savedIn');
BEGIN
  IF to_regnamespace(schema) IS NULL THEN
    EXECUTE format('CREATE SCHEMA %s', schema);
    CALL pgherd_rescue.reset_privileges('SCHEMA', schema);
  END IF;
  -- Row security without a policy also keeps out the members of pg_read_all_data.
  EXECUTE format(
    'CREATE TABLE %1$s (pgherd_reason text, pgherd_key text %2$s); ALTER TABLE %1$s ENABLE ROW LEVEL SECURITY',
    saved, pgherd_rescue.append_columns(typed, ', %s %s')
  );
  CALL pgherd_rescue.reset_privileges('TABLE', saved);
END $$;

-- Saves rows of the plan, and forgets those that an earlier undo had saved and that are back now.
CREATE FUNCTION pgherd_rescue.save(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  saved text := pgherd_rescue.name_saved(source);
  typed jsonb := jsonb_build_object('columns', ARRAY(
    SELECT CASE WHEN t.oid < 16384 AND format_type(t.oid, NULL) !~ '^reg' THEN c ELSE c || '{"type": "text"}' END
    FROM jsonb_array_elements(source -> 'columns') c JOIN pg_type t ON t.oid = (c ->> 'type')::regtype
  ));
  rows text := format($q$(SELECT CASE
      WHEN pgherd_state = 'Insert' AND pgherd_obstacle IS NOT NULL THEN 'not restored'
      WHEN pgherd_state = 'Remove' THEN CASE WHEN pgherd_obstacle IS NULL THEN 'removed' END
      WHEN pgherd_state = 'Replaced' THEN 'before the merge'
      WHEN pgherd_state IN ('Changed', 'Overwritten', 'Contested') OR pgherd_obstacle IS NOT NULL THEN 'not repaired'
    END AS pgherd_reason, %s AS pgherd_key, * FROM %s) plan WHERE plan.pgherd_reason IS NOT NULL$q$,
    pgherd_rescue.build_key_text(source), pgherd_rescue.name_plan(source)
  );
BEGIN
  IF pgherd_rescue.find_saved(source) IS NOT NULL THEN
    EXECUTE format($q$DELETE FROM %s WHERE pgherd_reason = 'not restored' OR $1 AND pgherd_reason = 'not repaired'$q$, saved) USING (source -> 'saves')::bool;
  ELSIF source -> 'saves' THEN
    CALL pgherd_rescue.create_saved(source, typed);
  END IF;
  IF source -> 'saves' THEN
    EXECUTE format('INSERT INTO %s SELECT pgherd_reason, pgherd_key %s FROM %s', saved, pgherd_rescue.append_columns(typed, ', %s::%s'), rows);
  END IF;
END $$;
