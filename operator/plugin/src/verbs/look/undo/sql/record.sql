-- The undos that are recorded in the :schema. record.rs explains the answer. Anybody else's table could run that user's code as the
-- superuser, so it does not count.
SELECT EXISTS (
  SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE (nspname, relname) = (:'schema', 'pgherd_undos') AND ARRAY[relowner, nspowner] <@ ARRAY(SELECT oid FROM pg_roles WHERE rolsuper)
) AS is_recorded \gset
\if :is_recorded
  SELECT coalesce(jsonb_agg(undo ORDER BY number), '[]') FROM :"schema".pgherd_undos;
\else
  SELECT '[]';
\endif
