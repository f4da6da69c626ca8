sums() {
	follow 1
	start "$(take)"
	await listening
	follow
	await window_has_closed
	expect sums_of_north <<-'END'
		{"shop":"north","window_start":TIME,"cents":250}
	END
	stop
	metadata
}

# Only a later request closes the window.
window_has_closed() {
	curl -fsS -d '{"shop": "south", "cents": 1}' http://127.0.0.1:8080/orders && received | grep -q north
}

sums_of_north() { received | grep -o '{"shop":"north"[^}]*}' | sed 's/"20[^"]*"/TIME/'; }

# The options say that the column list may include both metadata columns.
metadata() {
	cat >declared.sql <<-'END'
		create table orders (_id text, shop text, _received timestamptz)
		  with (connector = 'http', listen = '127.0.0.1:8080', format = 'csv');
		create materialized view received as select * from orders;
	END
	start sabot run declared.sql
	await listening
	curl -fsS -H 'Idempotency-Key: a1' -d north http://127.0.0.1:8080/
	expect query "select _id, shop, _received > now() - interval '1 hour' as recent from declared.received" <<-'END'
		_id,shop,recent
		a1,north,t
	END
}
