-- Waits until this replica knows the database :oid as :replaced, because a client would otherwise return to it. It then ends the
-- sessions there, and counts the clients.
SET pgherd.database = :oid;
SET pgherd.replaced = :'replaced';
SET statement_timeout = '60s';
DO $$ BEGIN
  WHILE NOT EXISTS (
    SELECT FROM pg_database WHERE oid = current_setting('pgherd.database')::oid AND datname = current_setting('pgherd.replaced')
  ) LOOP
    PERFORM pg_sleep(0.05);
  END LOOP;
END $$;
SELECT count(*) FILTER (WHERE pg_terminate_backend(pid) AND backend_type = 'client backend') FROM pg_stat_activity WHERE datid = :oid;
