lookup() {
	printf 'id,currency\n1,EUR\n2,XXX\n' >orders.csv
	printf 'code,name\nEUR,euro\n' >currencies.csv
	take >shop.sql
	run shop.sql
	expect query 'select * from shop.named order by 1' <<-'END'
		id,name
		1,euro
		2,
	END
}

versions() {
	printf 'at,item\n2026-03-01T09:30:00Z,tea\n2026-03-01T10:30:00Z,tea\n2026-03-01T12:00:00Z,none\n' >sales.csv
	printf '{"op":"u","after":{"item":"%s","cents":%s,"changed":"2026-03-01T%s:00:00Z"}}\n' \
		tea 300 09 tea 350 10 coffee 400 12 >prices.jsonl
	take >shop.sql
	run shop.sql
	expect query 'select * from shop.priced order by 2' <<-'END'
		item,cents
		tea,300
		tea,350
	END
}
