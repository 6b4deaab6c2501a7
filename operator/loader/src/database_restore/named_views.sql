-- The materialized views whose rows can depend on the name of this database, in the order of their creation. It changes nothing.
WITH RECURSIVE users (classid, objid) AS (
  SELECT tableoid, oid FROM pg_proc WHERE oid >= 16384 AND concat(prosrc, prosqlbody) ~* :'pattern'
  UNION SELECT 'pg_class'::regclass, ev_class FROM pg_rewrite WHERE ev_class >= 16384 AND ev_action::text ~ :'pattern'
  UNION SELECT CASE WHEN ev_class IS NULL THEN d.classid ELSE 'pg_class'::regclass END, coalesce(ev_class, d.objid)
  FROM users JOIN pg_depend d ON (refclassid, refobjid) = (users.classid, users.objid) LEFT JOIN pg_rewrite r ON (r.tableoid, r.oid) = (d.classid, d.objid)
)
SELECT to_jsonb(ARRAY(
  SELECT jsonb_build_array(pg_get_userbyid(relowner), nspname, c.oid::regclass)
  FROM users JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid) JOIN pg_namespace n ON n.oid = relnamespace
  WHERE relkind = 'm' AND relispopulated ORDER BY c.oid
));
