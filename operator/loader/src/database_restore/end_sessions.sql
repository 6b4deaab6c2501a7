-- Waits until the process :pid has locked new sessions out of the database :oid. It then ends the sessions there, and counts the clients.
SET LOCAL pgherd.database = :'oid';
SET LOCAL pgherd.renamer = :'pid';
-- That process waits ten seconds for its lock, and then fails.
SET LOCAL statement_timeout = '30s';
DO $$ BEGIN
  WHILE NOT EXISTS (
    SELECT FROM pg_locks WHERE pid = current_setting('pgherd.renamer')::int AND mode = 'AccessExclusiveLock' AND granted
      AND classid = 'pg_database'::regclass AND objid = current_setting('pgherd.database')::oid
  ) LOOP
    PERFORM pg_sleep(0.01);
  END LOOP;
  PERFORM pg_stat_clear_snapshot();
END $$;
SELECT count(*) FILTER (WHERE pg_terminate_backend(pid) AND backend_type = 'client backend') FROM pg_stat_activity WHERE datid = :'oid'
