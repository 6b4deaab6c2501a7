-- One row for each property of a role or a database, in the order in which they can be set. Runs on PostgreSQL 14 and later: columns that
-- only some versions have are read through to_jsonb.
-- $1: the databases that move. $2: pgherd's own roles. $3: whether the server that runs the statements is 16 or later.
-- $4 and $5: the names for the database postgres and the role postgres, if they get other ones. All rows have the new names.
WITH known AS (
  SELECT oid, CASE rolname WHEN 'postgres' THEN coalesce($5::text::name, rolname) ELSE rolname END AS rolname, rolsuper, rolinherit, rolcreaterole,
    rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit, rolvaliduntil, nullif(rolpassword, '********') AS rolpassword
  FROM :roles
), roles AS (
  SELECT * FROM known WHERE rolname !~ '^pg_' AND rolname::text <> ALL ($2)
), grantees (oid, name, quoted) AS (
  SELECT oid, rolname::text, quote_ident(rolname) FROM known WHERE rolname::text <> ALL ($2)
  UNION ALL SELECT 0, '', 'PUBLIC'
), databases AS (
  SELECT oid, name AS datname, datdba, datacl, datconnlimit, encoding, datcollate, datctype, to_jsonb(d) AS columns
  FROM pg_database d, LATERAL (SELECT CASE datname WHEN 'postgres' THEN coalesce($4::text::name, datname) ELSE datname END) renamed (name)
  WHERE name::text = ANY ($1)
), stored (class, database_id, role_id, raw) AS (
  SELECT 'setting', setdatabase, setrole, unnest(setconfig) FROM pg_db_role_setting
  UNION ALL SELECT 'database', oid, 0, shobj_description(oid, 'pg_database') FROM databases
  UNION ALL SELECT 'role', 0, oid, shobj_description(oid, 'pg_authid') FROM roles
), texts AS (
  -- All databases share these catalogs, but each writes into them in its own encoding. Only a session inside it can write the same bytes.
  SELECT class, database_id, role_id, CASE WHEN is_foreign THEN convert_from(textsend(raw), coalesce(legacy, 'LATIN1')) ELSE raw END AS entry,
    is_foreign AND legacy IS NULL AS is_unreadable,
    CASE WHEN is_foreign OR legacy = current_setting('server_encoding') AND raw ~ '[^\x01-\x7f]' THEN datname::text END AS inside
  FROM stored LEFT JOIN databases d ON d.oid = database_id, LATERAL (
    SELECT nullif(nullif(pg_encoding_to_char(encoding), 'UTF8'), 'SQL_ASCII'), CASE current_setting('server_encoding')
      WHEN 'UTF8' THEN encode(textsend(raw), 'hex') !~ '^([0-7].|[cd].[89ab].|e.([89ab].){2}|f[0-4]([89ab].){3})*$' ELSE false END
  ) encodings (legacy, is_foreign)
  WHERE raw IS NOT NULL AND (database_id = 0 OR d.oid IS NOT NULL)
), grants AS (
  SELECT d.oid AS database_id, datname, a.*, (SELECT quoted FROM grantees WHERE oid = a.grantor AND oid <> datdba) AS giver
  FROM databases d, aclexplode(coalesce(datacl, acldefault('d', datdba))) WITH ORDINALITY a
), properties (step, kind, role, object, what, value, statement, gives_power, inside) AS (
  SELECT 1, 'role', rolname::text, '', format('role %I', rolname), '', format('CREATE ROLE %I', rolname), false, NULL
  FROM roles

  UNION ALL
  SELECT 2, kind, rolname, '', format('%s of %I', kind, rolname), clause, format('ALTER ROLE %I %s', rolname, clause), gives_power, NULL
  FROM roles, LATERAL (
    SELECT word, CASE WHEN holds THEN word ELSE 'NO' || word END, holds AND word NOT IN ('LOGIN', 'INHERIT')
    FROM (VALUES ('SUPERUSER', rolsuper), ('CREATEDB', rolcreatedb), ('CREATEROLE', rolcreaterole), ('REPLICATION', rolreplication),
      ('BYPASSRLS', rolbypassrls), ('LOGIN', rolcanlogin), ('INHERIT', rolinherit)) switches (word, holds)
    UNION ALL SELECT 'CONNECTION LIMIT', 'CONNECTION LIMIT ' || rolconnlimit, false
    -- JSON writes a time in one way, whatever DateStyle is.
    UNION ALL SELECT 'VALID UNTIL', format('VALID UNTIL %L', CASE WHEN isfinite(rolvaliduntil)
      THEN (to_jsonb(rolvaliduntil AT TIME ZONE 'UTC') #>> '{}') || 'Z' ELSE coalesce(rolvaliduntil::text, 'infinity') END), false
    UNION ALL SELECT 'password', format('PASSWORD %L', rolpassword), false WHERE rolpassword IS NOT NULL
  ) attributes (kind, clause, gives_power)
  WHERE rolname <> 'postgres'

  UNION ALL
  SELECT 3, 'membership', m.rolname, g.name, format('membership of %I in %s', m.rolname, g.quoted), concat(admin, inherits, sets),
    format('GRANT %s TO %I', g.quoted, m.rolname) || CASE
      WHEN $3 THEN format(' WITH ADMIN %s, INHERIT %s, SET %s', admin::text, inherits::text, sets::text)
      WHEN admin THEN ' WITH ADMIN OPTION' ELSE '' END,
    :is_powerful, NULL
  FROM roles m, LATERAL (
    SELECT roleid, bool_or(admin_option) AS admin, bool_or(coalesce((to_jsonb(a) ->> 'inherit_option')::bool, m.rolinherit)) AS inherits,
      bool_or(coalesce((to_jsonb(a) ->> 'set_option')::bool, true)) AS sets
    FROM pg_auth_members a WHERE member = m.oid GROUP BY roleid
  ) a JOIN grantees g ON g.oid = a.roleid

  UNION ALL
  SELECT 4, 'owner', '', datname, format('owner of database %I', datname), rolname,
    format('ALTER DATABASE %I OWNER TO %I', datname, rolname), false, NULL
  FROM databases JOIN known ON known.oid = datdba

  -- PUBLIC and the owner have rights by default, so what they lack is a property too.
  UNION ALL
  SELECT 5, CASE privilege WHEN 'CONNECT' THEN 'connect' ELSE 'right' END, g.name, datname, format('%s of %s on database %I', privilege, g.quoted, datname), concat(grantable),
    format(CASE WHEN grantable IS NULL THEN 'REVOKE %s ON DATABASE %I FROM %s' WHEN grantable THEN 'GRANT %s ON DATABASE %I TO %s WITH GRANT OPTION'
      ELSE 'GRANT %s ON DATABASE %I TO %s' END, privilege, datname, g.quoted), false, NULL
  FROM databases d, grantees g, unnest(ARRAY['CONNECT', 'CREATE', 'TEMPORARY']) privilege, LATERAL (
    SELECT bool_or(is_grantable) FROM grants WHERE database_id = d.oid AND giver IS NULL AND grantee = g.oid AND privilege_type = privilege
  ) held (grantable)
  WHERE grantable IS NOT NULL OR g.oid IN (0, datdba)

  -- A right that a role has passed on goes when that role loses it, so it keeps its grantor.
  UNION ALL
  SELECT 6 - 0.5 / ordinality, CASE privilege_type WHEN 'CONNECT' THEN 'connect' ELSE 'right' END, g.name, datname,
    format('%s of %s on database %I granted by %s', privilege_type, g.quoted, datname, giver), concat(is_grantable),
    format('SET LOCAL ROLE %s; GRANT %s ON DATABASE %I TO %s%s; SET LOCAL ROLE NONE', giver, privilege_type, datname, g.quoted,
      CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), false, NULL
  FROM grants JOIN grantees g ON g.oid = grantee WHERE giver IS NOT NULL

  UNION ALL
  SELECT 5, 'parameter', g.name, '', format('%s of %s on parameter %s', privilege_type, g.quoted, parname), bool_or(is_grantable)::text,
    format('GRANT %s ON PARAMETER %I TO %s%s', privilege_type, parname, g.quoted, CASE WHEN bool_or(is_grantable) THEN ' WITH GRANT OPTION' END),
    g.name <> '', NULL
  FROM :parameter_acl p, aclexplode(paracl) a JOIN grantees g ON g.oid = a.grantee
  WHERE a.grantee <> a.grantor GROUP BY g.name, g.quoted, parname, privilege_type

  UNION ALL
  SELECT 6, CASE WHEN name ~ '_preload_libraries$' THEN 'preload' ELSE 'setting' END, coalesce(rolname, ''), coalesce(datname, ''),
    format('%s SET %s', target, lower(name)), value, CASE
      WHEN is_unreadable THEN NULL
      -- A library that the image lacks would keep replicas out.
      WHEN setrole = 0 AND setdatabase = 0 AND name ~ '_preload_libraries$' THEN NULL
      -- SET would take a quoted list for one name.
      WHEN name ~ '^(search_path|temp_tablespaces|.*_preload_libraries)$'
        THEN format('SELECT set_config(%2$L, %3$L, true); %1$s SET %2$I FROM CURRENT; RESET %2$I', target, name, value)
      ELSE format('%s SET %I = %L', target, name, value) END, false, inside
  FROM texts t (class, setdatabase, setrole) LEFT JOIN roles r ON r.oid = setrole LEFT JOIN databases d ON d.oid = setdatabase, LATERAL (
    SELECT split_part(entry, '=', 1), coalesce(CASE entry WHEN 'role=postgres' THEN $5 END, substr(entry, strpos(entry, '=') + 1)), CASE WHEN setrole = 0 AND setdatabase <> 0
      THEN 'ALTER DATABASE ' || quote_ident(datname)
      ELSE concat('ALTER ROLE ', coalesce(quote_ident(rolname), 'ALL'), ' IN DATABASE ' || quote_ident(datname)) END
  ) parts (name, value, target)
  WHERE class = 'setting' AND (setrole = 0 OR r.oid IS NOT NULL) AND name <> 'pgherd.former_name'
    AND entry <> 'application_name=pgherd_migration_closed'
    -- suspension.sql sets these while the database is closed.
    AND (entry IN ('role=none', 'xmloption=content', 'array_nulls=on') OR name = 'client_encoding', datconnlimit, rolname)
      IS DISTINCT FROM (true, 0, session_user)

  UNION ALL
  SELECT 7, 'comment', '', '', format('comment on %s %I', class, name), entry,
    CASE WHEN NOT is_unreadable THEN format('COMMENT ON %s %I IS %L', class, name, entry) END, false, inside
  FROM texts LEFT JOIN roles r ON r.oid = role_id LEFT JOIN databases d ON d.oid = database_id, coalesce(rolname, datname) name
  WHERE class <> 'setting'

  -- The value is the options of CREATE DATABASE.
  UNION ALL
  SELECT 8, 'locale', '', datname, format('locale of database %I', datname),
    format('ENCODING %L LC_COLLATE %L LC_CTYPE %L LOCALE_PROVIDER ', pg_encoding_to_char(encoding), datcollate, datctype) ||
    CASE columns ->> 'datlocprovider'
      WHEN 'i' THEN format('icu ICU_LOCALE %L%s', coalesce(columns ->> 'datlocale', columns ->> 'daticulocale'),
        ' ICU_RULES ' || quote_literal(columns ->> 'daticurules'))
      WHEN 'b' THEN format('builtin BUILTIN_LOCALE %L', columns ->> 'datlocale')
      ELSE 'libc' END, NULL, false, NULL
  FROM databases

  UNION ALL
  SELECT 8, 'collation', '', datname, format('collation version of database %I', datname), columns ->> 'datcollversion', NULL, false, NULL
  FROM databases WHERE columns ->> 'datcollversion' IS NOT NULL
)
SELECT kind, role, object, what, value, statement, gives_power, inside FROM properties ORDER BY step, what
