-- What the other scripts of an undo share. A `source` is a `Repair` of repair.rs: a table as tables.sql describes it, with its damage.
--
-- In the generated statements, `past` is a staged row from before the accident, `later` is one from right after it, and `present` is a
-- row of the table. The `plan` has a row for each row that needs attention. Its states are those of `State` in verdict.rs.

CREATE FUNCTION pgherd_rescue.list_transactions(source jsonb) RETURNS bigint[]
RETURN ARRAY(SELECT jsonb_array_elements_text(source -> 'transactions')::bigint);

-- The accident has written this version of the row, and so nobody has changed the row since.
CREATE FUNCTION pgherd_rescue.build_is_of_accident(source jsonb) RETURNS text
RETURN format('present.xmin::text::bigint = ANY (%L)', pgherd_rescue.list_transactions(source));

-- The source of the stage with the rows from right after the accident. One more column says whether the accident has written them.
CREATE FUNCTION pgherd_rescue.as_later(source jsonb) RETURNS jsonb RETURN source || jsonb_build_object(
  'oid', (source ->> 'oid') || '_later',
  'columns', (source -> 'columns') || '{"number": 9999, "name": "pgherd_is_own", "type": "bool", "isGenerated": false}'::jsonb
);

CREATE FUNCTION pgherd_rescue.as_plan(source jsonb) RETURNS jsonb RETURN source || jsonb_build_object('oid', (source ->> 'oid') || '_plan');

CREATE FUNCTION pgherd_rescue.name_plan(source jsonb) RETURNS text RETURN pgherd_rescue.name_stage(pgherd_rescue.as_plan(source));

-- Like list_columns, but the pattern begins with its own separator.
CREATE FUNCTION pgherd_rescue.append_columns(source jsonb, pattern text) RETURNS text LANGUAGE sql AS $$
  SELECT coalesce(string_agg(format(pattern, c ->> 'name', c ->> 'type'), ' ' ORDER BY c -> 'number'), '')
  FROM jsonb_array_elements(source -> 'columns') c WHERE c -> 'isGenerated' = 'false'
$$;

-- A digest of a row's values, which is the same for a row of the table and for its text in a stage. The pattern names each column.
CREATE FUNCTION pgherd_rescue.build_digest(source jsonb, pattern text) RETURNS text RETURN format(
  $q$left(encode(sha256(convert_to(ROW(%s)::text, %L)), 'hex'), 32) COLLATE "C"$q$, pgherd_rescue.list_columns(source, pattern), getdatabaseencoding()
);

-- Whether the stage has this column, whose name is quoted.
CREATE FUNCTION pgherd_rescue.is_staged(source jsonb, name text) RETURNS bool
RETURN source -> 'columns' @> jsonb_build_array(jsonb_build_object('name', name, 'isGenerated', false));

-- The source with only those columns that an update can set, or with only the others.
CREATE FUNCTION pgherd_rescue.select_columns(source jsonb, is_updatable bool) RETURNS jsonb RETURN source || jsonb_build_object('columns', ARRAY(
  SELECT c FROM jsonb_array_elements(source -> 'columns') c
  JOIN pg_attribute ON attrelid = (source ->> 'name')::regclass AND quote_ident(attname) = c ->> 'name' WHERE (attidentity <> 'a') = is_updatable
));

CREATE FUNCTION pgherd_rescue.name_operator(operator oid) RETURNS text
RETURN (SELECT format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname) FROM pg_operator WHERE oid = operator);

-- The columns of each unique or exclusion index, with the operator by which two rows conflict.
CREATE VIEW pgherd_rescue.exclusive_columns AS
SELECT indrelid, indexrelid, place, indkey[place - 1] AS number, coalesce(conexclop[place], amopopr) AS operator
FROM pg_index CROSS JOIN generate_series(1, indnkeyatts) place
LEFT JOIN pg_constraint ON conindid = indexrelid AND conexclop IS NOT NULL
JOIN pg_opclass class ON class.oid = indclass[place - 1]
-- Strategy 3 of a B-tree is equality.
LEFT JOIN pg_amop ON (amopfamily, amoplefttype, amoprighttype, amopstrategy) = (opcfamily, opcintype, opcintype, 3)
WHERE (indisunique OR indisexclusion) AND indisvalid;

-- The primary key, or else a unique index whose columns can't be null.
CREATE FUNCTION pgherd_rescue.find_key(source jsonb, OUT numbers int2[], OUT names text[], OUT types text[], OUT operators text[]) LANGUAGE sql AS $$
  SELECT array_agg(attnum ORDER BY place), array_agg(quote_ident(attname) ORDER BY place), array_agg(format_type(atttypid, atttypmod) ORDER BY place),
    -- The last column of a key WITHOUT OVERLAPS is a range.
    array_agg(CASE WHEN indisexclusion AND place = indnkeyatts THEN '=' ELSE pgherd_rescue.name_operator(operator) END ORDER BY place)
  FROM pgherd_rescue.exclusive_columns JOIN pg_index USING (indrelid, indexrelid)
  JOIN pg_attribute ON (attrelid, attnum) = (indrelid, number) AND attnotnull AND pgherd_rescue.is_staged(source, quote_ident(attname))
  WHERE indrelid = (source ->> 'name')::regclass AND indisunique AND indpred IS NULL
  GROUP BY indexrelid, indisprimary, indnkeyatts HAVING count(*) = indnkeyatts
  ORDER BY indisprimary DESC, indexrelid LIMIT 1
$$;

-- The condition that joins two rows by the key. Each of them is staged text, unless the first is `present`. Without a key, no rows match.
CREATE FUNCTION pgherd_rescue.build_match(source jsonb, one text, other text) RETURNS text LANGUAGE sql AS $$
  SELECT coalesce(string_agg(format('%1$s.%3$s%4$s %5$s %2$s.%3$s%6$s',
    one, other, name, CASE WHEN one <> 'present' THEN input END, operator, input), ' AND '), 'false')
  FROM pgherd_rescue.find_key(source) key, unnest(key.names, key.types, key.operators) pairs (name, type, operator), concat('::pgherd_rescue.raw::', type) input
$$;

-- The key of a row of the plan as text, such as `(7,guests)`. Without a key, the whole row stands for it.
CREATE FUNCTION pgherd_rescue.build_key_text(source jsonb) RETURNS text RETURN format(
  'ROW(%s)::text', coalesce(array_to_string((pgherd_rescue.find_key(source)).names, ', '), pgherd_rescue.list_columns(source, '%s'))
);

-- A table as a foreign key sees it: with its partitions, but without tables that inherit from it.
CREATE FUNCTION pgherd_rescue.name_only(target regclass) RETURNS text
RETURN (SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || target::text FROM pg_class WHERE oid = target);

-- The foreign keys that a repair could break: those of the table, and those that refer to it. Only a removal can take away a row's key.
CREATE FUNCTION pgherd_rescue.find_foreign_keys(source jsonb) RETURNS TABLE (key pg_constraint, is_incoming bool) LANGUAGE sql AS $$
  SELECT k, false FROM pg_constraint k
  WHERE contype = 'f' AND convalidated AND conrelid = (source ->> 'name')::regclass
    -- A key that refers to a partitioned table has a further row for each partition.
    AND NOT EXISTS (SELECT FROM pg_constraint whole WHERE whole.oid = k.conparentid AND whole.confrelid <> k.confrelid)
  UNION ALL (
    WITH RECURSIVE upwards AS (
      SELECT oid, conparentid FROM pg_constraint
      WHERE contype = 'f' AND confrelid = (source ->> 'name')::regclass
        AND ((source -> 'merges')::bool OR convalidated AND NOT confkey <@ (pgherd_rescue.find_key(source)).numbers)
      UNION SELECT k.oid, k.conparentid FROM upwards JOIN pg_constraint k ON k.oid = upwards.conparentid
    )
    SELECT k, true FROM pg_constraint k WHERE oid IN (SELECT oid FROM upwards WHERE conparentid = 0)
  )
$$;

-- The sequences that fill the columns of a table, or of a partition's ancestors.
CREATE FUNCTION pgherd_rescue.find_sequences(target regclass) RETURNS TABLE (sequence regclass, filled text) LANGUAGE sql AS $$
  SELECT DISTINCT seqrelid, quote_ident(attname)
  FROM pg_attribute, LATERAL (
    SELECT objid FROM pg_depend WHERE (classid, refclassid, refobjid, refobjsubid) = ('pg_class'::regclass, 'pg_class'::regclass, attrelid, attnum)
    UNION SELECT refobjid FROM pg_attrdef a JOIN pg_depend ON (classid, objid) = (a.tableoid, a.oid) WHERE (adrelid, adnum) = (attrelid, attnum)
  ) used JOIN pg_sequence ON seqrelid = used.objid
  WHERE attrelid IN (SELECT target UNION SELECT relid FROM pg_partition_ancestors(target))
$$;

-- A foreign key, in a form that can pass from one server to the other. The types are those of the parent's columns.
CREATE TYPE pgherd_rescue.link AS (name text, child text, parent text, "childColumns" text[], "parentColumns" text[], types text[], operators text[]);

CREATE FUNCTION pgherd_rescue.describe_link(k pg_constraint) RETURNS pgherd_rescue.link LANGUAGE sql AS $$
  SELECT quote_ident(k.conname), k.conrelid::regclass::text, k.confrelid::regclass::text,
    array_agg(quote_ident(child.attname) ORDER BY place), array_agg(quote_ident(parent.attname) ORDER BY place),
    array_agg(format_type(parent.atttypid, -1) ORDER BY place), array_agg(pgherd_rescue.name_operator(operator) ORDER BY place)
  FROM unnest(k.conkey, k.confkey, k.conppeqop) WITH ORDINALITY pairs (of_child, of_parent, operator, place)
  JOIN pg_attribute child ON (child.attrelid, child.attnum) = (k.conrelid, of_child)
  JOIN pg_attribute parent ON (parent.attrelid, parent.attnum) = (k.confrelid, of_parent)
$$;
