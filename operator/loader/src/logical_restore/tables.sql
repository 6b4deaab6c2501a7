-- Describes this database and its tables, and changes nothing. tables.rs explains the answer.
SELECT jsonb_build_object(
  'public', (SELECT jsonb_build_object('oid', oid::bigint, 'owner', pg_get_userbyid(nspowner)) FROM pg_namespace WHERE nspname = 'public'),
  'defaultGrantees', ARRAY(
    SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END FROM pg_default_acl, aclexplode(defaclacl)
  ),
  'tables', ARRAY(
    SELECT jsonb_build_object(
      'oid', c.oid::bigint,
      'name', c.oid::regclass,
      'file', relfilenode::bigint,
      'bytes', coalesce(pg_total_relation_size(c.oid), 0),
      'estimate', reltuples::bigint,
      'isPartitioned', relkind = 'p',
      'isUnlogged', relpersistence = 'u',
      'isOfExtension', EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (c.tableoid, c.oid, 'e')),
      'cascadesFrom', ARRAY(
        SELECT confrelid::bigint FROM pg_constraint WHERE relpersistence = 'u' AND conrelid = c.oid AND confdeltype IN ('c', 'n', 'd')
      ),
      'isUnused', coalesce(pg_relation_size(c.oid) = 0, false),
      'hasRowSecurity', relrowsecurity,
      'ancestors', ARRAY(SELECT relid FROM pg_partition_ancestors(c.oid)),
      'inherits', ARRAY(SELECT inhparent::regclass FROM pg_inherits WHERE inhrelid = c.oid AND NOT relispartition ORDER BY inhseqno),
      'columns', ARRAY(
        SELECT jsonb_build_object(
          'number', attnum, 'name', quote_ident(attname), 'type', format_type(atttypid, atttypmod), 'isGenerated', attgenerated <> ''
        )
        FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum
      )
    )
    FROM pg_class c WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384 ORDER BY c.oid
  ),
  'otherFiles', array_remove(ARRAY(SELECT pg_relation_filenode(oid)::bigint FROM pg_class WHERE relkind IN ('t', 'm') OR relkind = 'r' AND oid < 16384), NULL)
);
