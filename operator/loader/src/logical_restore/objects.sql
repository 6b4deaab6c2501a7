-- Says about each object what a dump does not say, and changes nothing. The keys are the OIDs of the object's catalog and of the object.
WITH
dependencies AS (
  -- PostgreSQL records what a view reads under the view's rule.
  SELECT CASE WHEN ev_class IS NULL THEN classid ELSE 'pg_class'::regclass END AS classid, coalesce(ev_class, objid) AS objid,
    used.oid AS used_table, refobjsubid AS used_column, deptype, d.xmin, d.xmax
  FROM pg_depend d
  LEFT JOIN pg_rewrite r ON (r.tableoid, r.oid, rulename) = (classid, objid, '_RETURN')
  LEFT JOIN pg_class used ON (used.tableoid, used.oid) = (refclassid, refobjid) AND relkind IN ('r', 'p')
  WHERE objid >= 16384
  UNION ALL SELECT tableoid, oid, NULL, NULL, NULL, xmin, xmax FROM pg_namespace
  UNION ALL SELECT tableoid, oid, NULL, NULL, NULL, xmin, xmax FROM pg_default_acl
),
objects AS (
  SELECT classid::oid, objid,
    min(used_table::bigint) FILTER (WHERE deptype IN ('a', 'i')) AS own_table,
    jsonb_agg(jsonb_build_object('table', used_table::bigint, 'number', used_column)) FILTER (WHERE used_column > 0 AND used_table IS NOT NULL) AS used_columns,
    -- A copy has replayed the accident up to its commit, so the rows that it deleted still have its transaction as their xmax.
    jsonb_agg(DISTINCT xmax::text::bigint) AS dropped_by,
    array_agg(DISTINCT xmin::text::bigint) AS written_by
  FROM dependencies GROUP BY 1, 2
)
SELECT jsonb_object_agg(classid || '/' || objid, jsonb_strip_nulls(jsonb_build_object(
  'identity', named.identity,
  'schema', named.schema,
  'table', own_table,
  'usedColumns', used_columns,
  'droppedBy', dropped_by,
  'writtenBy', array_remove(written_by || c.xmin::text::bigint, NULL) || ARRAY(SELECT DISTINCT xmin::text::bigint FROM pg_attribute WHERE attrelid = c.oid),
  'isEmptyView', nullif(NOT c.relispopulated, false),
  'index', CASE WHEN contype IN ('p', 'u', 'x') THEN conindid::regclass END,
  'joinedTables', CASE WHEN contype = 'f' THEN ARRAY[conrelid, confrelid]::regclass[] END,
  'extensionOwner', pg_get_userbyid(extowner),
  'extensionSchema', (SELECT nspname FROM pg_namespace WHERE oid = extnamespace)
)))
FROM objects CROSS JOIN pg_identify_object(classid, objid, 0) named
LEFT JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid)
LEFT JOIN pg_constraint k ON (k.tableoid, k.oid) = (classid, objid)
LEFT JOIN pg_extension e ON (e.tableoid, e.oid) = (classid, objid);
