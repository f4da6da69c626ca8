remove() {
	create_shop
	follow
	expect pg 'select (select count(*) from pg_replication_slots where database = current_database()),
		(select count(*) from pg_publication)' <<-'END'
		0,0
	END
}

repair() {
	create_shop
	follow 1
	run shop.sql
	follow
	run shop.sql
	expect sabot repair shop <<-'END'
		Carried out: --resnapshot users.
		No repair is pending. Request one with --resnapshot or --fresh.
	END
}
