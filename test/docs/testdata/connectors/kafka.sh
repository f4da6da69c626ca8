totals() {
	produce orders <<-'END'
		{"at": "2026-03-01T09:10:00Z", "shop": "north", "cents": 500}
		{"at": "2026-03-01T09:20:00Z", "shop": "south", "cents": 250}
		{"at": "2026-03-01T09:30:00Z", "shop": "north", "cents": 125}
		{"at": "2026-03-01T10:30:00Z", "shop": "north", "cents": 1}
	END
	until_idle
	follow
	expect consume totals <<-'END'
		north {"shop":"north","window_start":"2026-03-01T09:00:00Z","orders":2,"cents":625}
		south {"shop":"south","window_start":"2026-03-01T09:00:00Z","orders":1,"cents":250}
	END
}

clicks() {
	echo '{"page": "home"}' | produce clicks
	take >job.sql
	expect result "SELECT page, _timestamp > '2020-01-01' AS recent FROM clicks" <<-'END'
		page,recent
		home,t
	END

	cat >job.sql <<-'END'
		CREATE TABLE clicks (_key text, _headers text, page text, _topic text, _partition int, _offset bigint)
		  WITH (connector = 'kafka', brokers = '127.0.0.1:9092', topic = 'clicks');
	END
	expect result 'SELECT * FROM clicks' <<-'END'
		_key,_headers,page,_topic,_partition,_offset
		key,{},home,clicks,0,0
	END
}

forward() {
	printf 'short\n%01001d\n' 0 | produce incoming
	take >forward.sql
	run forward.sql
	expect consume small <<-'END'
		key short
	END
	printf 'key %01001d\n' 0 | expect consume large
}

mirror() {
	create_shop
	take >to_kafka.sql
	run to_kafka.sql
	pg 'delete from users where id = 2'
	run to_kafka.sql
	expect consume shop.public.users <<-'END'
		1 {"id":1,"name":"ada","password":"secret"}
		2
		2 {"id":2,"name":"bob","password":"secret"}
	END
}

debezium() {
	produce db.stock <<-'END'
		{"op": "c", "after": {"id": 1, "warehouse": "north", "quantity": 5}, "source": {"ts_ms": 1772355600000}}
		{"op": "c", "after": {"id": 2, "warehouse": "north", "quantity": 7}, "source": {"ts_ms": 1772355600000}}
		{"op": "u", "after": {"id": 2, "warehouse": "south", "quantity": 6}, "source": {"ts_ms": 1772355660000}}
	END
	take >stock.sql
	run stock.sql
	expect query 'select * from stock.totals order by 1' <<-'END'
		warehouse,units
		north,5
		south,6
	END

	# The text after the example promises these columns.
	cat >job.sql <<-'END'
		CREATE TABLE stock (id int PRIMARY KEY, warehouse text, quantity int, _source_time timestamptz, _offset bigint)
		  WITH (connector = 'kafka', brokers = 'localhost:9092', topic = 'db.stock', debezium = true);
	END
	expect result 'SELECT id, _source_time, _offset FROM stock' <<-'END'
		id,_source_time,_offset
		1,2026-03-01 09:00:00+00,0
		2,2026-03-01 09:01:00+00,2
	END
}
