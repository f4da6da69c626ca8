package queries_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestCommentsAndKeysOfAJob(t *testing.T) {
	bucket, dir := mem.New(), t.TempDir()
	input := filepath.Join(dir, "1.csv")
	if err := os.WriteFile(input, []byte("city\nUlm\nUlm\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	runWith := func(comments string) error {
		script := comments + `create table sales (city text) with (connector = 'file', url = '` + dir + `/',
				format = 'csv', watch = '10ms');
			create materialized view copied as select * from sales;
			create materialized view cities as select city, count(*) as n from sales group by city`
		_, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, nil), run.Options{Store: bucket, UntilIdle: true})
		return err
	}
	if err := runWith("comment on column cities.n is 'old';"); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(input); err != nil { // a view that was built again would be empty
		t.Fatal(err)
	}
	if err := runWith("comment on materialized view cities is 'new';"); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]string{
		{"select n, obj_description('j.cities'::regclass) as v, " +
			"col_description('j.cities'::regclass, 2) as c from j.cities",
			"n,v,c 2,new,"},
		{"select table_name, column_name from information_schema.key_column_usage",
			"table_name,column_name cities,city"},
		{"create table t (a int); comment on table t is 'x'; comment on table t is null; " +
			"select obj_description('t'::regclass) is null as gone", "gone t"},
	} {
		if got, err := askBucket(t, bucket, c[0]); err != nil || got != c[1] {
			t.Errorf("%s: got %q, %v; want %q", c[0], got, err, c[1])
		}
	}
	for _, c := range [][2]string{
		{"comment on column cities.m is 'x';", `has no column "m"`},
		{"comment on table cities is 'x';", "use COMMENT ON MATERIALIZED VIEW"},
		{"comment on view towns is 'x';", `no table or view "towns"`},
	} {
		if err := runWith(c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %q", c[0], err, c[1])
		}
	}
}
