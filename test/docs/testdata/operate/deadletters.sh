settings() {
	{ echo id && seq 200 && echo NA; } >orders.csv
	cat >shop.sql <<-END
		$(take)
		CREATE TABLE orders (id int) WITH (connector = 'file', url = 'orders.csv');
		CREATE MATERIALIZED VIEW total AS SELECT count(id) FROM orders;
	END
	run shop.sql
	expect query "select reason from 'bad/*.parquet'" <<-'END'
		reason
		"column ""id"": ""NA"" is not a valid integer"
	END
}
