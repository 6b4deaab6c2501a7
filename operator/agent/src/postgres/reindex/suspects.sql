-- The users' indexes whose content may depend on the collations $1, or, if $2 is true, on the kind of processor.
-- Each row has the index, its table, its file, and whether it is valid. Catalogs sort by "C", and temporary tables end with their session.
WITH RECURSIVE
-- A deterministic collation calls two texts equal only if their bytes are.
equality AS (SELECT NOT EXISTS (SELECT FROM pg_collation WHERE oid = ANY ($1::oid[]) AND NOT collisdeterministic) AS is_by_bytes),
parts (whole, part) AS (
    SELECT oid, greatest(typelem, typbasetype) FROM pg_type WHERE typelem <> 0 OR typbasetype <> 0
    UNION ALL SELECT rngtypid, rngsubtype FROM pg_range
    UNION ALL SELECT rngmultitypid, rngtypid FROM pg_range
    -- This is what GiST stores for a multirange.
    UNION ALL SELECT 'anyrange'::regtype::oid, rngtypid FROM pg_range
    UNION ALL SELECT reltype, atttypid FROM pg_class c JOIN pg_attribute ON attrelid = c.oid WHERE reltype <> 0 AND attnum > 0),
-- These types compare their texts by a collation that no index names. jsonb uses the default collation, which has the number 100.
hiding (type) AS (
    SELECT 'jsonb'::regtype::oid WHERE 100 = ANY ($1)
    UNION SELECT rngtypid FROM pg_range WHERE rngcollation = ANY ($1)
    UNION SELECT reltype FROM pg_class c JOIN pg_attribute ON attrelid = c.oid WHERE reltype <> 0 AND attcollation = ANY ($1)
    UNION SELECT whole FROM hiding JOIN parts ON part = type)
SELECT indexrelid, indrelid, c.relfilenode, indisvalid
FROM pg_index JOIN pg_class c ON c.oid = indexrelid, equality,
    LATERAL concat(indexprs::text, indpred::text) AS whole_tree,
    -- The functions 67 and 157 are = and <> of text.
    LATERAL (SELECT CASE WHEN is_by_bytes THEN regexp_replace(whole_tree, ':opfuncid (67|157) [^{]*', '', 'g') ELSE whole_tree END) it (tree)
WHERE c.relkind = 'i' AND c.oid >= 16384 AND c.relpersistence <> 't' AND (
    EXISTS (
        SELECT FROM unnest(indcollation::oid[], indclass::oid[]) key (collation_id, class_id) JOIN pg_opclass class ON class.oid = class_id
        WHERE $2 AND opcname IN ('gist_trgm_ops', 'gin_trgm_ops')
            OR collation_id = ANY ($1) AND NOT (is_by_bytes AND class_id < 16384
                AND (opcname LIKE '%\_pattern\_ops' OR opcmethod = (SELECT oid FROM pg_am WHERE amname = 'hash'))))
    OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum <= indnkeyatts AND atttypid IN (SELECT type FROM hiding))
    OR EXISTS (
        SELECT FROM regexp_matches(tree, ':(inputcollids?|vartype|funcid|opfuncid) (?:\(o )?([0-9 ]+)', 'g') found,
            unnest(string_to_array(trim(found[2]), ' ')::oid[]) number
        WHERE CASE found[1]
            WHEN 'inputcollid' THEN number = ANY ($1)
            WHEN 'inputcollids' THEN number = ANY ($1)
            WHEN 'vartype' THEN number IN (SELECT type FROM hiding)
            -- Nobody knows what a user's function compares.
            ELSE number >= 16384 AND cardinality($1) > 0 END))
