parameters() {
	pg 'create table orders (id int primary key); insert into orders values (1), (2)'
	take >counted.sql
	run counted.sql
	expect query 'select * from counted.total' <<-'END'
		count
		2
	END
}
