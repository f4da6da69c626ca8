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

# The jobs get only the privileges on the page.
privileges() {
	create_customers
	create_shop
	database=$(pg 'select current_database()')
	user=sabot_$database
	pg "revoke all on database $database from public; grant connect on database $database to public"
	grant() { take "$1" | sed "s/ sabot\([ ;]\)/ $user\1/; s/database shop/database $database/" | pg; }
	export PLAIN="postgres://$user@${PGURL#*@}"
	connection="connector = 'postgres', url = '\${PLAIN}'"
	source="CREATE TABLE customers WITH ($connection, table = 'customers', publication = 'customers', create = true);"
	counts='SELECT country, count(*) AS customers FROM customers GROUP BY country'

	grant 3
	echo "$source CREATE MATERIALIZED VIEW counts AS $counts;" >reader.sql
	sabot check reader.sql >checked.txt
	if grep superuser checked.txt; then
		fail 'the user is no superuser'
	fi
	run reader.sql

	grant 6
	cat >writer.sql <<-END
		$source
		CREATE TABLE created (country text PRIMARY KEY, customers bigint) WITH ($connection, table = 'results.counts', create = true);
		INSERT INTO created $counts;
		CREATE TABLE countries (country text PRIMARY KEY, customers bigint) WITH ($connection, table = 'countries');
		INSERT INTO countries $counts;
	END
	cat >mirror.sql <<-END
		CREATE MIRROR shop FROM ($connection, publication = 'shop', create = true)
		  TO ($connection, table = 'results.{table}') WITH (tables = ARRAY['public.customers', 'public.users']);
	END
	pg <<-'END'
		create table countries (country text primary key, customers bigint);
		create table sabot_outputs (job text, run text, sink text, range text, number bigint not null,
			primary key (job, run, sink, range));
	END
	sabot check mirror.sql | sed -n '/run this SQL as a superuser/,/after.* enable always;$/p' | sed 1d | pg
	run mirror.sql
	grant 2
	run writer.sql
	pg "update customers set country = 'it' where id = 3"
	run writer.sql
	run mirror.sql
	expect pg 'table countries union all table results.counts union all
		select country, count(*) from results.customers group by 1 order by 1' <<-'END'
		de,2
		de,2
		de,2
		it,1
		it,1
		it,1
	END
}
