-- The nine tables of TPC-C, with fewer descriptive columns, and the three that the CH-benCHmark adds.
-- A column named w or d is the number of a warehouse or of one of its districts.
CREATE TABLE warehouse (w int PRIMARY KEY, name text, tax numeric(4, 4), ytd numeric(12, 2));
CREATE TABLE district (w int, d int, name text, tax numeric(4, 4), ytd numeric(12, 2), next_order int, PRIMARY KEY (w, d));
CREATE TABLE customer (w int, d int, customer int, last_name text, city text, nation int, phone text, bad_credit boolean,
  discount numeric(4, 4), balance numeric(12, 2), paid numeric(12, 2), payments int, deliveries int, notes text,
  PRIMARY KEY (w, d, customer));
CREATE TABLE history (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, w int, d int, customer int, paid_at timestamp,
  amount numeric(6, 2));
CREATE TABLE orders (w int, d int, o int, customer int, entered timestamp, carrier int, line_count int, PRIMARY KEY (w, d, o));
CREATE TABLE new_order (w int, d int, o int, PRIMARY KEY (w, d, o));
CREATE TABLE order_line (w int, d int, o int, n int, item int, supply_w int, delivered timestamp, quantity int,
  amount numeric(6, 2), info text, PRIMARY KEY (w, d, o, n));
CREATE TABLE item (item int PRIMARY KEY, name text, price numeric(5, 2), data text);
CREATE TABLE stock (w int, item int, supplier int, quantity int, ytd int, order_count int, info text, PRIMARY KEY (w, item));
CREATE TABLE supplier (supplier int PRIMARY KEY, name text, nation int);
CREATE TABLE nation (nation int PRIMARY KEY, name text, region int);
CREATE TABLE region (region int PRIMARY KEY, name text);

CREATE INDEX ON customer (w, d, last_name);
CREATE INDEX ON orders (w, d, customer, o);

-- The benchmark increments this number, and waits until the job shows it.
CREATE TABLE progress (id int PRIMARY KEY, step int);
INSERT INTO progress VALUES (1, 0);

-- The initial rows. The temporary table size has the options of the benchmark.
SELECT setseed(0.5);
CREATE FUNCTION pick(low int, high int) RETURNS int LANGUAGE sql RETURN low + floor(random() * (high - low + 1))::int;
CREATE FUNCTION letters(n int) RETURNS text LANGUAGE sql RETURN left(repeat(md5(random()::text), n / 32 + 1), n);

INSERT INTO region SELECT i, 'region ' || i FROM generate_series(1, 5) i;
INSERT INTO nation SELECT i, 'nation ' || i, 1 + i % 5 FROM generate_series(1, 25) i;
INSERT INTO supplier SELECT i, 'supplier ' || i, pick(1, 25) FROM size, generate_series(1, customers) i;
INSERT INTO item SELECT i, letters(20), pick(100, 10000) / 100.0, letters(40) FROM size, generate_series(1, items) i;
INSERT INTO warehouse SELECT i, letters(8), pick(0, 2000) / 1e4, 300000 FROM size, generate_series(1, warehouses) i;
INSERT INTO district SELECT w, d, letters(8), pick(0, 2000) / 1e4, 30000, customers + 1
  FROM size, warehouse, generate_series(1, 10) d;
INSERT INTO stock SELECT w, item, pick(1, customers), pick(10, 100), 0, pick(0, 9), letters(24) FROM size, warehouse, item;
INSERT INTO customer SELECT w, d, i, 'name ' || i % (customers / 3), 'city ' || pick(1, 50), pick(1, 25),
    pick(100000000, 999999999), pick(1, 10) = 1, pick(0, 5000) / 1e4, pick(-1000, 50000) / 100.0, 10, 1, 0, letters(300)
  FROM size, district, generate_series(1, customers) i;
INSERT INTO history (w, d, customer, paid_at, amount) SELECT w, d, customer, '2025-01-01', 10 FROM customer;

-- Each district has as many orders as customers, and has not yet delivered the last 30 % of them.
INSERT INTO orders SELECT w, d, i, pick(1, customers), timestamp '2024-01-01' + interval '730 days' * i / customers,
    CASE WHEN i <= 0.7 * customers THEN pick(1, 10) END, pick(5, 15)
  FROM size, district, generate_series(1, customers) i;
INSERT INTO new_order SELECT w, d, o FROM orders WHERE carrier IS NULL;
INSERT INTO order_line SELECT w, d, o, n, pick(1, items), w,
    CASE WHEN carrier IS NOT NULL THEN entered + interval '1 hour' * pick(0, 200) END, pick(1, 10), pick(1, 99999) / 100.0,
    letters(24)
  FROM size, orders, generate_series(1, line_count) n;
ANALYZE;
