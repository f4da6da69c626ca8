package jobs_test

import "testing"

func TestLookupsFromRowsThatChange(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = changingTable + `
		create table d (id int primary key, k int, note int)
			with (connector = 'file', url = 'd-*.jsonl', watch = '1s', order = 'name', debezium = true);
		create table names (k int, name text) with (connector = 'file', url = 'names.csv');
		create materialized view found as select d.note from t join d for system_time as of proctime() using (k);
		create materialized view padded as select t.id, coalesce(d.note, 0) note
			from t left join d for system_time as of proctime() using (k);
		create materialized view named as select id, name from t join names for system_time as of proctime() using (k);`
	write(t, "names.csv", "k,name\n1,a\n")
	write(t, "d-1.jsonl", upsertEvent(1, 1, 10)+upsertEvent(2, 1, 11))
	write(t, "t-1.jsonl", upsertEvent(1, 1, 0)+upsertEvent(2, 2, 0)+upsertEvent(3, 1, 0))
	play(t, script)
	expect(t, "padded", "id note", "1,10 1,11 2,0 3,10 3,11")

	write(t, "names.csv", "k,name\n1,b\n2,c\n")
	write(t, "d-2.jsonl", upsertEvent(1, 1, 20)+upsertEvent(2, 2, 21))
	write(t, "t-2.jsonl", upsertEvent(4, 1, 0)+upsertEvent(5, 1, 0))
	play(t, script)
	expect(t, "found", "note", "10 10 11 11 20 20")

	write(t, "t-3.jsonl", `{"op":"d","before":{"id":4}}`+"\n"+`{"op":"d","before":{"id":2}}`+"\n"+upsertEvent(3, 2, 0))
	play(t, script)
	expect(t, "found", "note", "10 11 20 21")
	expect(t, "padded", "id note", "1,10 1,11 3,21 5,20")
	expect(t, "named", "id name", "1,a 3,c 5,b")
}
