-- The tables of all queries. Generated event times may be far ahead of the wall clock.
CREATE TABLE person (PRIMARY KEY (id), WATERMARK FOR dateTime AS dateTime - INTERVAL '4 seconds')
  WITH (connector = 'file', url = '${events}/person.parquet', event_time.ordered = true, event_time.max_future = '876000h');
CREATE TABLE auction (PRIMARY KEY (id), WATERMARK FOR dateTime AS dateTime - INTERVAL '4 seconds')
  WITH (connector = 'file', url = '${events}/auction.parquet', event_time.ordered = true, event_time.max_future = '876000h');
CREATE TABLE bid (WATERMARK FOR dateTime AS dateTime - INTERVAL '4 seconds')
  WITH (connector = 'file', url = '${events}/bid.parquet', event_time.ordered = true, event_time.max_future = '876000h');
CREATE TABLE side_input WITH (connector = 'file', url = '${events}/side_input.parquet');

CREATE TABLE result WITH (connector = 'file', url = '${output}', format = 'parquet');
CREATE TABLE changes WITH (connector = 'file', url = '${output}', format = 'parquet', changes = true);
CREATE TABLE folders WITH (connector = 'file', url = '${output}', format = 'parquet', partition_by = ARRAY['dt', 'hm']);
