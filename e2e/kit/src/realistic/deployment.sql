-- What a live application does to the database `shop` of `fixture.sql` while it moves. Each statement with CONCURRENTLY commits several
-- transactions, so an error at its end would leave damage behind.
SET client_min_messages = error;
SET ROLE shop;
DROP INDEX CONCURRENTLY sales.product_watched_idx;
CREATE UNIQUE INDEX CONCURRENTLY by_price ON sales.product (price, id);
REINDEX INDEX CONCURRENTLY sales.by_price;
CREATE TEMPORARY TABLE batch AS SELECT mail FROM sales.subscriber;
CREATE INDEX ON batch (mail);
TRUNCATE sales.subscriber;
INSERT INTO sales.subscriber SELECT lower(mail) FROM batch;

-- An administrator corrects a row with a superuser's login.
RESET ROLE;
SET ROLE NONE;
UPDATE public.schema_migrations SET version = '20270101000000';
