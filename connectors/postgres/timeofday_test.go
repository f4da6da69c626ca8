package postgres_test

import "testing"

// A time column is copied as a time.
func TestTimeOfDay(t *testing.T) {
	s := newShop(t, `create table accounts (id time primary key, closes time(3));
		insert into accounts values ('00:00', null), ('12:34:56.000001', '24:00')`)
	s.source.Table = "accounts"
	s.expect("table accounts")
	s.Exec("update accounts set id = '24:00', closes = '01:02:03.5' where closes is null")
	s.expect("table accounts")
	s.same("select distinct pg_typeof(id)::text from result", "select 'time without time zone'")
}
