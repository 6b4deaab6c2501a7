-- What the owner of an object needs to create it, and may lack: a superuser can give any object away, and grants are loaded last.
-- Each entry has the catalog and the OID of the object, a kind that define.sql knows, and the name of what is lent. The kind SUPERUSER
-- marks a definition that has no expression, or that only a superuser can have written.
SELECT coalesce(json_agg(json_build_array(catalog::int8, oid::int8, json_build_object('kind', kind, 'name', name))), '[]')::text FROM (
  SELECT p.tableoid, p.oid, 'SUPERUSER', '' FROM pg_proc p JOIN pg_language l ON l.oid = prolang LEFT JOIN pg_aggregate ON aggfnoid = p.oid
  WHERE CASE prokind
    WHEN 'a' THEN (agginitval, aggminitval) IS NULL OR 'internal'::regtype IN (aggtranstype, aggmtranstype)
    ELSE (proargdefaults, prosqlbody) IS NULL OR NOT lanpltrusted OR proleakproof OR prosupport <> 0 END
  UNION ALL
  SELECT 'pg_class'::regclass, ftrelid, CASE WHEN has_expression AND fdwname <> 'file_fdw' THEN 'SERVER' ELSE 'SUPERUSER' END, srvname::text
  FROM pg_foreign_table JOIN pg_foreign_server s ON s.oid = ftserver JOIN pg_foreign_data_wrapper w ON w.oid = srvfdw, LATERAL (
    SELECT EXISTS (SELECT FROM pg_attrdef WHERE adrelid = ftrelid) OR EXISTS (SELECT FROM pg_constraint WHERE conrelid = ftrelid)
  ) found (has_expression)
  UNION ALL
  SELECT p.tableoid, oid, 'PARAMETER', split_part(setting, '=', 1) FROM pg_proc p, unnest(proconfig) setting
  UNION ALL
  SELECT 'pg_class'::regclass, inhrelid, 'TABLE', inhparent::regclass::text FROM pg_inherits
  UNION ALL
  SELECT tableoid, oid, 'TABLE', stxrelid::regclass::text FROM pg_statistic_ext
  UNION ALL
  SELECT tableoid, oid, 'CHILDREN', conrelid::regclass::text FROM pg_constraint WHERE conrelid <> 0
  UNION ALL
  SELECT tableoid, oid, 'REFERENCES', confrelid::regclass::text FROM pg_constraint WHERE contype = 'f'
  UNION ALL
  SELECT t.tableoid, oid, kind, name
  FROM pg_trigger t, LATERAL (VALUES ('CHILDREN', tgrelid::regclass::text), ('FUNCTION', tgfoid::regprocedure::text)) needs (kind, name)
  WHERE NOT tgisinternal
) loans (catalog, oid, kind, name)
WHERE oid >= 16384
