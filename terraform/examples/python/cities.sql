-- Corrects the spelling of the city in each order.
SET params.input = 'input/*.jsonl';
SET params.output = 'output';

CREATE FUNCTION nearest_city(name text) RETURNS text
  LANGUAGE python IMMUTABLE STRICT WITH (handler = 'cities:nearest');

CREATE TABLE orders (id bigint, city text) WITH (connector = 'file', url = '${input}', watch = '1s');
CREATE TABLE corrected WITH (connector = 'file', url = '${output}', format = 'jsonl', roll_age = '1s');

INSERT INTO corrected SELECT id, nearest_city(city) AS city FROM orders;
