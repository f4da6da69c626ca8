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
