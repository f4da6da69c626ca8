package iceberg

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// setFields gives a table a new schema.
func setFields(t *testing.T, at *lake.Table, fields ...ice.NestedField) {
	t.Helper()
	must(t, at.Update(t.Context(), nil, []table.Update{
		table.NewAddSchemaUpdate(ice.NewSchema(len(at.Schemas()), fields...)), table.NewSetCurrentSchemaUpdate(-1)}))
}

// appendRows commits one file with the current columns of an unpartitioned table.
func appendRows(t *testing.T, at *lake.Table, rows ...string) {
	t.Helper()
	f := writeFile(t, at, partition{}, table.DataFileArgs{Schema: at.CurrentSchema()}, rows...)
	must(t, at.Commit(t.Context(), lake.Change{Added: []ice.DataFile{f}}))
}

// changingInput returns a table for conntest.ChangingSource.
func changingInput(t *testing.T) (Table, conntest.Table) {
	schema := schemaOf(t, "k int64; v int64")
	at := ready(t, &Sink{}, schema).Table
	handle := load(t, at)
	return at, conntest.Table{
		Write: func(rows ...conntest.Row) {
			var texts []string
			for _, r := range rows {
				values := []string{fmt.Sprint(r.K), fmt.Sprint(r.V)}
				texts = append(texts, strings.Join(values[:handle.CurrentSchema().NumFields()], "|"))
			}
			appendRows(t, handle, texts...)
		},
		Rename: func() {
			fields := handle.CurrentSchema().Fields()
			fields[1].Name = "w"
			setFields(t, handle, fields...)
		},
		Drop: func() { setFields(t, handle, handle.CurrentSchema().Field(0)) },
		Replace: func() {
			// A later version takes effect at once, so a running job never finds the table missing.
			other := ready(t, &Sink{}, schema).URL
			text, err := os.ReadFile(other + "/metadata/v1.metadata.json")
			must(t, err)
			must(t, handle.Storage.Put(t.Context(), at.URL+"/metadata/v50.metadata.json",
				objstore.Pieces{[]byte(strings.ReplaceAll(string(text), other, at.URL))}))
			must(t, handle.Load(t.Context()))
		},
		Backup: func() func() {
			id := handle.CurrentSnapshot().SnapshotID
			return func() {
				must(t, handle.Update(t.Context(), nil,
					[]table.Update{table.NewSetSnapshotRefUpdate(table.MainBranch, id, table.BranchRef, 0, 0, 0)}))
			}
		},
	}
}

func TestOthersChangeTheSource(t *testing.T) {
	tier.Integration(t)
	for name, source := range map[string]Source{
		"appends":   {},
		"changelog": {OnChange: Follow, Key: []string{"k"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conntest.ChangingSource(t, func(t *testing.T) (connectors.Source, conntest.Table) {
				var changes conntest.Table
				source.Table, changes = changingInput(t)
				source.Watch = 20 * time.Millisecond
				return source, changes
			})
		})
	}
}

func TestProbing(t *testing.T) {
	at, table := changingInput(t)
	source := following(at, "k")
	source.Watch = time.Hour
	conntest.Probing(t, source, table.Write)
}

func following(at Table, key ...string) Source {
	return Source{Table: at, Watch: 20 * time.Millisecond, OnChange: Follow, Key: key}
}

// Short runs follow a table that Sabot's sink upserts into and maintains. Two sources share its log.
func TestAJobFollowsUpserts(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	schema := schemaOf(t, "k int64; v int64; at timestamp")
	in, bucket := ready(t, &Sink{Key: []string{"k"}, KeepSnapshots: time.Nanosecond}, schema), mem.New()
	mirror, counts := Table{URL: t.TempDir()}, Table{URL: t.TempDir()}
	for n := range 14 { // includes a compaction
		at := fmt.Sprintf("2026-01-01T00:00:%02dZ", n)
		publish(t, in, uint64(n+1), schema, fmt.Sprint(100+n, "|0|", at), fmt.Sprint(n%3, "|", n%2, "|", at))
		if n%4 == 2 { // the next run finds a gap
			continue
		}
		job := sabot.NewJob("j")
		job.Source("keyed", following(in.Table, "k"), sabot.EventTime("at")).
			Sink("mirror", &Sink{Table: mirror, Key: []string{"k"}})
		job.Source("keyless", following(in.Table)).KeyBy("v").Aggregate("counts", sabot.Count().As("n")).
			Sink("out", &Sink{Table: counts, Key: []string{"v"}})
		_, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true})
		must(t, err)

		rows, byValue := contentOf(t, in.Table), map[string]int{}
		expect(t, mirror, rows...)
		for _, row := range rows {
			byValue[strings.Split(row, "|")[1]]++
		}
		var want []string
		for v, count := range byValue {
			want = append(want, fmt.Sprint(v, "|", count))
		}
		expect(t, counts, want...)
	}
}

// Copy-on-write deletes and inserts every row of a file.
func TestUnchangedRowsCancelOut(t *testing.T) {
	e, out, bucket := newOtherEngine(t), Table{URL: t.TempDir()}, mem.New()
	copyTable := func() (written int64) {
		job := sabot.NewJob("j")
		job.Source("in", following(e.at, "k")).Sink("out", &Sink{Table: out, Key: []string{"k"}})
		_, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true})
		must(t, err)
		expect(t, out, e.current()...)
		return rowsIn(slices.DeleteFunc(filesOf(t, out), func(f lake.File) bool { return !f.IsData() }))
	}
	e.merge(nil, nil, []int64{1, 2, 3, 4})
	copyTable()
	e.merge(byCopy, nil, []int64{2})
	files := len(filesOf(t, out))
	if written := copyTable(); written != 5 || len(filesOf(t, out)) != files+2 {
		t.Errorf("the sink has written %d rows, want the four of the table and one update", written)
	}
}

func TestDuplicateKeysStopTheJob(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, remedy := range []string{"remove the key", "--resnapshot in"} {
		in, out, bucket := load(t, ready(t, &Sink{}, schemaOf(t, "k int64; v int64")).Table), Table{URL: t.TempDir()}, mem.New()
		start := func(o run.Options, key ...string) error {
			job := sabot.NewJob("j")
			job.Source("in", following(Table{URL: in.Location()}, key...)).KeyBy("k").
				Aggregate("sums", sabot.Sum("v").As("v")).Sink("out", &Sink{Table: out, Key: []string{"k"}})
			o.Store, o.UntilIdle = bucket, true
			_, err := run.Run(t.Context(), job, o)
			return err
		}
		appendRows(t, in, "1|1")
		must(t, start(run.Options{}, "k"))
		valid := in.CurrentSnapshot()
		appendRows(t, in, "1|2")
		expectInvalid(t, start(run.Options{}, "k"), remedy)
		if remedy == "remove the key" {
			must(t, start(run.Options{Resnapshot: []string{"in"}}))
			expect(t, out, "1|3")
		} else {
			must(t, in.Commit(t.Context(), lake.Change{Parent: valid}))
			must(t, start(run.Options{Resnapshot: []string{"in"}}, "k"))
			expect(t, out, "1|1")
		}
	}
}
