-- Code that names its own database, which has another name during a database restore.
SET ROLE ann;
CREATE TABLE t (id int PRIMARY KEY, origin name DEFAULT current_database());
INSERT INTO t VALUES (1);
CREATE MATERIALIZED VIEW here AS SELECT id, current_database() FROM t;
