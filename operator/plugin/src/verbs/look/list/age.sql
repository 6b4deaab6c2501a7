-- How many transactions have written anything since the :transactions, which is a JSON array. The list has none for a truncate, but
-- the truncate has written the row of its :table in pg_class. The answer is null if neither is known.
SELECT coalesce(to_jsonb(coalesce(
  (SELECT max(age(number::xid)) FROM jsonb_array_elements_text(:'transactions') number),
  (SELECT age(xmin) FROM pg_class WHERE oid = :'table'::oid)
)), 'null');
