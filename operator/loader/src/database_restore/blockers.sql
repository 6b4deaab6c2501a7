-- Names what is bound to the database with the OID :oid, and changes nothing.
SELECT jsonb_build_object(
  -- From PostgreSQL 17 on, a replica has copies of the primary's slots, which go when their originals do.
  'slots', ARRAY(
    SELECT slot_name FROM pg_replication_slots s WHERE datoid = :'oid' AND to_jsonb(s) -> 'synced' IS DISTINCT FROM 'true' ORDER BY 1
  ),
  'subscriptions', ARRAY(SELECT subname FROM pg_subscription WHERE subdbid = :'oid' ORDER BY 1),
  'prepared', ARRAY(SELECT gid FROM pg_prepared_xacts JOIN pg_database d ON datname = database WHERE d.oid = :'oid' ORDER BY 1)
)
