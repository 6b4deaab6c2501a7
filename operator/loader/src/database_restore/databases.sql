-- Describes all databases by their names, and changes nothing. A setting has the encoding of its database, so it is hashed.
SELECT jsonb_object_agg(datname, jsonb_build_object(
  'oid', oid::bigint,
  'isOpen', datallowconn AND datconnlimit <> -2,
  'properties', jsonb_build_array(
    datdba, datconnlimit,
    ARRAY(SELECT item::text FROM unnest(coalesce(datacl, acldefault('d', datdba))) item ORDER BY 1),
    ARRAY(SELECT md5(setrole || ' ' || item) FROM pg_db_role_setting, unnest(setconfig) item WHERE setdatabase = d.oid ORDER BY 1)
  )
))
FROM pg_database d;
