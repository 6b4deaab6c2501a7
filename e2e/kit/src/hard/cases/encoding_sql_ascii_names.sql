-- SQL_ASCII with names that are not UTF-8.
--! options: ENCODING SQL_ASCII LOCALE_PROVIDER libc LOCALE 'C'
--! refusal restore undo: names that are not UTF-8
--! refusal migration: objects have names that are not UTF-8
--! remedy migration: SET client_encoding = SQL_ASCII;
--! remedy migration: SELECT format('ALTER TABLE %I RENAME TO door; ALTER TABLE door RENAME %I TO size', E'T\374r', E'Gr\366\337e') \gexec
--! remedy migration: SELECT format('ALTER TABLE %I RENAME TO door_%s', relname, relkind) FROM pg_class WHERE relname LIKE 'T_r\_%' \gexec
--! remedy migration 18-: SELECT format('ALTER TABLE door RENAME CONSTRAINT %I TO id', conname) FROM pg_constraint WHERE conname LIKE 'T_r\_%' \gexec
SET client_encoding = SQL_ASCII;
SET ROLE ann;
SELECT format('CREATE TABLE %1$I (id serial PRIMARY KEY, %2$I text); INSERT INTO %1$I VALUES (DEFAULT, %2$L)', E'T\374r', E'Gr\366\337e') \gexec
