other_bucket() {
	printf 'shop,cents\nnorth,500\nnorth,125\n' >sales.csv
	cat >shop.sql <<-'END'
		CREATE MATERIALIZED VIEW totals WITH (history = '24h') AS
		SELECT shop, sum(cents) AS cents FROM 'sales.csv' GROUP BY 1;
	END
	sabot bucket create --bucket s3://sales
	run shop.sql --bucket s3://sales/state
	take >job.sql
	expect result 'SELECT * FROM totals' <<-'END'
		shop,cents
		north,625
	END
}
