-- Opens the saved rows to the roles that can read their original tables. pg_dump fails on any table that its role can't read.

-- Whether the role may select all columns of all these tables. Nobody may if one of them was dropped, because its readers are unknown.
CREATE FUNCTION pgherd_rescue.may_read(role name, originals oid[]) RETURNS bool RETURN (
  SELECT count(*) = cardinality(originals) FROM pg_class
  WHERE oid = ANY (originals) AND has_schema_privilege(role, relnamespace, 'USAGE') AND has_table_privilege(role, oid, 'SELECT')
);

-- `kept` has values from the `originals`. If one of those has row security, `kept` has it too, and no policy. Only an owner can dump
-- such a table, so it goes to the owner who sees all rows of all originals.
CREATE PROCEDURE pgherd_rescue.share(kept regclass, originals oid[]) LANGUAGE plpgsql AS $$
DECLARE
  is_open bool := cardinality(originals) = (SELECT count(*) FROM pg_class WHERE oid = ANY (originals) AND NOT relrowsecurity);
  readers oid[] := ARRAY(SELECT oid FROM pg_roles WHERE NOT rolsuper AND pgherd_rescue.may_read(rolname, originals));
  owner regrole := (
    SELECT min(relowner) FROM pg_class own WHERE oid = ANY (originals) AND relrowsecurity AND relowner = ANY (readers) AND NOT EXISTS (
      SELECT FROM pg_class WHERE oid = ANY (originals) AND relrowsecurity AND (relforcerowsecurity OR NOT pg_has_role(own.relowner, relowner, 'USAGE'))
    )
  );
  -- A member of a group gets no right of its own, so that it loses the rows when it leaves that group.
  grantees text := CASE WHEN pgherd_rescue.may_read('public', originals) THEN 'PUBLIC' ELSE (
    SELECT string_agg(reader::regrole::text, ', ') FROM unnest(readers) reader
    WHERE reader <> 'pg_read_all_data'::regrole
      AND NOT EXISTS (SELECT FROM unnest(readers) other WHERE other <> reader AND pg_has_role(reader, other, 'USAGE'))
  ) END;
BEGIN
  EXECUTE format(
    'ALTER TABLE %s OWNER TO %s, %s ROW LEVEL SECURITY', kept, coalesce(owner::text, 'CURRENT_USER'), CASE WHEN is_open THEN 'DISABLE' ELSE 'ENABLE' END
  );
  CALL pgherd_rescue.reset_privileges('TABLE', kept::text);
  IF grantees IS NOT NULL THEN
    EXECUTE format('GRANT SELECT ON %s TO %s', kept, grantees);
  END IF;
END $$;

-- Shares all tables that this undo has written. The record of the undos has only names, which everybody can read in the catalog.
CREATE PROCEDURE pgherd_rescue.share_saved(undo jsonb) LANGUAGE plpgsql AS $$
DECLARE
  first jsonb := undo #> '{sources, 0}';
  undos regclass := pgherd_rescue.find_kept(first, 'pgherd_undos');
  kept regclass;
  originals oid[];
BEGIN
  EXECUTE format('GRANT USAGE ON SCHEMA %I TO PUBLIC', first ->> 'savedIn');
  CALL pgherd_rescue.share(undos, '{}');
  FOR kept, originals IN EXECUTE format(
    $q$SELECT kept, array_agg(DISTINCT (source ->> 'presentOid')::oid)
    FROM %s, jsonb_array_elements(undo -> 'sources') source,
      unnest(ARRAY[pgherd_rescue.find_saved(source), pgherd_rescue.find_kept(source, 'pgherd_journal')]) kept
    WHERE kept IS NOT NULL GROUP BY kept$q$, undos
  ) LOOP
    CALL pgherd_rescue.share(kept, originals);
  END LOOP;
END $$;
