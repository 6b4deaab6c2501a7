-- pg_cron can be created only in the database that its setting names. The server must have been started for this case.
--! if: SELECT current_setting('cron.database_name', true) = 'pg_cron'
--! except control migration: The second server does not load pg_cron.
--! refusal restore undo: pg_cron
CREATE EXTENSION pg_cron;
SELECT cron.schedule('rare', '0 0 29 2 *', 'SELECT 1');
