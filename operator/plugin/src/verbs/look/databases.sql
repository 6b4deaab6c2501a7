-- The databases that accept connections, by their OIDs.
SELECT jsonb_object_agg(oid, datname) FROM pg_database WHERE datallowconn AND datconnlimit <> -2;
