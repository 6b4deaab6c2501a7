-- Says what a load of this whole database can't bring back as it is, and changes nothing. preflight.rs explains the answer.
SELECT jsonb_build_object(
  'bytes', pg_database_size(current_database()),
  'subscriptions', ARRAY(SELECT subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() ORDER BY 1),
  'unlogged', ARRAY(SELECT oid::regclass FROM pg_class WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY oid),
  'ofExtensions', ARRAY(
    SELECT c.oid::regclass FROM pg_class c JOIN pg_depend ON (classid, objid, deptype) = (c.tableoid, c.oid, 'e') JOIN pg_extension e ON e.oid = refobjid
    WHERE relkind = 'r' AND relpersistence = 'p' AND c.oid <> ALL (coalesce(extconfig, '{}')) AND pg_relation_size(c.oid) > 0 ORDER BY c.oid
  ),
  'views', ARRAY(SELECT oid::regclass FROM pg_class WHERE relkind = 'm' AND relispopulated ORDER BY oid),
  'reordered', ARRAY(
    SELECT inhrelid::regclass FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid,
      LATERAL (SELECT ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = inhrelid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)) child (columns),
      LATERAL (SELECT ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = inhparent AND attnum > 0 AND NOT attisdropped ORDER BY attnum)) parent (columns)
    WHERE relkind = 'r' AND NOT relispartition AND inhseqno = 1 AND child.columns[1 : cardinality(parent.columns)] <> parent.columns ORDER BY c.oid
  ),
  'invalidIndexes', ARRAY(SELECT c.oid::regclass FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE NOT indisvalid AND relkind = 'i' ORDER BY c.oid)
);
