# events NAME writes a file with the lines on its input, each of which has a time in March 2026, a
# user and a kind.
events() {
	mkdir -p events
	{ echo at,who,kind && sed 's/^/2026-03-/'; } >"events/$1.csv"
}

funnel() {
	events 1 <<-'END'
		01T09:00:00Z,ada,view
		01T09:01:00Z,bob,view
		01T09:02:00Z,cat,view
		01T09:10:00Z,ada,cart
		01T09:11:00Z,bob,cart
		01T09:20:00Z,ada,buy
		01T15:00:00Z,dan,login
	END
	follow
	run funnel.sql
	expect query "select who, carted, bought from 'out/outcomes/*.csv' order by 1" <<-'END'
		who,carted,bought
		ada,t,t
		bob,t,f
		cat,f,f
	END
	expect query 'select * from funnel.drop_off' <<-'END'
		views,left_before_cart,left_before_buying
		3,1,1
	END
}

alerts() {
	pg "create table users (who text primary key, plan text); insert into users values ('ada', 'pro'), ('bob', 'free')"
	events 1 <<-'END'
		01T09:00:00Z,ada,error
		01T09:00:00Z,bob,error
		01T09:01:00Z,ada,error
		01T09:01:00Z,bob,error
		01T09:02:00Z,ada,error
		01T09:02:00Z,bob,error
		01T15:00:00Z,ada,login
	END
	follow
	run alerts.sql
	expect received <<-'END'
		[{"who":"ada","plan":"pro","window_start":"2026-03-01T09:00:00Z","errors":3}]
	END
}

late() {
	follow
	printf '01T09:00:00Z,ada,view\n02T09:00:00Z,ada,view\n' | events 1
	run late.sql
	printf '01T09:30:00Z,bob,view\n' | events 2
	run late.sql
	printf '05T09:00:00Z,ada,view\n' | events 3
	run late.sql
	printf '01T09:45:00Z,cat,view\n' | events 4
	run late.sql
	expect query 'select * from late.hourly order by 1' <<-'END'
		window_start,count
		2026-03-01 09:00:00+00,2
		2026-03-02 09:00:00+00,1
		2026-03-05 09:00:00+00,1
	END
	expect query "select at from 'out/too_late/*.csv'" <<-'END'
		at
		2026-03-01 09:45:00+00
	END
}

computed_time() {
	echo '{"who": "ada", "meta": {"millis": 1772355600500}}' >events.jsonl
	take >job.sql
	expect result 'SELECT who, at FROM events' <<-'END'
		who,at
		ada,2026-03-01 09:00:00.5+00
	END
}

clock() {
	printf 'id\n1\n2\n' >orders.csv
	cat >shop.sql <<-END
		CREATE TABLE orders WITH (connector = 'file', url = 'orders.csv', watch = '1s');
		$(take)
	END
	run shop.sql
	expect query "select updated_at = date_trunc('minute', updated_at) as whole_minute, count from shop.totals" <<-'END'
		whole_minute,count
		t,2
	END
}

arrival() {
	printf 'who,page\nada,home\nada,cart\n' >clicks.csv
	take >shop.sql
	run shop.sql
	expect query 'select page from shop.landings' <<-'END'
		page
		home
	END
}

changes() {
	printf '{"op":"u","after":{"id":1,"status":"%s"}}\n' new shipped shipped >orders.jsonl
	take >shop.sql
	run shop.sql
	expect query 'table shop.shipped' <<-'END'
		id
		1
	END
}

gaps() {
	printf 'sensor,at,level\na,2026-03-01 09:10:00,4\na,2026-03-01 11:20:00,6\n' >readings.csv
	take >shop.sql
	run shop.sql
	expect query 'select n, peak from shop.chart order by window_start' <<-'END'
		n,peak
		1,4
		0,4
		1,6
	END
}
