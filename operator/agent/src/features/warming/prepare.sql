-- This transaction is never committed. So it leaves no object, waits for no replica, and is no commit that a failover could lose.
BEGIN;
-- No event trigger fires.
SET LOCAL session_replication_role = replica;
SET LOCAL jit = off;
SET LOCAL statement_timeout = '10s';
-- The rows stay in memory, where they take less than 2% of the buffers' size.
SELECT set_config('work_mem', greatest(4096, setting::int8 / 8)::text, true) FROM pg_settings WHERE name = 'shared_buffers';
CREATE FUNCTION pg_temp.list_buffers() RETURNS SETOF record AS '$libdir/pg_buffercache', 'pg_buffercache_pages' LANGUAGE c;
