CREATE TABLE sales (id int, k int, at timestamptz, WATERMARK FOR at AS at)
  WITH (connector = 'kafka', brokers = '${BROKERS}', topic = 'sales', format = 'json');
CREATE TABLE prices (k int PRIMARY KEY, price int) WITH (connector = 'postgres', url = '${URL}', table = 'prices');

CREATE MATERIALIZED VIEW priced AS SELECT id, price FROM sales s JOIN prices FOR SYSTEM_TIME AS OF s.at USING (k);
