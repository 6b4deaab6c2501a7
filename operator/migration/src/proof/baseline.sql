-- One row for each table whose changes are replicated: its schema, its name, its OID, its stamp, whether the publication sends all of its
-- changes, and whether the subscription applies them.
--
-- The stamp has the versions of the catalogs' rows that a statement must write to change values without sending rows: those of the table's
-- columns, of its row type, of its place in the publication, and of enums and composite types. TRUNCATE, VACUUM and GRANT write none of them.
WITH tables AS (
  SELECT c.oid, c.reltype, n.nspname, c.relname :tables
), columns AS (
  SELECT attrelid, sum(hashtext(concat(attnum, ' ', xmin))) AS versions, bool_or(atttypid >= 16384) AS has_own_types
  FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0 GROUP BY 1
), published AS (
  SELECT prrelid, concat(r.oid, ' ', p.xmin) AS version, pubinsert AND pubupdate AND pubdelete AND pubtruncate AND NOT pubviaroot
    AND jsonb_strip_nulls(to_jsonb(r)) - 'prqual' - 'prattrs' = jsonb_strip_nulls(to_jsonb(r)) AS is_whole
  FROM pg_publication p JOIN pg_publication_rel r ON prpubid = p.oid WHERE pubname = 'pgherd_migration'
), subscribed AS (
  SELECT srrelid FROM pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid WHERE subname = 'pgherd_migration'
)
SELECT nspname::text, relname::text, t.oid,
  concat_ws(' ', t.oid, y.xmin, a.versions, p.version, CASE WHEN has_own_types THEN (
    SELECT concat(sum(hashtext(concat(oid, ' ', xmin))), ' ', (SELECT sum(versions) FROM columns JOIN pg_class c ON c.oid = attrelid WHERE relkind = 'c'))
    FROM pg_enum) END),
  coalesce(is_whole, false), srrelid IS NOT NULL
FROM tables t JOIN pg_type y ON y.oid = reltype LEFT JOIN columns a ON attrelid = t.oid LEFT JOIN published p ON prrelid = t.oid
  LEFT JOIN subscribed ON srrelid = t.oid
