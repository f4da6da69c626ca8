package sqljobs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sql/sqljob"
)

func runUntilIdle(b *testing.B, script string) {
	b.Helper()
	if _, err := run.Run(b.Context(), sqljob.Parse("j.sql", script, nil), run.Options{Bucket: "bucket", UntilIdle: true}); err != nil {
		b.Fatal(err)
	}
}

// Each iteration is a short run that changes one view.
func BenchmarkEditBesideViews(b *testing.B) {
	for _, views := range []int{50, 200} {
		b.Run(fmt.Sprint(views), func(b *testing.B) {
			b.Chdir(b.TempDir())
			if err := os.WriteFile("t.csv", []byte("k,a,b\nx,1,9\ny,2,3\n"), 0o644); err != nil {
				b.Fatal(err)
			}
			view := func(name string, n int) string {
				return fmt.Sprintf("create materialized view %s as select k, sum(a + %d) from t where b > %d group by k;", name, n, n%7)
			}
			script := "create table t (k text, a int, b int) with (connector = 'file', url = 't*.csv', watch = '1s');"
			for i := range views {
				script += view(fmt.Sprint("v", i), i)
			}
			runUntilIdle(b, script)
			for i := 0; b.Loop(); i++ {
				runUntilIdle(b, script+view("edited", views+i))
			}
		})
	}
}

// Each iteration is a short run of an unchanged job.
func BenchmarkStartWithColumns(b *testing.B) {
	for _, columns := range []int{25, 400} {
		b.Run(fmt.Sprint(columns), func(b *testing.B) {
			b.Chdir(b.TempDir())
			var names []string
			for i := range columns {
				names = append(names, fmt.Sprint("c", i))
			}
			rows := strings.Join(names, ",") + "\n" + strings.Repeat("1,", columns-1) + "1\n"
			if err := os.WriteFile("t.csv", []byte(rows), 0o644); err != nil {
				b.Fatal(err)
			}
			script := "create table t (" + strings.Join(names, " int, ") + ` int) with (connector = 'file', url = 't*.csv', watch = '1s');
				create table u (c2 int, c3 int) with (connector = 'file', url = 't*.csv', watch = '1s');
				create materialized view v as select * from t where c1 > 0;
				create materialized view joined as select v.*, u.c3 as other from v join u using (c2);`
			runUntilIdle(b, script)
			for b.Loop() {
				runUntilIdle(b, script)
			}
		})
	}
}
