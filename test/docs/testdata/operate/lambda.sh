messages() {
	take >shop.sql
	start sabot run shop.sql
	await listening
	curl -fsS -d '[{"shop": "north", "cents": 500}, {"shop": "north", "cents": 125}]' http://127.0.0.1:8080/
	expect query 'select * from shop.totals' <<-'END'
		shop,cents
		north,625
	END
}
