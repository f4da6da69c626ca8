create_customers() {
	pg <<-'END'
		create table customers (id int primary key, country text);
		insert into customers values (1, 'de'), (2, 'de'), (3, 'fr');
	END
}

countries() {
	create_customers
	until_idle
	follow
	pg "update customers set country = 'it' where id = 3"
	run countries.sql
	expect pg 'select * from countries order by 1' <<-'END'
		de,2
		it,1
	END
}

resnapshot() {
	create_customers
	until_idle
	follow 3
	await_free_slots
	pg 'select pg_drop_replication_slot(slot_name) from pg_replication_slots where database = current_database()'
	pg 'delete from customers where id = 1'
	follow
	expect pg 'select * from countries order by 1' <<-'END'
		de,1
		fr,1
	END
}

# The server releases a slot a moment after the job has disconnected.
await_free_slots() {
	eventually pg 'select count(*) from pg_replication_slots where active and database = current_database()' <<-'END'
		0
	END
}

mirror() {
	create_shop
	take >to_postgres.sql
	run to_postgres.sql
	expect warehouse 'select id, name from shop_public.users order by 1' <<-'END'
		1,ada
		2,bob
	END
}
