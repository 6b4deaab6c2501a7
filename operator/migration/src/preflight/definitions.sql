-- One row for each object and each list of grants in the session's database, with a hash of its definition. Equal schemas give equal rows on
-- PostgreSQL 14 and later, apart from the hashes of views, for which both servers must have the same major version.
-- $1: whether expressions count too. Reading them locks each table for a moment. $2: whether the servers have the same major version.
-- $3: the name for the role postgres. $4: the roles whose grants are left out. $5 and $6: the schemas and extensions that stay behind.
WITH roles AS (
  SELECT oid, CASE rolname WHEN 'postgres' THEN $3 ELSE rolname::text END AS name FROM pg_roles UNION ALL SELECT 0, 'PUBLIC'
), members AS (
  SELECT classid, objid FROM pg_depend WHERE deptype = 'e'
), schemas AS (
  SELECT tableoid, * FROM pg_namespace n WHERE nspname !~ '^(pg_|pgherd_(migration|pooler|scripts)$|information_schema$)' AND nspname::text <> ALL ($5)
), relations AS (
  SELECT c.*, nspname || '.' || relname AS name FROM pg_class c JOIN schemas n ON n.oid = relnamespace
  WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S', 'c') AND (c.tableoid, c.oid) NOT IN (TABLE members)
    AND ('pg_type'::regclass::oid, reltype) NOT IN (TABLE members)
), routines AS (
  SELECT p.*, format('%s.%s(%s)', nspname, proname, replace(oidvectortypes(proargtypes), '"', '')) AS name
  FROM pg_proc p JOIN schemas n ON n.oid = pronamespace WHERE (p.tableoid, p.oid) NOT IN (TABLE members)
    -- PostgreSQL makes the constructors of a range itself.
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'i')
), types AS (
  SELECT t.*, nspname || '.' || typname AS name FROM pg_type t JOIN schemas n ON n.oid = typnamespace
  WHERE typtype IN ('b', 'd', 'e', 'r') AND typarray <> 0 AND (t.tableoid, t.oid) NOT IN (TABLE members)
), objects (name, owner, facts, expressions) AS (
  SELECT 'schema ' || nspname, nspowner, '', '' FROM schemas n WHERE (n.tableoid, n.oid) NOT IN (TABLE members)

  UNION ALL
  SELECT 'extension ' || extname, NULL, nspname::text, '' FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace
  WHERE extname::text <> ALL ($6) AND nspname::text <> ALL ($5)

  UNION ALL
  SELECT CASE relkind WHEN 'S' THEN 'sequence ' WHEN 'v' THEN 'view ' WHEN 'm' THEN 'materialized view ' WHEN 'c' THEN 'type ' ELSE 'table ' END || name,
    relowner,
    concat_ws(' ', relkind, relreplident, relrowsecurity, relforcerowsecurity, CASE WHEN relkind <> 'S' THEN relpersistence END,
      ARRAY(SELECT inhparent::regclass::text FROM pg_inherits WHERE inhrelid = c.oid AND NOT inhdetachpending ORDER BY inhseqno),
      (SELECT concat_ws(' ', seqtypid, seqincrement, seqmin, seqmax, seqcycle) FROM pg_sequence WHERE seqrelid = c.oid),
      ARRAY(
        SELECT concat_ws(' ', attname, format_type(atttypid, atttypmod), attidentity, attgenerated, nullif(attcollation, 0)::regcollation,
          attnotnull AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND NOT convalidated AND conkey[1] = attnum))
        FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attname)),
    CASE WHEN $1 THEN concat_ws(' ', pg_get_expr(relpartbound, c.oid), CASE relkind WHEN 'p' THEN pg_get_partkeydef(c.oid) END,
      CASE WHEN $2 AND relkind IN ('v', 'm') THEN pg_get_viewdef(c.oid) END,
      (SELECT string_agg(attname || pg_get_expr(adbin, adrelid), ' ' ORDER BY attname)
        FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum) WHERE adrelid = c.oid)) END
  FROM relations c

  -- pg_dump leaves an invalid index out.
  UNION ALL
  SELECT format('index %s on %s', i.relname, name), NULL, concat_ws(' ', indisunique, indisreplident, indnatts),
    CASE WHEN $1 THEN pg_get_indexdef(indexrelid) END
  FROM relations c JOIN pg_index ON indrelid = c.oid JOIN pg_class i ON i.oid = indexrelid WHERE indisvalid

  -- While a database follows, it lacks its checks that are not valid.
  UNION ALL
  SELECT format('constraint %s on %s', conname, coalesce(c.name, t.name)), NULL, concat_ws(' ', contype, convalidated, condeferrable),
    CASE WHEN $1 THEN pg_get_constraintdef(k.oid) END
  FROM pg_constraint k LEFT JOIN relations c ON c.oid = conrelid LEFT JOIN types t ON t.oid = contypid
  WHERE coalesce(c.name, t.name) IS NOT NULL AND conparentid = 0 AND (contype IN ('p', 'u', 'f', 'x') OR contype = 'c' AND convalidated)

  UNION ALL
  SELECT format('trigger %s on %s', tgname, name), NULL, concat_ws(' ', tgtype, tgenabled IN ('O', 'A')),
    CASE WHEN $1 THEN pg_get_triggerdef(t.oid) END
  FROM pg_trigger t JOIN relations c ON c.oid = tgrelid
  WHERE NOT tgisinternal AND tgparentid = 0 AND tgfoid IS DISTINCT FROM to_regproc('pgherd_migration.note_write')

  UNION ALL
  SELECT format('policy %s on %s', polname, name), NULL,
    concat_ws(' ', polcmd, polpermissive, ARRAY(SELECT r.name FROM roles r WHERE r.oid = ANY (polroles) ORDER BY r.name COLLATE "C")),
    CASE WHEN $1 THEN concat(pg_get_expr(polqual, polrelid), ';', pg_get_expr(polwithcheck, polrelid)) END
  FROM pg_policy JOIN relations c ON c.oid = polrelid

  UNION ALL
  SELECT format('rule %s on %s', rulename, name), NULL, '', CASE WHEN $1 AND $2 THEN pg_get_ruledef(r.oid) END
  FROM pg_rewrite r JOIN relations c ON c.oid = ev_class WHERE rulename <> '_RETURN'

  -- While a database follows, the functions of its checks and indexes have a search_path.
  UNION ALL
  SELECT 'function ' || name, proowner,
    concat_ws(' ', prokind, provolatile, prosecdef, proisstrict, proretset, prorettype::regtype, prosrc, ARRAY(
      SELECT setting FROM unnest(proconfig) setting WHERE setting !~ '^search_path=' OR NOT EXISTS (
        SELECT FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND refobjid = p.oid AND classid <> 'pg_trigger'::regclass) ORDER BY 1)),
    CASE WHEN $1 THEN concat(pg_get_function_arguments(p.oid), CASE WHEN $2 THEN pg_get_function_sqlbody(p.oid) END) END
  FROM routines p

  UNION ALL
  SELECT 'type ' || name, typowner, concat_ws(' ', typtype, typnotnull, format_type(nullif(typbasetype, 0), typtypmod),
      ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)),
    CASE WHEN $1 THEN pg_get_expr(typdefaultbin, 0) END
  FROM types t

  -- Operators, collations, statistics and the like count by their names.
  UNION ALL
  SELECT format('%s %s', it.type, replace(it.identity, '"', '')), NULL, '', ''
  FROM pg_depend d JOIN schemas n ON n.oid = refobjid, pg_identify_object(classid, objid, 0) it
  WHERE refclassid = 'pg_namespace'::regclass AND (classid, objid) NOT IN (TABLE members)
    AND classid = ANY ('{pg_operator,pg_opclass,pg_collation,pg_conversion,pg_statistic_ext,pg_ts_config,pg_ts_dict}'::regclass[])

  UNION ALL
  SELECT 'event trigger ' || evtname, NULL, concat(evtevent, translate(evtenabled::text, 'AR', 'OD')), '' FROM pg_event_trigger e
  WHERE evtfoid IS DISTINCT FROM to_regproc('pgherd_migration.guard') AND (e.tableoid, e.oid) NOT IN (TABLE members)
), lists (name, acl) AS (
  SELECT 'grants on schema ' || nspname, coalesce(nspacl, acldefault('n', nspowner)) FROM schemas n WHERE (n.tableoid, n.oid) NOT IN (TABLE members)
  UNION ALL SELECT 'grants on ' || name, coalesce(relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner))
    FROM relations WHERE relkind <> 'c'
  UNION ALL SELECT format('grants on %s.%s', name, attname), attacl FROM relations c JOIN pg_attribute ON attrelid = c.oid
    WHERE attacl IS NOT NULL AND NOT attisdropped
  UNION ALL SELECT 'grants on function ' || name, coalesce(proacl, acldefault('f', proowner)) FROM routines
  UNION ALL SELECT 'grants on type ' || name, coalesce(typacl, acldefault('T', typowner)) FROM types
  UNION ALL SELECT concat('default grants of ', r.name, ' in schema ' || nspname, ' on ', CASE defaclobjtype WHEN 'r' THEN 'tables'
      WHEN 'S' THEN 'sequences' WHEN 'f' THEN 'functions' WHEN 'T' THEN 'types' WHEN 'n' THEN 'schemas' ELSE 'large objects' END), defaclacl
    FROM pg_default_acl JOIN roles r ON r.oid = defaclrole LEFT JOIN schemas n ON n.oid = defaclnamespace
    WHERE defaclnamespace = 0 OR n.oid IS NOT NULL
), texts (name, definition) AS (
  -- An expression that was dumped and loaded can have other parentheses and casts.
  SELECT o.name, concat_ws(' ', r.name, facts, regexp_replace(expressions, '::(("[^"]*"[.]?)+|[a-z ]+)(\[\])?|[()\s]', '', 'g'))
  FROM objects o LEFT JOIN roles r ON r.oid = owner
  -- The privilege MAINTAIN is new in version 17.
  UNION ALL
  SELECT l.name, string_agg(DISTINCT concat_ws(' ', r.name, privilege_type, is_grantable) COLLATE "C", ' ')
  FROM lists l, aclexplode(nullif(acl, '{}')) JOIN roles r ON r.oid = grantee
  WHERE r.name <> ALL ($4) AND ($2 OR privilege_type <> 'MAINTAIN') GROUP BY l.name
)
SELECT name, encode(sha256(convert_to(definition, CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END::name)), 'base64')
FROM texts
