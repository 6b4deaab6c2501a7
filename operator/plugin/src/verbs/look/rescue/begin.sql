-- Begins the transaction of a rescue.
BEGIN ISOLATION LEVEL READ COMMITTED;
-- Ordinary triggers, rules and event triggers don't fire.
SET session_replication_role = replica;
SET CONSTRAINTS ALL IMMEDIATE;
SET search_path = pg_catalog, pg_temp;
SET check_function_bodies = off;
SET default_table_access_method = heap;
-- A policy raises an error instead of hiding rows.
SET row_security = off;
SELECT format('SET %I = 0', name) FROM pg_settings WHERE name = 'transaction_timeout' \gexec
