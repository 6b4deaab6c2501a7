-- What must be different in a database while it follows. Each row has the statement that changes it, and the one that restores it. If that
-- has an expression, the row also names the owner who runs it, and the table. Running the first statement removes the row from this list.

-- These would fire for pgherd's own statements, and could write rows that the leader lacks.
:event_triggers

-- The leader's triggers have fired already, and what they wrote is replicated too.
UNION ALL
SELECT format('ALTER TABLE %s %s TRIGGER %I', c.oid::regclass, CASE tgenabled WHEN 'A' THEN 'ENABLE' ELSE 'DISABLE' END, tgname),
  format('ALTER TABLE %s ENABLE %s TRIGGER %I', c.oid::regclass, CASE tgenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, tgname), NULL, NULL
FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid WHERE tgenabled IN ('A', 'R') AND relkind = 'r' AND relpersistence <> 't'
  AND pg_has_role(relowner, 'USAGE')

-- Old rows may break a check that is not valid. A changed row meets the checks of its table, but it can keep an old value of a domain.
UNION ALL
SELECT format('ALTER %s %s DROP CONSTRAINT %I', kind, name, conname),
  format('ALTER %s %s ADD CONSTRAINT %I %s; COMMENT ON CONSTRAINT %3$I ON %5$s %2$s IS %6$L',
    kind, name, conname, pg_get_constraintdef(k.oid), nullif(kind, 'TABLE'), obj_description(k.oid, 'pg_constraint')),
  pg_get_userbyid(owner)::text, CASE kind WHEN 'TABLE' THEN name END
FROM pg_constraint k, LATERAL (
  SELECT 'TABLE', oid::regclass::text, relowner FROM pg_class WHERE oid = conrelid AND relpersistence <> 't' AND :has_old_rows
  UNION ALL SELECT 'DOMAIN', oid::regtype::text, typowner FROM pg_type WHERE oid = contypid
) parent (kind, name, owner)
WHERE contype IN ('c', 'n') AND NOT convalidated AND coninhcount = 0
  -- Only a superuser can restore an expression with its owner's rights.
  AND current_setting('is_superuser')::bool

-- PostgreSQL applies rows with an empty search_path, on which the function of a check or an index may not find what it calls.
UNION ALL
SELECT format('SELECT set_config(''search_path'', %L, true); ALTER FUNCTION %s SET search_path FROM CURRENT; RESET search_path',
    concat_ws(', ', 'pg_catalog', coalesce(path, '"$user", public'), pronamespace::regnamespace), p.oid::regprocedure),
  format('ALTER FUNCTION %s RESET search_path', p.oid::regprocedure), NULL, NULL
FROM pg_proc p JOIN pg_language l ON l.oid = prolang JOIN pg_roles r ON r.oid = proowner LEFT JOIN LATERAL (
  SELECT substring(setting FROM '^search_path=(.+)') FROM pg_db_role_setting, unnest(setconfig) setting
  WHERE setting ~ '^search_path=' AND setrole IN (0, proowner) AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
  ORDER BY setrole DESC, setdatabase DESC LIMIT 1
) usual (path) ON true
WHERE p.oid >= 16384 AND lanname NOT IN ('c', 'internal') AND NOT pg_is_other_temp_schema(pronamespace) AND pg_has_role(proowner, 'USAGE')
  AND NOT EXISTS (SELECT FROM unnest(proconfig) setting WHERE setting ~ '^search_path=')
  AND p.oid IN (
    SELECT refobjid FROM pg_depend WHERE refclassid = p.tableoid AND (
      classid IN ('pg_constraint'::regclass, 'pg_class'::regclass)
      OR classid = 'pg_attrdef'::regclass AND provolatile = 'i'
      OR classid = 'pg_rewrite'::regclass AND :has_old_rows
        AND objid IN (SELECT w.oid FROM pg_rewrite w JOIN pg_class c ON c.oid = ev_class WHERE relkind = 'm')
    )
  )
  -- A superuser's function must not find the functions of other roles.
  AND NOT (rolsuper AND EXISTS (SELECT FROM pg_proc o JOIN pg_roles owner ON owner.oid = o.proowner
    WHERE NOT owner.rolsuper AND o.pronamespace <> 'pgherd_migration'::regnamespace))

-- The workers of a subscription get the settings of the database. Those of their login in that database win.
UNION ALL
SELECT format('%s SET %s = %L', command, name, needed),
  CASE WHEN is_of_login THEN format('%s SET %s = %L', command, name, value) ELSE format('%s RESET %s', command, name) END, NULL, NULL
FROM format('ALTER ROLE SESSION_USER IN DATABASE %I', current_database()) command,
  (VALUES ('role', 'none'), ('xmloption', 'content'), ('array_nulls', 'on'), ('client_encoding', getdatabaseencoding()::text))
    needs (name, needed), LATERAL (
  SELECT setrole <> 0 AND setdatabase <> 0, substr(setting, length(name) + 2) FROM pg_db_role_setting, unnest(setconfig) setting
  WHERE starts_with(setting, name || '=') AND setrole IN (0, quote_ident(session_user)::regrole)
    AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
  ORDER BY setrole DESC, setdatabase DESC LIMIT 1
) strongest (is_of_login, value)
WHERE value <> needed
