-- Keeps the rows that an undo removes, overwrites or can't put back. Their table is in the schema `savedIn`, and has the readers of
-- the original table. A column whose type is not PostgreSQL's own has text there, so that no code of a user runs.

CREATE FUNCTION pgherd_rescue.name_saved(source jsonb) RETURNS text
-- The OID keeps tables of different schemas apart. The name must fit into 63 bytes, whatever its letters are.
RETURN concat(left(regexp_replace(source ->> 'origin', '^.*\.|[^A-Za-z0-9_]', '', 'g'), 50), '_', source ->> 'oid');

-- The table with this name that an earlier undo has created, if there is one. If `share` has given it to a user, that user could have
-- added code which would run as the superuser. The lock prevents that from now on.
CREATE FUNCTION pgherd_rescue.find_kept(source jsonb, name text) RETURNS regclass LANGUAGE plpgsql AS $$
DECLARE
  kept regclass := to_regclass(format('%I.%I', source ->> 'savedIn', name));
BEGIN
  IF EXISTS (SELECT FROM pg_namespace JOIN pg_roles r ON r.oid = nspowner WHERE nspname = source ->> 'savedIn' AND NOT rolsuper) THEN
    RAISE 'the schema % belongs to a role that is no superuser. Rename it', source ->> 'savedIn';
  END IF;
  IF EXISTS (SELECT FROM pg_class c JOIN pg_roles r ON r.oid = relowner WHERE c.oid = kept AND NOT rolsuper) THEN
    EXECUTE format('LOCK %I.%I IN SHARE UPDATE EXCLUSIVE MODE', source ->> 'savedIn', name);
    IF NOT EXISTS (
      SELECT FROM pg_class WHERE oid = kept AND relkind = 'r' AND relchecks = 0 AND NOT has_schema_privilege(relowner, relnamespace, 'CREATE')
        AND NOT (relhasindex OR relhasrules OR relhastriggers OR relhassubclass OR relispartition)
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = kept AND (atthasdef OR atttypid >= 16384))
    ) THEN
      RAISE 'the table % was altered since the undo. Revert that and vacuum the table, or drop its schema', kept;
    END IF;
  END IF;
  RETURN kept;
END $$;

CREATE FUNCTION pgherd_rescue.find_saved(source jsonb) RETURNS regclass RETURN pgherd_rescue.find_kept(source, pgherd_rescue.name_saved(source));

-- Returns a table of the schema `savedIn`, and creates it if it is missing.
CREATE FUNCTION pgherd_rescue.open_kept(source jsonb, name text, columns text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  schema text := quote_ident(source ->> 'savedIn');
  kept text := format('%s.%I', schema, name);
BEGIN
  IF pgherd_rescue.find_kept(source, name) IS NULL THEN
    IF to_regnamespace(schema) IS NULL THEN
      EXECUTE format('CREATE SCHEMA %s', schema);
      CALL pgherd_rescue.reset_privileges('SCHEMA', schema);
    END IF;
    -- Until `share` opens it, row security without a policy also keeps out the members of pg_read_all_data.
    EXECUTE format('CREATE TABLE %1$s (%2$s); ALTER TABLE %1$s ENABLE ROW LEVEL SECURITY', kept, columns);
    CALL pgherd_rescue.reset_privileges('TABLE', kept);
  END IF;
  -- A new table in a publication would stop the subscribers, and no publication has an unlogged table.
  EXECUTE format('ALTER TABLE %s SET %s', kept, CASE WHEN pgherd_rescue.find_publication(to_jsonb(kept)) IS NULL THEN 'LOGGED' ELSE 'UNLOGGED' END);
  RETURN kept;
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

-- The rows of the plan that are saved, with their reasons and keys. A row that is overwritten also has the digest of its new values.
CREATE FUNCTION pgherd_rescue.build_rows_to_save(source jsonb) RETURNS text RETURN format(
  $q$(
    SELECT * FROM (
      SELECT CASE
        WHEN pgherd_state = 'Insert' AND pgherd_blocker IS NOT NULL THEN 'not restored'
        WHEN pgherd_state = 'Remove' THEN CASE WHEN pgherd_blocker IS NULL THEN 'removed' END
        WHEN pgherd_state = 'Replaced' THEN CASE pgherd_action WHEN 'Merge' THEN 'before the merge' WHEN 'Revert' THEN 'before the undo' END
        WHEN pgherd_state IN ('Changed', 'Overwritten', 'Contested') OR pgherd_blocker IS NOT NULL THEN 'not repaired'
      END AS pgherd_reason, %1$s AS pgherd_key, *
      FROM %2$s LEFT JOIN (
        SELECT pgherd_place, pgherd_state AS pgherd_action, %3$s AS pgherd_digest FROM %2$s
        WHERE pgherd_state IN ('Revert', 'Merge') AND pgherd_blocker IS NULL
      ) written USING (pgherd_place)
    ) plan WHERE plan.pgherd_reason IS NOT NULL
  ) saved$q$,
  pgherd_rescue.build_key_text(source), pgherd_rescue.name_plan(source), pgherd_rescue.build_digest(source, '%s')
);

-- Saves rows of the plan, and forgets those that an earlier undo had left.
CREATE FUNCTION pgherd_rescue.save(source jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  saved text;
  typed jsonb := jsonb_build_object('columns', ARRAY(
    SELECT CASE WHEN t.oid < 16384 AND format_type(t.oid, NULL) !~ '^reg' THEN c ELSE c || '{"type": "text"}' END
    FROM jsonb_array_elements(source -> 'columns') c JOIN pg_type t ON t.oid = (c ->> 'type')::regtype
  ));
BEGIN
  IF pgherd_rescue.find_saved(source) IS NULL AND NOT (source -> 'saves')::bool THEN
    RETURN;
  END IF;
  saved := pgherd_rescue.open_kept(
    source, pgherd_rescue.name_saved(source), 'pgherd_reason text, pgherd_key text' || pgherd_rescue.append_columns(typed, ', %s %s')
  );
  -- A table that exists already may lack the number of the undo.
  EXECUTE format('ALTER TABLE %s ADD COLUMN IF NOT EXISTS pgherd_undo int', saved);
  EXECUTE format($q$DELETE FROM %s WHERE pgherd_reason IN ('not restored', 'not repaired')$q$, saved);
  EXECUTE format(
    'INSERT INTO %s SELECT pgherd_reason, pgherd_key %s, $1 FROM %s',
    saved, pgherd_rescue.append_columns(typed, ', %s::pgherd_rescue.raw::%s'), pgherd_rescue.build_rows_to_save(source)
  ) USING (source -> 'undo')::int;
END $$;
