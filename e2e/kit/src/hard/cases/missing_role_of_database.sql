-- A role with a grant only on the database is dropped after the moment of the copy.
--! later: DROP OWNED BY gone_guest; DROP ROLE gone_guest
--! refusal restore undo: gone_guest
--! remedy restore undo: CREATE ROLE gone_guest LOGIN
CREATE ROLE gone_guest LOGIN;
SET ROLE ann;
CREATE TABLE t (id int PRIMARY KEY);
INSERT INTO t VALUES (1);
GRANT CONNECT ON DATABASE :"database" TO gone_guest;
