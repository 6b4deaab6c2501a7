-- About 200 MB of an application's data: JSON events, orders, prose and their indexes. zstd makes it about four times smaller.
SELECT setseed(0.25);

-- A number from 1 to `highest`. Low numbers are more common, as popular products and words are.
CREATE FUNCTION popular(highest int) RETURNS int LANGUAGE sql VOLATILE RETURN 1 + floor(random() ^ 3 * highest);
CREATE FUNCTION one_of(VARIADIC choices text[]) RETURNS text LANGUAGE sql VOLATILE RETURN choices[popular(cardinality(choices))];

CREATE TABLE visits (id bigint PRIMARY KEY, customer int, happened timestamptz, details jsonb);
INSERT INTO visits
SELECT n, popular(100000), timestamptz '2026-03-01' + (n + random()) * interval '2 seconds', jsonb_build_object(
    'action', one_of('view', 'search', 'basket', 'pay', 'sign_in'),
    'session', md5((n / 5)::text),
    'page', 'https://www.example.com/articles/' || popular(25000),
    'browser', one_of('Firefox on a Linux desktop', 'Safari on an iPhone', 'Chrome on a Windows laptop') || ', version ' || 100 + popular(30),
    'address', concat_ws('.', 10, popular(255), floor(random() * 256), floor(random() * 256)),
    'milliseconds', popular(4000))
FROM generate_series(1, 230000) n;
CREATE INDEX ON visits (customer, happened);

CREATE TABLE orders (id bigint PRIMARY KEY, reference uuid UNIQUE, placed timestamptz, state text, total numeric, mail text);
INSERT INTO orders
SELECT n, md5('order' || n)::uuid, timestamptz '2026-03-01' + n * interval '5 seconds', one_of('closed', 'sent', 'paid', 'returned'),
  popular(100000) / 100.0::numeric(10, 2), 'customer' || floor(random() * 100000) || '@example.com'
FROM generate_series(1, 140000) n;
CREATE INDEX ON orders (mail);

CREATE TABLE order_lines (id bigint PRIMARY KEY, order_id bigint, article int, amount int, price numeric(10, 2));
INSERT INTO order_lines SELECT n, n / 3, popular(25000), popular(6), popular(250) - 0.01 FROM generate_series(1, 420000) n;
CREATE INDEX ON order_lines (order_id);
CREATE INDEX ON order_lines (article);

-- The words come from PostgreSQL's descriptions of its own settings.
CREATE TABLE reviews (id bigint PRIMARY KEY, article int, review text);
INSERT INTO reviews
SELECT n, popular(25000), array_to_string(ARRAY(SELECT words[popular(cardinality(words))] FROM generate_series(1, 25 + n % 75)), ' ')
FROM generate_series(1, 55000) n,
  (SELECT array_agg(DISTINCT word::name) AS words FROM pg_settings, regexp_split_to_table(lower(short_desc), '\W+') word) vocabulary;

VACUUM (FREEZE, ANALYZE);
