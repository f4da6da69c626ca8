structure() {
	mkdir -p in/region=eu
	cat >in/region=eu/1.csv <<-'END'
		date;origin;delay
		2026-03-01T09:00:00Z;SFO;30
		2026-03-01T09:10:00Z;SFO;90
		2026-03-01T09:20:00Z;SFO;NA
		2026-03-01T11:00:00Z;SFO;20
	END
	take >flights.yaml
	run flights.yaml --param 'input=in/**/*.csv'
	sabot run flights.yaml --param 'input=in/**/*.csv' --drain
	expect query "select origin, window_start, flights, worst from 'out/hourly/*.parquet'" <<-'END'
		origin,window_start,flights,worst
		SFO,2026-03-01 09:00:00+00,2,1.50
	END
}

mirror() {
	create_shop
	echo unused >shop.password
	sabot bucket create --bucket s3://lake
	take >lake.yaml
	run lake.yaml
	expect query "select * from 's3://lake/shop/public/users' order by 1" <<-'END'
		id,name
		1,ada
		2,bob
	END
}

# complete SOURCE RESULT [BEFORE [AFTER]] writes job.yaml around the operators of the next step: a
# source, an operator before and after them, and the view "result" of the operator RESULT.
complete() {
	cat >job.yaml <<-END
		job: job
		sources: {$1}
		operators:
		  $3
		$(take | sed 1d)
		  $4
		views: {result: {from: $2}}
	END
}

event_time() {
	cat >orders.jsonl <<-'END'
		{"id": 1, "lineItems": [{"shippedAt": "2026-03-01T09:10:00Z"}, {"shippedAt": "2026-03-01T10:10:00Z"}]}
	END
	complete 'orders: {file: orders.jsonl}' hourly '' \
		'hourly: {from: items, window: {tumbling: 1h}, aggregate: {items: count()}}'
	run job.yaml
	expect query 'select window_start, items from job.result order by 1' <<-'END'
		window_start,items
		2026-03-01 09:00:00+00,1
		2026-03-01 10:00:00+00,1
	END
}

latest_pane() {
	complete 'views: {file: {url: "in/*.csv", watch: 1s}, event_time: at}' total \
		'per_minute: {from: views, key_by: [page], window: {tumbling: 1m, lateness: 1h}, aggregate: {views: count()}}'
	mkdir in
	printf 'at,page\n2026-03-01T09:00:00Z,home\n2026-03-01T09:05:00Z,cart\n' >in/1.csv
	run job.yaml
	printf 'at,page\n2026-03-01T09:00:30Z,home\n' >in/2.csv
	run job.yaml
	expect query 'select * from job.result' <<-'END'
		page,views
		home,2
	END
}

aggregate() {
	printf 'customer,shop,cents\nada,north,50\nada,north,500\nada,south,5000\n' >orders.csv
	complete 'orders: {file: orders.csv}' spend
	run job.yaml
	expect query 'select * from job.result' <<-'END'
		customer,orders,cents,shops,expensive,large
		ada,3,5550,2,5500,1
	END
}

over() {
	cat >readings.csv <<-'END'
		at,device,kwh
		2026-03-01T09:00:00Z,a,10
		2026-03-01T09:30:00Z,a,12
		2026-03-01T11:00:00Z,a,17
	END
	complete 'readings: {file: readings.csv, event_time: at}' steps
	run job.yaml
	expect query 'select kwh, used, hourly_mean::float8 from job.result order by 1' <<-'END'
		kwh,used,hourly_mean
		10,,10
		12,2,11
		17,5,17
	END
}

join() {
	printf 'at,id\n2026-03-01T09:00:00Z,1\n2026-03-01T09:10:00Z,2\n' >orders.csv
	printf 'at,order_id,cents\n2026-03-01T09:30:00Z,1,500\n2026-03-01T11:00:00Z,2,250\n' >payments.csv
	take >paid.yaml
	run paid.yaml
	expect query "select * from 'out/*.csv' order by 1" <<-'END'
		id,cents
		1,500
		2,
	END
}

unnest() {
	printf '{"id": 1, "lineItems": ["tea", "cup"]}\n{"id": 2, "lineItems": []}\n' >orders.jsonl
	complete 'orders: {file: orders.jsonl}' items
	run job.yaml
	expect query 'select id, item, line from job.result order by id, line' <<-'END'
		id,item,line
		1,tea,1
		1,cup,2
		2,,
	END
}

functions() {
	printf 'email\nada@Example.com\nbob@example.com\n' >users.csv
	take >signups.yaml
	run signups.yaml
	expect query 'select * from signups.domains' <<-'END'
		domain,users
		example.com,2
	END
}
