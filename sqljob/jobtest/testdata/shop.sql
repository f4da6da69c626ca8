SET TIME ZONE 'Europe/Berlin';
SET dead_letters.file.url = '${DEAD}';
CREATE TYPE tier AS ENUM ('free', 'paid');
CREATE TABLE orders WITH (connector = 'postgres', url = '${SHOP_DB}', table = 'orders');
CREATE TABLE customers (id serial PRIMARY KEY, city varchar(20), tier tier DEFAULT 'free')
  WITH (connector = 'postgres', url = '${SHOP_DB}', table = 'customers');
CREATE TABLE tags (tag text) WITH (connector = 'postgres', url = '${SHOP_DB}', table = 'tags');
CREATE TABLE stock (sku text PRIMARY KEY, n int)
  WITH (connector = 'kafka', brokers = '${BROKERS}', topic = 'stock', format = 'json', debezium = true, tls = '${TLS}');
CREATE TABLE report (city varchar(20) PRIMARY KEY, total numeric(12, 2))
  WITH (connector = 'postgres', url = '${SHOP_DB}', table = 'report');
CREATE TABLE audit WITH (connector = 'stdout', changes = true);

CREATE VIEW located AS SELECT city, tier, amount FROM orders o JOIN customers c ON c.id = o.customer;
CREATE MATERIALIZED VIEW totals AS SELECT city, max(tier) AS tier, sum(amount) AS total FROM located GROUP BY city;
CREATE MATERIALIZED VIEW recent AS SELECT id FROM orders WHERE at > now() - INTERVAL '23 hours 30 minutes';
CREATE MATERIALIZED VIEW tagged AS SELECT tag, count(*) FROM tags GROUP BY tag;
CREATE MATERIALIZED VIEW shares AS SELECT sku, 100 / n AS share FROM stock;
CREATE MATERIALIZED VIEW followed AS SELECT count(*) FROM crm.leads;
INSERT INTO report SELECT city, total FROM totals;
INSERT INTO audit SELECT city, total FROM totals;
