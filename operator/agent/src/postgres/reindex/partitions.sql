-- The partitions for which the collations $1 decide which rows belong into them.
WITH RECURSIVE parts (part) AS (
    SELECT partrelid FROM pg_partitioned_table
    WHERE partstrat = 'r' AND (partcollation::oid[] && $1::oid[] OR 100 = ANY ($1) AND EXISTS (
            SELECT FROM pg_opclass WHERE oid = ANY (partclass::oid[]) AND opcintype = ANY ('{jsonb,record}'::regtype[])))
        -- The other strategies only ask whether two keys are equal.
        OR EXISTS (SELECT FROM pg_collation WHERE oid = ANY (partcollation::oid[]) AND oid = ANY ($1) AND NOT collisdeterministic)
        OR EXISTS (SELECT FROM regexp_matches(partexprs::text, ':inputcollid ([0-9]+)', 'g') found WHERE found[1]::oid = ANY ($1))
    UNION SELECT inhrelid FROM parts JOIN pg_inherits ON inhparent = part)
SELECT oid FROM parts JOIN pg_class ON oid = part WHERE relkind = 'r' AND relpersistence <> 't'
