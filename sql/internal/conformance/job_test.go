package conformance

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/sqljob"
)

// Random queries are the views of a job over captured tables. The job stops after each step, so every
// operator has to restore its state from the bucket.
func TestRandomJobs(t *testing.T) {
	o, script := newOracle(t), ""
	inPostgres := func(statements ...string) {
		for _, s := range statements {
			if err := o.expected(s).err; err != nil {
				t.Fatalf("%s: %v", s, err)
			}
		}
	}
	for _, name := range tables {
		inPostgres("create table "+name+definition, "alter table "+name+" add id serial primary key")
		script += fmt.Sprintf("create table %s with (connector = 'postgres', url = '%s', table = '%[1]s', create = true);\n",
			name, o.url)
	}
	forEachSeed(o, 10, func(queries []string, steps [][]string) {
		text, folder := script, t.TempDir()
		for i, q := range queries {
			text += createView(fmt.Sprint("view", i), len(o.expected(q).columns), q) + ";\n"
		}
		for n, step := range steps {
			inPostgres(step...)
			options := run.Options{Bucket: folder, Partitions: 4, UntilIdle: true, Log: slog.New(slog.DiscardHandler)}
			if _, err := run.Run(t.Context(), sqljob.Parse("random.sql", text, nil), options); err != nil {
				t.Fatalf("%s\nstep %d: %v", text, n, err)
			}
			o.checkPublished(folder, queries, n)
		}
		inPostgres("select pg_drop_replication_slot(slot_name) from pg_replication_slots " +
			"where database = current_database()")
	})
}

func (o *oracle) checkPublished(folder string, queries []string, step int) {
	bucket, err := bucketurl.OpenExisting(o.t.Context(), folder)
	if err != nil {
		o.t.Fatal(err)
	}
	defer bucket.Close()
	db := sql.Open(sql.Options{Bucket: bucket})
	defer db.Close()
	for i, q := range queries {
		got := ask(o.t.Context(), db.Session(), fmt.Sprint("select * from random.view", i))
		if d := difference(o.expected(q), got, false); d != "" {
			o.t.Errorf("%s\nin a job after step %d: %s", q, step, d)
		}
	}
}
