package mysql_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	allconnectors "github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// The last sale follows all changes of the table, so only a heartbeat lets the job join it.
func TestVersionsFollowCommitTimes(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		dir := t.TempDir()
		db.Exec("create table prices (k int primary key, price int)", "insert into prices values (1, 10), (2, 10)")
		script := fmt.Sprintf(`create table prices with (connector = 'mysql', url = '%s', table = 'prices');
			create table sales (at timestamptz, k int, watermark for at as at)
				with (connector = 'file', url = '%s/*.csv', watch = '1s');
			create table priced with (connector = 'file', url = '%[2]s/out', format = 'jsonl');
			insert into priced select k, price from sales s left join prices for system_time as of s.at using (k)`, db.URL, dir)
		sell := func(file, rows string) {
			if err := os.WriteFile(filepath.Join(dir, file), []byte("at,k\n"+rows), 0o600); err != nil {
				t.Fatal(err)
			}
			job := sqljob.Parse("shop.sql", script, nil, allconnectors.Connectors()...)
			if _, err := run.Run(t.Context(), job, run.Options{Bucket: filepath.Join(dir, "state"), UntilIdle: true}); err != nil {
				t.Fatal(err)
			}
		}
		now := func() string { return db.Rows("select concat(utc_timestamp(6), 'Z')")[0] }
		sell("1.csv", "2001-01-01 00:00Z,1\n")
		db.Exec("update prices set price = 20 where k = 1", "delete from prices where k = 2")
		at := now()
		sell("2.csv", "2002-01-01 00:00Z,2\n"+at+",1\n"+at+",2\n"+now()+",0\n")
		got, err := query(t, "select k, price from '"+dir+"/out/*.jsonl' order by 1, 2")
		if want := "k,price\n1,10\n1,20\n2,10\n2,\n"; got != want || err != nil {
			t.Errorf("got %q and the error %v, want %q", got, err, want)
		}
	})
}
