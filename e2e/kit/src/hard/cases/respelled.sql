-- What no dump brings back exactly: PostgreSQL respells definitions, sorts inherited columns, drops invalid indexes, and refreshes views.
--! differs control restore undo migration: respelled; Type: TABLE;
--! differs control restore undo migration: of_open; Type: INDEX;
--! differs control restore undo migration: respelled_view; Type: VIEW;
--! differs control restore undo migration: adopted; Type: TABLE;
--! differs control restore undo migration: the index public.failed is not valid
--! differs control restore undo migration: a row of public.outdated
--! names restore migration: outdated
SET ROLE ann;
CREATE TABLE respelled (id int PRIMARY KEY, state varchar(10) CHECK (state IN ('open', 'done')), n int CHECK (n BETWEEN 1 AND 9 AND n <> 5));
CREATE INDEX of_open ON respelled (id) WHERE state IN ('open', 'new');
CREATE VIEW respelled_view AS SELECT id, 'a' AS kind FROM respelled WHERE state NOT IN ('x', 'y') UNION SELECT 1, 'b';
INSERT INTO respelled VALUES (1, 'open', 1);
CREATE MATERIALIZED VIEW outdated AS SELECT count(*), clock_timestamp() FROM respelled;
INSERT INTO respelled VALUES (2, 'done', 1);
CREATE TABLE parent (a text, b text PRIMARY KEY);
CREATE TABLE adopted (b text PRIMARY KEY, a text);
ALTER TABLE adopted INHERIT parent;
INSERT INTO adopted VALUES ('b', 'a');
\set ON_ERROR_STOP off
CREATE UNIQUE INDEX CONCURRENTLY failed ON respelled (n);
