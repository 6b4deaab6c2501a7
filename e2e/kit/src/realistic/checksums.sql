-- One line for the rows of each table, and one for each large object. No copy keeps the rows of an unlogged table.
SET datestyle = ISO; SET intervalstyle = postgres; SET timezone = UTC; SET extra_float_digits = 3; SET bytea_output = hex;
SET search_path = pg_catalog; SET row_security = off;
SELECT format(
    $$SELECT format('%%s has %%s rows with the checksum %%s;', %L, count(*), sum(hashtextextended(ROW(%s)::text COLLATE "C", 0))) FROM ONLY %1$s$$,
    oid::regclass,
    -- A dump can change the order of inherited columns.
    (SELECT string_agg(quote_ident(attname), ', ' ORDER BY attname) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped))
  FROM pg_class c
  WHERE relkind IN ('r', 'm') AND relpersistence = 'p' AND relispopulated AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)'
\gexec
SELECT format('the large object %s of %s with the rights %s has the checksum %s;', oid, lomowner::regrole, lomacl, md5(lo_get(oid)))
  FROM pg_largeobject_metadata;
