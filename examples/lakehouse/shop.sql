-- The shop's database, for psql. The job is revenue.sql.

CREATE TABLE customers (id int PRIMARY KEY, name text, city text);
CREATE TABLE orders (id serial PRIMARY KEY, customer int REFERENCES customers, amount numeric(10, 2));

INSERT INTO customers VALUES
  (1, 'Ada', 'London'), (2, 'Grace', 'New York'), (3, 'Edsger', 'Austin'), (4, 'Barbara', 'New York');

-- trade inserts, deletes and updates rows in one transaction, and describes the changes.
CREATE FUNCTION trade() RETURNS text LANGUAGE sql AS $$
  WITH sold AS (
    INSERT INTO orders (customer, amount)
    SELECT 1 + floor(random() * 4), 5 + random() * 95 FROM generate_series(1, 100) RETURNING id
  ), canceled AS (
    DELETE FROM orders WHERE random() < 0.05 RETURNING id
  ), moved AS (
    UPDATE customers SET city = (
      SELECT c FROM unnest(ARRAY['Austin', 'Lisbon', 'London', 'New York', 'Tokyo']) c
      WHERE c <> city ORDER BY random() LIMIT 1)
    WHERE id = (SELECT id FROM customers ORDER BY random() LIMIT 1) RETURNING name, city
  )
  SELECT format('%s orders placed, %s canceled, and %s moves to %s',
    (SELECT count(*) FROM sold), (SELECT count(*) FROM canceled), name, city) FROM moved
$$;

-- What the Iceberg table must contain.
CREATE VIEW expected AS
  SELECT city, count(*) AS orders, sum(amount) AS revenue
  FROM orders JOIN customers ON customers.id = orders.customer
  GROUP BY city;
