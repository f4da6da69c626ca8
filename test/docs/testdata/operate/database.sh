# capture runs a mirror, which leaves a slot, a publication and event triggers in the database.
capture() {
	pg 'create table users (id int primary key)'
	cat >shop.sql <<-'END'
		CREATE MIRROR db FROM (connector = 'postgres', url = '${PGURL}', create = true);
		CREATE MATERIALIZED VIEW members AS SELECT count(*) FROM users;
	END
	run shop.sql
}

inspect() {
	capture
	take | pg >slots.txt
	echo 1 | expect grep -c "^sabot_shop_$(pg 'select current_database()')_.*,f,[0-9]" slots.txt
}

remove() {
	count='select (select count(*) from pg_replication_slots where database = current_database()),
		(select count(*) from pg_publication), (select count(*) from pg_event_trigger)'
	capture
	echo 1,1,2 | expect pg "$count"
	take 3 | pg >drop.sql
	pg <drop.sql
	echo 0,0,0 | expect pg "$count"
}
