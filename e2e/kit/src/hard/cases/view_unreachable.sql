-- A materialized view whose foreign table can no longer be read. It must be named, and must not keep the rest from coming back.
--! refusal control: /nonexistent
--! differs restore undo migration: the materialized view public.imported is filled
--! names restore undo: imported
--! refusal migration: materialized views could not be filled
--! names migration: public.imported
CREATE EXTENSION file_fdw;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE file (line text) SERVER files OPTIONS (filename '/dev/null');
GRANT SELECT ON file TO ann;
SET ROLE ann;
CREATE MATERIALIZED VIEW imported AS TABLE file;
CREATE TABLE t (id int PRIMARY KEY);
INSERT INTO t VALUES (1);
CREATE MATERIALIZED VIEW later AS TABLE t;
RESET ROLE;
ALTER FOREIGN TABLE file OPTIONS (SET filename '/nonexistent');
