records() {
	mkdir -p logs/2026/03
	echo '{"Records": [{"name": "login"}, {"name": "logout"}]}' | gzip >logs/2026/03/1.json.gz
	take >job.sql
	expect result 'SELECT * FROM trail' <<-'END'
		name
		login
		logout
	END
}

dms() {
	printf 'id,cents\n1,100\n2,200\n3,300\n' >load.csv
	printf 'Op,id,cents\nU,1,110\nU,1,120\nD,2,200\n' >changes.csv
	upload load.csv dms/shop/orders/LOAD00000001.parquet
	upload changes.csv dms/shop/orders/20260301-090000000.parquet
	take >dms.sql
	run dms.sql
	expect query 'select * from dms.orders order by 1' <<-'END'
		id,cents
		1,120
		3,300
	END
}

partitions() {
	mkdir -p out/dt=2026-01-01/region=eu
	query "copy (select 'home' as page) to 'out/dt=2026-01-01/region=eu/a.parquet'"
	take >job.sql
	expect result 'SELECT * FROM clicks' <<-'END'
		page,dt,region
		home,2026-01-01,eu
	END
}

# The order at 23:30 is in both the archive and the topic, and counts once.
archive() {
	printf 'at,shop,amount\n2026-02-28T23:30:00Z,north,1.5\n' >archive.csv
	upload archive.csv archive/orders/1.parquet
	produce orders <<-'END'
		{"at": "2026-02-28T23:30:00Z", "shop": "north", "amount": 1.5}
		{"at": "2026-03-01T00:30:00Z", "shop": "north", "amount": 2.5}
		{"at": "2026-03-01T02:00:00Z", "shop": "north", "amount": 9}
	END
	take >sales.sql
	run sales.sql
	expect query 'select * from sales.hourly order by 2' <<-'END'
		shop,window_start,sales
		north,2026-02-28 23:00:00+00,1.5
		north,2026-03-01 00:00:00+00,2.5
		north,2026-03-01 02:00:00+00,9
	END
}
