-- Indexes of every kind. Both collations sort numbers by their value, so k2 comes before k10. Those named safe_… depend on no sort order.
CREATE EXTENSION amcheck;
CREATE EXTENSION btree_gist;
CREATE EXTENSION pg_trgm;
CREATE ROLE keeper LOGIN;
GRANT ALL ON SCHEMA public TO keeper;
SET ROLE keeper;
CREATE COLLATION named (provider = icu, locale = 'und-u-kn');

-- Indexes on held() can't be built while the sequence has the value 2.
CREATE SEQUENCE hold;
CREATE FUNCTION held(name text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
    IF (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN RAISE 'a superuser has run the owner''s function'; END IF;
    WHILE (SELECT last_value FROM public.hold) = 2 LOOP PERFORM pg_sleep(0.05); END LOOP;
    RETURN name;
END $$;

CREATE TABLE goods (id int CONSTRAINT safe_id PRIMARY KEY, code text UNIQUE, name text, label text COLLATE named, raw text COLLATE "C", doc jsonb)
    WITH (autovacuum_enabled = off);
INSERT INTO goods SELECT n, k, k, k, k, to_jsonb(k) FROM generate_series(1, 2000) n, concat('k', n) k;
CREATE INDEX by_name ON goods (name);
CREATE INDEX "by ""label""" ON goods (label);
CREATE INDEX by_doc ON goods (doc);
CREATE INDEX by_upper ON goods (upper(name));
CREATE INDEX early ON goods (id) WHERE name < 'k2';
CREATE INDEX trigrams ON goods USING gin (raw gin_trgm_ops);
CREATE INDEX named_like_ccnew ON goods (name, id);
CREATE INDEX safe_raw ON goods (raw);
CREATE INDEX safe_pattern ON goods (name text_pattern_ops) WHERE id < 0;
CREATE INDEX safe_partial ON goods (id) WHERE label IS NULL AND name = 'k1';
CREATE INDEX left_by_user_ccnew ON goods (name);

CREATE TABLE rooms (name text, EXCLUDE USING gist (name WITH =)) WITH (autovacuum_enabled = off);
INSERT INTO rooms SELECT name FROM goods;
CREATE TABLE parts (id int, name text) PARTITION BY RANGE (id);
CREATE TABLE parts_all PARTITION OF parts DEFAULT WITH (autovacuum_enabled = off);
INSERT INTO parts SELECT id, name FROM goods;
CREATE INDEX ON parts (name);
-- This collation has no version, like those of musl.
CREATE COLLATION bare (locale = 'C.UTF-8');
CREATE TABLE notes (name text COLLATE bare UNIQUE) WITH (autovacuum_enabled = off);
INSERT INTO notes VALUES ('a'), ('b');
CREATE TABLE slow WITH (autovacuum_enabled = off) AS SELECT 'k1' AS name;
CREATE INDEX slow_index ON slow (held(name));

RESET ROLE;
UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'left_by_user_ccnew'::regclass;
