-- Begins the transaction of a logical restore.
BEGIN ISOLATION LEVEL READ COMMITTED;
SET CONSTRAINTS ALL IMMEDIATE;
SELECT format('SET %I = 0', name) FROM pg_settings WHERE name = 'transaction_timeout' \gexec
