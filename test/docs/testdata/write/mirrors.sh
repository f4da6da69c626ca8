lake() {
	create_shop
	follow
	expect query "select * from 'lake/public/users' order by 1" <<-'END'
		id,name
		1,ada
		2,bob
	END
}

destinations() {
	create_shop
	mysql <<-'END'
		create table orders (id int primary key, cents int)
		insert into orders values (1, 500)
	END
	take >destinations.sql
	run destinations.sql
	expect warehouse 'select id, cents from shop.orders' <<-'END'
		1,500
	END
	expect consume shop.public.users <<-'END'
		1 {"id":1,"name":"ada","password":"secret"}
		2 {"id":2,"name":"bob","password":"secret"}
	END
}

history() {
	pg <<-'END'
		create table orders (id int primary key, cents int);
		create table events (id int primary key, kind text);
		insert into orders values (1, 500), (2, 700);
		insert into events values (1, 'login');
	END
	mysql <<-'END'
		create table orders (id int primary key, cents int)
		insert into orders values (1, 500)
	END
	follow
	cat >>history.sql <<-'END'
		CREATE MIRROR topics FROM (connector = 'mysql', url = '${MYSQL_URL}')
		  TO (connector = 'kafka', brokers = 'localhost:9092', topic = '{table}') WITH (soft_delete_column = 'gone');
		CREATE MIRROR lake FROM (connector = 'mysql', url = '${MYSQL_URL}')
		  TO (connector = 'iceberg', url = 'lake/{table}') WITH (soft_delete_column = 'gone', change_time_column = 'at');
	END
	run history.sql
	pg <<-'END'
		delete from orders where id = 1;
		delete from events;
	END
	mysql <<-'END'
		delete from orders
	END
	run history.sql
	expect query "select id, cents, _deleted from 'history/orders' order by _changed_at" <<-'END'
		id,cents,_deleted
		2,700,f
		1,500,t
	END
	expect query "select kind from 'history/events'" <<-'END'
		kind
		login
	END
	expect query "select cents from 'lake/orders' where gone and at > now() - interval '1 hour'" <<-'END'
		cents
		500
	END
	expect consume orders <<-'END'
		1 {"id":1,"cents":500,"gone":false}
		1 {"id":1,"cents":500,"gone":true}
	END
}

revenue() {
	pg <<-'END'
		create table customers (id int primary key, city text);
		create table orders (id int primary key, customer int, amount int);
		insert into customers values (1, 'Bonn'), (2, 'Ulm');
		insert into orders values (1, 1, 10), (2, 1, 5), (3, 2, 7);
	END
	cat >cities.sql <<-END
		CREATE MIRROR shop FROM (connector = 'postgres', url = '\${PGURL}', create = true)
		  TO (connector = 'iceberg', url = 'lake/{schema}/{table}');
		$(take)
	END
	run cities.sql
	expect query 'select * from cities.revenue order by 1' <<-'END'
		city,amount
		Bonn,15
		Ulm,7
	END
}

views() {
	pg <<-'END'
		create table orders (id int primary key, amount int);
		insert into orders values (1, 10), (2, 5);
	END
	follow
	run views.sql
	expect query 'table shop.total' <<-'END'
		amount
		15
	END
}

copied() {
	pg <<-'END'
		create table orders (id int primary key, city text, amount int);
		insert into orders values (1, 'Bonn', 10), (2, 'Bonn', 5), (3, null, 7);
		create schema reports;
		create view reports.revenue as select city, sum(amount) as amount from orders group by city;
	END
	follow
	run reports.sql
	expect pg 'select * from live.revenue order by 1' <<-'END'
		Bonn,15
		,7
	END
}
