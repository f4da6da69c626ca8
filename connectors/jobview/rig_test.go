package jobview_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// database has the change log of two tables, t0 and t1, with the columns id and value.
type database struct {
	mu      sync.Mutex
	changes []conntest.TableChange
	open    []bool       // by change: its transaction goes on
	refresh func() error // fetches the changes of another process; may be nil
}

func (d *database) add(open bool, c conntest.TableChange) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changes, d.open = append(d.changes, c), append(d.open, open)
}

func (d *database) commit(changes ...conntest.TableChange) {
	for i, c := range changes {
		d.add(i < len(changes)-1, c)
	}
}

func (d *database) keep(changes int) { d.changes, d.open = d.changes[:changes], d.open[:changes] }

func put(table int, id, value any) conntest.TableChange {
	return conntest.TableChange{Table: table, Op: connectors.OpUpdate, ID: fmt.Sprint(id), Value: fmt.Sprint(value)}
}

// dbTable captures a table of a database. A position is a number of changes.
type dbTable struct {
	connectors.CaptureSource
	db    *database
	index int
}

func (t dbTable) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: fmt.Sprint("t", t.index), Capture: &connectors.Capture{Log: "db"}}
}

func (dbTable) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	var fields []arrow.Field
	for _, name := range []string{"id", "value"} {
		fields = append(fields, arrow.Field{Name: name, Type: arrow.BinaryTypes.String, Nullable: true})
	}
	return connectors.ChangeSchema(fields, []string{"id"}), []connectors.Split{{ID: "table"}}, nil
}

func (t dbTable) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	if t.db.refresh != nil {
		if err := t.db.refresh(); err != nil {
			return nil, err
		}
	}
	next, _ := strconv.Atoi(string(req.Tables[0].Position)) // 0 at first
	return &dbReader{t.db, req.Tables, next}, nil
}

type dbReader struct {
	*database
	tables []connectors.CapturedTable
	next   int
}

func (r *dbReader) Read(context.Context) (chunks []connectors.Chunk, err error) {
	if r.refresh != nil && r.next == len(r.changes) {
		if err := r.refresh(); err != nil {
			return nil, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	chunks = make([]connectors.Chunk, len(r.tables))
	if r.next == len(r.changes) {
		return chunks, nil
	}
	c := r.changes[r.next]
	r.next++
	for i, t := range r.tables {
		chunks[i].After = connectors.Position(fmt.Sprint(r.next))
		if t.Source.(dbTable).index == c.Table {
			row := strings.NewReader(fmt.Sprintf(`[{"id": %q, "value": %q}]`, c.ID, c.Value))
			chunks[i].Rows, _, err = array.RecordFromJSON(memory.DefaultAllocator, t.Schema, row)
			chunks[i].Changes.Ops = []string{c.Op}
		}
	}
	return chunks, err
}

func (r *dbReader) InTransaction() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.next > 0 && r.open[r.next-1]
}

func (*dbReader) Close() error { return nil }

// world is a bucket for jobs, and a database for them to read.
type world struct {
	t      *testing.T
	bucket objstore.Bucket
	db     database
}

func newWorld(t *testing.T) *world { return &world{t: t, bucket: mem.New()} }

// job compiles a script, which may read t0 and t1.
func (w *world) job(name, script string) *sabot.Job {
	job := sabot.NewJob(name)
	s := sqljob.New(job)
	for i, table := range []string{"t0", "t1"} {
		if strings.Contains(script, table) {
			s.Table(table, job.Source(table, dbTable{db: &w.db, index: i}))
		}
	}
	s.Exec(name+".sql", script)
	return job
}

func (w *world) options(o run.Options) run.Options {
	o.Store, o.Lanes, o.Partitions, o.Log = w.bucket, 2, 2, slog.New(slog.DiscardHandler)
	return o
}

// try runs a job until it is idle.
func (w *world) try(name, script string, o run.Options) error {
	o.UntilIdle = true
	_, err := run.Run(w.t.Context(), w.job(name, script), w.options(o))
	return err
}

func (w *world) run(name, script string, o run.Options) {
	w.t.Helper()
	if err := w.try(name, script, o); err != nil {
		w.t.Fatalf("job %s: %v", name, err)
	}
}

func (w *world) refuses(name, script string, o run.Options, reasons ...string) {
	w.t.Helper()
	err := w.try(name, script, o)
	for _, reason := range reasons {
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(fmt.Sprint(err), reason) {
			w.t.Fatalf("job %s: got %v, want an error of kind Invalid with %q", name, err, reason)
		}
	}
}

func (w *world) offline(job string) savepoint.Offline {
	return savepoint.Offline{Bucket: w.bucket, Job: job, Clock: clock.Real()}
}

func (w *world) save(job string) {
	w.t.Helper()
	if err := w.offline(job).Create(w.t.Context(), "id", "saved"); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) restore(job string) {
	w.t.Helper()
	if _, _, err := w.offline(job).Restore(w.t.Context(), "saved"); err != nil {
		w.t.Fatal(err)
	}
}

// rows returns the sorted rows of a view, as in "a 1, b 2".
func (w *world) rows(job, name string) string {
	w.t.Helper()
	rows, err := w.tryRows(job, name)
	if err != nil {
		w.t.Fatal(err)
	}
	return rows
}

func (w *world) tryRows(job, name string) (string, error) {
	v, err := view.Open(w.t.Context(), w.bucket, job)
	if err != nil {
		return "", err
	}
	defer v.Close()
	m, err := v.Find(name)
	if err != nil {
		return "", err
	}
	var columns, rows []string
	for _, f := range m.Schema.Fields() {
		columns = append(columns, f.Name)
	}
	for batch, err := range m.Scan(w.t.Context(), columns...) {
		if err != nil {
			return "", err
		}
		rows = append(rows, textOf(batch)...)
	}
	return strings.Join(slices.Sorted(slices.Values(rows)), ", "), nil
}

func (w *world) want(job, name, rows string) {
	w.t.Helper()
	if got := w.rows(job, name); got != rows {
		w.t.Fatalf("%s.%s has the rows %q, want %q", job, name, got, rows)
	}
}

func textOf(batch arrow.RecordBatch) (rows []string) {
	for i := 0; batch != nil && i < int(batch.NumRows()); i++ {
		var values []string
		for _, c := range batch.Columns() {
			values = append(values, view.Text(c, i))
		}
		rows = append(rows, strings.Join(values, " "))
	}
	return rows
}
