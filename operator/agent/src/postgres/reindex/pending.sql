-- What is left of a journal with the indexes $1, their tables $2 and files $3, the users' look-alikes $4, and the partitions $5.
-- Each row has a kind, a number, a name, whether queries use it, the pages of the table and of the index, and whether an index is being
-- built on that table. It locks no table.
WITH busy AS (SELECT relid FROM pg_stat_progress_create_index WHERE datname = current_database()),
leftovers AS (
    -- An interrupted REINDEX CONCURRENTLY leaves either the new index or the old one under such a name.
    SELECT indexrelid AS oid, indrelid FROM pg_index JOIN pg_class c ON c.oid = indexrelid
    WHERE NOT indisvalid AND relname ~ '_cc(new|old)[0-9]*$' AND indrelid = ANY ($2::oid[]) AND indexrelid <> ALL ($4::oid[]))
SELECT 'leftover', oid, oid::regclass::text, false, 0, 0, indrelid IN (TABLE busy) FROM leftovers
UNION ALL
SELECT CASE WHEN indisexclusion THEN 'exclusion' WHEN indisunique THEN 'unique' ELSE 'plain' END,
    indexrelid, indexrelid::regclass::text, indisvalid, t.relpages, c.relpages, indrelid IN (TABLE busy)
FROM unnest($1::oid[], $2, $3::oid[]) noted (index_id, table_id, file)
    JOIN pg_index ON (indexrelid, indrelid) = (index_id, table_id) JOIN pg_class c ON c.oid = index_id JOIN pg_class t ON t.oid = table_id
-- Whoever rebuilds an index gives it another file or another number. One that is not ready is being dropped.
WHERE (NOT indisvalid OR c.relfilenode = file) AND indisready AND index_id NOT IN (SELECT oid FROM leftovers)
UNION ALL
SELECT 'partition', oid, oid::regclass::text, true, relpages, 0, false FROM pg_class WHERE oid = ANY ($5::oid[]) AND relispartition
