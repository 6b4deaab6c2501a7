-- Runs only in a look. Nobody would ever finish the transactions that were prepared at its moment, so their locks would stay.
SELECT format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts WHERE database = current_database() \gexec
-- A transaction can only be rolled back in its own database.
SELECT coalesce(jsonb_agg(DISTINCT database), '[]') FROM pg_prepared_xacts;
