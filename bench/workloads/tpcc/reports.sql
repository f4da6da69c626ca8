-- Reports in the style of the CH-benCHmark. The job and PostgreSQL both run these statements.

CREATE MATERIALIZED VIEW line_summary AS
SELECT n, sum(quantity) AS quantity, sum(amount) AS amount, avg(amount) AS mean, count(*) AS lines
FROM order_line WHERE delivered > '2024-02-01' GROUP BY n;

CREATE MATERIALIZED VIEW scarcest_stock AS
SELECT s.item, s.w, su.name AS supplier, i.name
FROM stock s JOIN (SELECT item, min(quantity) AS least FROM stock GROUP BY item) m ON m.item = s.item AND m.least = s.quantity
JOIN item i ON i.item = s.item JOIN supplier su ON su.supplier = s.supplier WHERE i.data LIKE '%b';

CREATE MATERIALIZED VIEW largest_open_orders AS
SELECT o.w, o.d, o.o, sum(amount) AS revenue
FROM customer c JOIN orders o USING (w, d, customer) JOIN new_order USING (w, d, o) JOIN order_line USING (w, d, o)
WHERE c.nation <= 10 GROUP BY o.w, o.d, o.o ORDER BY revenue DESC, o.w, o.d, o.o LIMIT 10;

CREATE MATERIALIZED VIEW late_orders AS
SELECT line_count, count(*) AS orders FROM orders o
WHERE EXISTS (SELECT FROM order_line l WHERE (l.w, l.d, l.o) = (o.w, o.d, o.o) AND l.delivered > o.entered + interval '7 days')
GROUP BY line_count;

CREATE MATERIALIZED VIEW local_revenue AS
SELECT n.name, sum(amount) AS revenue
FROM customer c JOIN orders o USING (w, d, customer) JOIN order_line l USING (w, d, o)
JOIN stock s ON s.w = l.supply_w AND s.item = l.item JOIN supplier su ON su.supplier = s.supplier AND su.nation = c.nation
JOIN nation n ON n.nation = su.nation JOIN region r ON r.region = n.region WHERE r.name <> 'region 1' GROUP BY n.name;

CREATE MATERIALIZED VIEW yearly_profit AS
SELECT n.name, extract(year FROM entered) AS year, sum(amount) AS profit
FROM order_line l JOIN orders USING (w, d, o) JOIN item i ON i.item = l.item JOIN stock s ON s.w = l.supply_w AND s.item = l.item
JOIN supplier su ON su.supplier = s.supplier JOIN nation n ON n.nation = su.nation WHERE i.data LIKE '%a%b' GROUP BY 1, 2;

CREATE MATERIALIZED VIEW best_customers AS
SELECT c.w, c.d, c.customer, last_name, city, n.name, sum(amount) AS revenue
FROM customer c JOIN orders o USING (w, d, customer) JOIN order_line USING (w, d, o) JOIN nation n ON n.nation = c.nation
WHERE entered <= delivered GROUP BY 1, 2, 3, 4, 5, 6 ORDER BY revenue DESC, 1, 2, 3 LIMIT 20;

CREATE MATERIALIZED VIEW important_stock AS
SELECT item, sum(order_count) AS orders FROM stock JOIN supplier USING (supplier) WHERE nation <= 5 GROUP BY item
HAVING sum(order_count) > (SELECT 2 * avg(order_count) FROM stock JOIN supplier USING (supplier) WHERE nation <= 5);

CREATE MATERIALIZED VIEW carrier_priority AS
SELECT line_count, count(*) FILTER (WHERE carrier IN (1, 2)) AS urgent, count(*) FILTER (WHERE carrier NOT IN (1, 2)) AS other
FROM orders JOIN order_line USING (w, d, o) WHERE entered <= delivered GROUP BY line_count;

CREATE MATERIALIZED VIEW orders_per_customer AS
SELECT orders, count(*) AS customers
FROM (SELECT count(o.o) AS orders FROM customer c
      LEFT JOIN orders o ON (o.w, o.d, o.customer) = (c.w, c.d, c.customer) AND carrier > 3 GROUP BY c.w, c.d, c.customer) counts
GROUP BY orders;

CREATE MATERIALIZED VIEW promotion_share AS
SELECT 100 * sum(CASE WHEN data LIKE 'a%' THEN amount ELSE 0 END) / (1 + sum(amount)) AS percent
FROM order_line JOIN item USING (item) WHERE delivered >= '2024-06-01';

CREATE MATERIALIZED VIEW small_quantities AS
SELECT sum(amount) / 2 AS yearly
FROM order_line JOIN (SELECT item, avg(quantity) AS mean FROM item JOIN order_line USING (item) WHERE data LIKE '%b' GROUP BY item) m
  USING (item)
WHERE quantity < mean;

CREATE MATERIALIZED VIEW idle_customers AS
SELECT nation, count(*) AS customers, sum(balance) AS balance FROM customer c
WHERE left(phone, 1) IN ('1', '2', '3', '4', '5', '6', '7') AND balance > (SELECT avg(balance) FROM customer WHERE balance > 0)
  AND NOT EXISTS (SELECT FROM orders o WHERE (o.w, o.d, o.customer) = (c.w, c.d, c.customer))
GROUP BY nation;
