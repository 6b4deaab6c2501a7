-- A role with a grant on a table is dropped after the moment of the copy.
--! later: DROP OWNED BY gone_login; DROP ROLE gone_login
--! refusal restore undo: gone_login
--! remedy restore undo: CREATE ROLE gone_login LOGIN
CREATE ROLE gone_login LOGIN;
SET ROLE ann;
CREATE TABLE t (id int PRIMARY KEY);
INSERT INTO t VALUES (1);
GRANT SELECT ON t TO gone_login;
