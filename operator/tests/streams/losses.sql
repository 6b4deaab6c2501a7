-- What losses.rs lists. The tables were made before the backup.

DELETE FROM items;
TRUNCATE twice;
INSERT INTO twice SELECT * FROM orders LIMIT 5;
ANALYZE twice;
TRUNCATE twice;

-- Nothing here is a loss.
VACUUM FULL rewritten;
ALTER TABLE rewritten ALTER id TYPE bigint;
REINDEX TABLE orders;
CREATE INDEX CONCURRENTLY passing ON orders (note);
DROP INDEX CONCURRENTLY passing;
CREATE TEMPORARY TABLE scratch (id int);
DROP TABLE scratch;
CREATE VIEW few AS SELECT 1;
DROP VIEW few;
BEGIN; DROP TABLE kept; ROLLBACK;
BEGIN; SAVEPOINT s; DROP TABLE kept; ROLLBACK TO s; COMMIT;
BEGIN; CREATE TABLE brief (id int); TRUNCATE brief; DROP TABLE brief; COMMIT;
BEGIN; DELETE FROM orders; PREPARE TRANSACTION 'undone'; ROLLBACK PREPARED 'undone';
UPDATE orders SET note = 'few' WHERE id < 1000;

CREATE TABLE young AS SELECT generate_series(1, 42);
ANALYZE young;
ALTER TABLE young RENAME TO "It's ""Younger""";
DROP TABLE "It's ""Younger""";

-- Only the rows of the savepoints that were not rolled back count.
BEGIN;
UPDATE rewritten SET note = 'a' WHERE id <= 600;
SAVEPOINT s; UPDATE rewritten SET note = 'b' WHERE id <= 700; RELEASE s;
SAVEPOINT s; UPDATE rewritten SET note = 'c'; ROLLBACK TO s;
COMMIT;

-- A recovery to before the commit has the table under its first name.
BEGIN; ALTER TABLE renamed RENAME TO doomed; DROP TABLE doomed; COMMIT;

CHECKPOINT;
DROP SCHEMA billing CASCADE;
BEGIN; DROP TABLE prepared; PREPARE TRANSACTION 'done'; COMMIT PREPARED 'done';
DROP TABLE orders;
DROP DATABASE wiki;
