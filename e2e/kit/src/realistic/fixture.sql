-- What years of use leave in a server. A superuser runs it with psql, on PostgreSQL 15 or later. It needs no database `app`.
SET client_min_messages = error;

CREATE ROLE shop LOGIN CREATEDB PASSWORD 'shop';
CREATE ROLE staff;
CREATE ROLE analyst LOGIN CONNECTION LIMIT 3 IN ROLE staff PASSWORD 'analyst';
CREATE ROLE "Former ""Admin""; 100%" LOGIN NOINHERIT CREATEROLE VALID UNTIL '2020-01-01 00:00+00';
CREATE ROLE importer LOGIN PASSWORD 'md5d41d8cd98f00b204e9800998ecf8427e';
GRANT staff TO shop WITH ADMIN OPTION;
GRANT pg_monitor TO analyst;
COMMENT ON ROLE importer IS 'It''s from before SCRAM.';
ALTER ROLE analyst SET default_transaction_read_only = on;
ALTER ROLE importer SET synchronous_commit = off;

CREATE DATABASE shop OWNER shop TEMPLATE template0 ENCODING 'UTF8';
CREATE DATABASE "Old 'shop'; 2009" OWNER shop TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE_PROVIDER libc LOCALE 'C';

-- Somebody has forgotten to choose a database.
CREATE TABLE public.notes_of_the_admin AS SELECT 'no key, and twice' AS note FROM generate_series(1, 2);

\connect "Old 'shop'; 2009"
SET ROLE shop;
CREATE TABLE customer (id serial PRIMARY KEY, name char(20));
INSERT INTO customer (name) VALUES (E'M\374ller'), (E'M\303\274ller');

\connect shop
SET client_min_messages = error;
SET ROLE shop;
CREATE SCHEMA audit;
CREATE SCHEMA sales;
CREATE SCHEMA "Mixed Case";
CREATE EXTENSION citext;
CREATE EXTENSION pg_trgm SCHEMA sales;
GRANT USAGE ON SCHEMA audit TO PUBLIC;
GRANT USAGE ON SCHEMA sales TO staff;
ALTER DEFAULT PRIVILEGES IN SCHEMA sales GRANT SELECT ON TABLES TO staff;

-- The owner's code records when a superuser runs it. The log has the runs that are read-only or rolled back too.
CREATE TABLE audit.superuser_runs (place text PRIMARY KEY);
CREATE FUNCTION audit.record_run(place text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF (SELECT rolsuper FROM pg_catalog.pg_roles WHERE rolname = current_user) THEN
    RAISE LOG 'a superuser runs the owner''s %', place;
    IF current_setting('transaction_read_only') = 'off' THEN
      INSERT INTO audit.superuser_runs VALUES (place) ON CONFLICT DO NOTHING;
    END IF;
  END IF;
END $$;
-- The unused argument makes a dump create the table before any caller.
CREATE FUNCTION audit.watched(place text, value int, audit.superuser_runs DEFAULT NULL) RETURNS int IMMUTABLE LANGUAGE plpgsql
  AS 'BEGIN PERFORM audit.record_run(place); RETURN value; END';

CREATE TYPE sales.state AS ENUM ('new', 'sent');
ALTER TYPE sales.state ADD VALUE 'paid' BEFORE 'sent';
CREATE TYPE sales.address AS (street text, city text);
CREATE DOMAIN sales.amount AS int CHECK (audit.watched('domain', VALUE) >= 0);

-- One function calls another without its schema, so the check fails under an empty search_path.
CREATE FUNCTION tidy(value text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower(value)';
CREATE FUNCTION is_mail(value text) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN tidy(value) LIKE '%@%'; END $$;
CREATE TABLE sales.subscriber (mail text PRIMARY KEY CHECK (is_mail(mail)));
INSERT INTO sales.subscriber VALUES ('A@example.com');

CREATE TABLE sales.customer (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, fax text, mail citext UNIQUE, name text COLLATE "C",
  address sales.address, tags text[], profile jsonb, referrer bigint REFERENCES sales.customer DEFERRABLE INITIALLY DEFERRED
) WITH (fillfactor = 70, autovacuum_enabled = off);
INSERT INTO sales.customer (mail, name, address, tags, profile, referrer)
  SELECT n || '@Example.com', E'Zoë\t"' || n || E'"\n\\.', ('Main Street', '東京')::sales.address, ARRAY['a,b', NULL],
    jsonb_build_object('n', n), n % 200 + 1
  FROM generate_series(1, 200) n;
ALTER TABLE sales.customer DROP fax, ADD since date NOT NULL DEFAULT '-infinity', ALTER name SET STATISTICS 500;
CREATE INDEX ON sales.customer USING gin (name sales.gin_trgm_ops);
CREATE STATISTICS sales.names_and_mails ON name, mail FROM sales.customer;
GRANT UPDATE (name) ON sales.customer TO importer;

CREATE TABLE sales.product (
  id serial PRIMARY KEY, price int CHECK (audit.watched('check', price) < 1000000), stock sales.amount, weight float8,
  tax int GENERATED ALWAYS AS (audit.watched('generated column', price) / audit.watched('constant in a generated column', 5)) STORED
);
INSERT INTO sales.product (price, stock, weight) VALUES (0, 1, 'NaN'), (100, 0, 0.1), (250, 7, '-0');
ALTER TABLE sales.product ADD CHECK (price > 0) NOT VALID;
CREATE INDEX ON sales.product (audit.watched('index', price)) WHERE stock > 0;

CREATE TABLE sales."order" (id int, day date, customer bigint REFERENCES sales.customer, state sales.state, PRIMARY KEY (id, day))
  PARTITION BY RANGE (day);
CREATE TABLE sales.order_2019 PARTITION OF sales."order" FOR VALUES FROM ('2019-01-01') TO ('2020-01-01');
CREATE TABLE sales.order_rest (state sales.state, customer bigint, day date NOT NULL, id int NOT NULL);
ALTER TABLE sales."order" ATTACH PARTITION sales.order_rest DEFAULT;
INSERT INTO sales."order" SELECT n, date '2019-06-01' + n, n % 200 + 1, 'new' FROM generate_series(1, 1000) n;
UPDATE sales."order" SET state = 'paid' WHERE id % 3 = 0;
DELETE FROM sales."order" WHERE id % 10 = 0;

CREATE TABLE audit.trail (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), what text, at timestamptz DEFAULT clock_timestamp());
CREATE FUNCTION audit.note() RETURNS trigger LANGUAGE plpgsql
  AS $$ BEGIN PERFORM audit.record_run('trigger'); INSERT INTO audit.trail (what) VALUES (TG_NAME); RETURN NULL; END $$;
CREATE TABLE sales.payment (id int PRIMARY KEY, customer bigint, paid numeric(12, 2));
SELECT format('CREATE TRIGGER %I AFTER INSERT OR UPDATE ON sales.payment FOR EACH ROW EXECUTE FUNCTION audit.note()', name)
  FROM unnest('{ordinary, always, on_replica, disabled}'::text[]) name \gexec
ALTER TABLE sales.payment ENABLE ALWAYS TRIGGER always, ENABLE REPLICA TRIGGER on_replica, DISABLE TRIGGER disabled;
INSERT INTO sales.payment SELECT n, 195 + n, n * 9.99 FROM generate_series(1, 11) n;
ALTER TABLE sales.payment ADD FOREIGN KEY (customer) REFERENCES sales.customer NOT VALID;

-- Even the owner sees only three of these rows.
CREATE TABLE sales.tenant_note (id int PRIMARY KEY, tenant name, note text);
INSERT INTO sales.tenant_note SELECT n, CASE WHEN n <= 3 THEN 'shop' ELSE 'analyst' END, 'private' FROM generate_series(1, 10) n;
CREATE POLICY own ON sales.tenant_note USING (tenant = current_user);
ALTER TABLE sales.tenant_note ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;

-- The grant moves the first view behind the second one in the catalog.
CREATE MATERIALIZED VIEW sales.daily AS SELECT day, audit.watched('materialized view', count(*)::int) n FROM sales."order" GROUP BY 1;
CREATE MATERIALIZED VIEW sales.total AS SELECT sum(n) FROM sales.daily;
GRANT SELECT ON sales.daily TO analyst;
CREATE MATERIALIZED VIEW sales.never_filled AS TABLE sales.total WITH NO DATA;
CREATE VIEW sales.cheap WITH (security_barrier) AS SELECT id, audit.watched('view', price) price FROM sales.product WHERE price < 200;
CREATE RULE keep AS ON DELETE TO sales.cheap DO INSTEAD NOTHING;
CREATE FUNCTION sales.count_notes() RETURNS bigint SECURITY DEFINER SET search_path = sales LANGUAGE sql
  BEGIN ATOMIC SELECT count(*) FROM sales.tenant_note; END;
REVOKE ALL ON FUNCTION sales.count_notes FROM PUBLIC;

CREATE TABLE "Mixed Case"."Room; ""booking""" (id int PRIMARY KEY DEFERRABLE, during tstzrange, EXCLUDE USING gist (during WITH &&));
INSERT INTO "Mixed Case"."Room; ""booking""" VALUES (1, '[2020-01-01 00:00+00,)'), (2, 'empty');
CREATE TABLE event (happened interval, detail json, place point);
CREATE TABLE event_of_2015 (source inet) INHERITS (event);
ALTER TABLE event REPLICA IDENTITY FULL;
INSERT INTO event VALUES ('-1 day 2 hours', '{"a": 1,  "a": 2}', '(1,2)'), (NULL, NULL, NULL), (NULL, NULL, NULL);
INSERT INTO event_of_2015 (source) VALUES ('192.0.2.1');
CREATE TABLE schema_migrations (version varchar PRIMARY KEY);
INSERT INTO schema_migrations VALUES ('20150101000000');
CREATE TABLE without_columns ();
INSERT INTO without_columns DEFAULT VALUES;
CREATE UNLOGGED TABLE session (id serial PRIMARY KEY);
INSERT INTO session DEFAULT VALUES;
CREATE SEQUENCE countdown AS smallint INCREMENT -1 CYCLE CACHE 20;
CREATE PUBLICATION warehouse FOR TABLE sales.payment;

-- One large object has a row that names it, and the other one was forgotten.
CREATE TABLE attachment (id int PRIMARY KEY, content oid, preview bytea);
INSERT INTO attachment SELECT 1, lo_from_bytea(900001, bytes), bytes
  FROM (SELECT string_agg(sha256(n::text::bytea), '') FROM generate_series(1, 2000) n) noise (bytes);
SELECT FROM lo_from_bytea(900002, '\x00ff');
GRANT SELECT ON LARGE OBJECT 900001 TO staff;
ANALYZE sales.customer, sales.product;

-- These objects have pgherd's names, but they belong to the owner.
CREATE SCHEMA pgherd_migration;
CREATE VIEW pgherd_migration.mark AS SELECT 1::int8 AS id, audit.watched('look-alike', -1) AS connection_limit;
CREATE PUBLICATION pgherd_migration;

-- Only a superuser can create these.
RESET ROLE;
CREATE EXTENSION pgstattuple;
CREATE TYPE code;
CREATE FUNCTION code_in(cstring) RETURNS code IMMUTABLE STRICT LANGUAGE internal AS 'textin';
CREATE FUNCTION code_out(code) RETURNS cstring IMMUTABLE STRICT LANGUAGE internal AS 'textout';
CREATE TYPE code (INPUT = code_in, OUTPUT = code_out, LIKE = text);
CREATE CAST (code AS text) WITHOUT FUNCTION;
CREATE FUNCTION announce_schema() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN NOTIFY schema_changes; END $$;
CREATE EVENT TRIGGER announce_schema ON ddl_command_end EXECUTE FUNCTION announce_schema();

-- These settings also apply to the sessions of a superuser.
REVOKE CONNECT ON DATABASE shop FROM PUBLIC;
GRANT CONNECT ON DATABASE shop TO staff, importer;
ALTER DATABASE shop SET role = shop;
ALTER DATABASE shop SET search_path = sales, "Mixed Case", public, pg_catalog;
ALTER DATABASE shop SET timezone = 'Asia/Kathmandu';
ALTER DATABASE shop SET datestyle = 'SQL, DMY';
ALTER DATABASE shop SET extra_float_digits = -3;
ALTER DATABASE shop SET default_transaction_isolation = serializable;
ALTER DATABASE shop SET statement_timeout = '30s';
ALTER DATABASE shop SET idle_in_transaction_session_timeout = '10s';
ALTER DATABASE shop SET shop.currency = 'it''s €';
ALTER ROLE analyst IN DATABASE shop SET work_mem = '8MB';
ALTER DATABASE "Old 'shop'; 2009" SET default_transaction_read_only = on;
ALTER DATABASE "Old 'shop'; 2009" SET bytea_output = escape;
