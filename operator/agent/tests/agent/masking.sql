-- A source in which the marker "real-value" is in every place that PostgreSQL has for it.
SET search_path = public;
CREATE TABLE customers (id int PRIMARY KEY, email text UNIQUE, town text, secret text, letter text);
ALTER TABLE customers ALTER letter SET STORAGE EXTERNAL;
INSERT INTO customers SELECT n, 'real-value-' || n, 'real-value-' || n % 3, 'real-value', repeat('real-value', 300)
  FROM generate_series(1, 200) n;
ALTER TABLE customers ADD COLUMN added text DEFAULT 'real-value';
CREATE INDEX ON customers (lower(email));
CREATE STATISTICS pairs (mcv) ON email, town FROM customers;

CREATE TABLE tokens AS SELECT 'real-value-' || n AS token FROM generate_series(1, 200) n;
CREATE TABLE events (id int, who text) PARTITION BY RANGE (id);
CREATE TABLE all_events PARTITION OF events DEFAULT;
INSERT INTO events SELECT n, 'real-value-' || n FROM generate_series(1, 200) n;
SELECT lo_from_bytea(4711, 'real-value');

-- The older view depends on the newer one, and the third can't be filled from the masked rows.
CREATE VIEW between_them AS SELECT ''::text AS email;
CREATE MATERIALIZED VIEW outer_view AS TABLE between_them;
CREATE MATERIALIZED VIEW inner_view AS SELECT email FROM customers;
CREATE OR REPLACE VIEW between_them AS TABLE inner_view;
REFRESH MATERIALIZED VIEW outer_view;
CREATE MATERIALIZED VIEW numbers AS SELECT email, substr(email, 12)::int FROM customers;

CREATE TABLE tenants AS SELECT 'real-value' AS email;
ALTER TABLE tenants OWNER TO app;
ALTER TABLE tenants ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON tenants USING (current_setting('app.tenant', true) = 'a');

-- An undo has saved rows. No script can know the name of their schema.
CREATE SCHEMA pgherd_saved_0_9a41d08;
CREATE TABLE pgherd_saved_0_9a41d08.customers_16400 AS SELECT 'real-value' AS email;
ANALYZE;
