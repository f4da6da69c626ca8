package conntest

import (
	"slices"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// Row is a row of a Table. V is 0 if it is null or its column is gone.
type Row struct{ K, V int64 }

// Table is a table, topic or stream that others change while a job uses it. It is empty at first, and
// has the int64 columns k and v, of which k is any key. A change that the system cannot make is nil.
type Table struct {
	Write func(...Row) // for a source: adds rows, with v under its current name and type, if it exists
	Rows  func() []Row // for a sink: returns the current rows in any order

	Rename  func()                  // gives column v another name
	Drop    func()                  // removes column v
	Retype  func() (undo func())    // makes v a string
	Replace func()                  // puts an empty table with the same columns in its place
	Backup  func() (restore func()) // restore removes all later changes, as a restore or failover does
}

// change is one thing that others do to a table.
type change struct {
	name      string
	supported func(Table) bool
	kind      connectors.ChangeKind // of the error, unless the job follows
	survivors []int64               // the keys that remain of 1, 2 and 3
	mayFollow bool                  // even if the job has appended rows, and so cannot take any back
}

var changes = []change{
	{"rename", func(x Table) bool { return x.Rename != nil }, connectors.Renamed, []int64{1, 2, 3}, true},
	{"drop", func(x Table) bool { return x.Drop != nil }, connectors.Dropped, []int64{1, 2, 3}, false},
	{"retype", func(x Table) bool { return x.Retype != nil }, connectors.Retyped, []int64{1, 2, 3}, true},
	{"replace", func(x Table) bool { return x.Replace != nil }, connectors.Replaced, nil, false},
	{"restore", func(x Table) bool { return x.Backup != nil }, connectors.Diverged, []int64{1, 2}, false},
}

// later has the keys that are written after a change. They take a new history past the job's position.
var later = []int64{4, 5, 6, 7}

// eachChange runs test for every change that the table supports, while the job runs and while it is down.
func eachChange(t *testing.T, supports Table, test func(t *testing.T, c change, running bool)) {
	for _, c := range changes {
		if c.supported(supports) {
			t.Run(c.name+" while running", func(t *testing.T) { test(t, c, true) })
			t.Run(c.name+" while down", func(t *testing.T) { test(t, c, false) })
		}
	}
}

// provoke lets a job process the keys 1 to 3, makes the change, and adds the later keys. It returns the
// function that undoes a change of the type.
func (j *changingJob) provoke(c change, table Table, running bool, write func(...Row)) (undo func()) {
	j.start(run.Options{})
	write(rowsWithKeys(1, 2)...)
	j.mustReach(rowsWithKeys(1, 2))
	var restore func()
	if c.name == "restore" {
		restore = table.Backup()
	}
	write(rowsWithKeys(3)...)
	j.mustReach(rowsWithKeys(1, 2, 3))
	// A job can miss an output only if it knows that the output was published.
	j.awaitPublished()
	j.stop()
	if running {
		j.start(run.Options{})
		j.awaitStart()
	}
	switch c.name {
	case "rename":
		table.Rename()
	case "drop":
		table.Drop()
	case "retype":
		undo = table.Retype()
	case "replace":
		table.Replace()
	case "restore":
		restore()
	}
	write(rowsWithKeys(later...)...)
	if !running {
		j.start(run.Options{})
	}
	return undo
}

// ChangingSource checks that a job follows each change of a source's table correctly, or stops with a
// remedy that works. Open returns a new table at each call, and an endless source that reads all its rows.
func ChangingSource(t *testing.T, open func(*testing.T) (connectors.Source, Table)) {
	t.Helper()
	_, supports := open(t)
	eachChange(t, supports, func(t *testing.T, c change, running bool) {
		source, table := open(t)
		isChangelog := source.Capabilities().IsChangelog()
		sink := &memorySink{keyed: isChangelog}
		j := newChangingJob(t, source, sink, sink.rows)
		j.provoke(c, table, running, table.Write)

		current := rowsWithKeys(slices.Concat(c.survivors, later)...)
		change := j.await(current)
		if change == nil {
			// A changelog can take back the rows that are gone, but it cannot invent a dropped column.
			if !c.mayFollow && (!isChangelog || c.kind == connectors.Dropped) {
				t.Errorf("the job has continued, and has the rows %v", sink.rows())
			}
			return
		}
		j.checkKind(change, c)
		switch {
		case change.Kind == connectors.Dropped, change.Kind == connectors.Renamed:
			j.advises("remove the column")
			j.columns = []string{"k"}
			j.start(run.Options{AllowStateLoss: true})
			j.mustReachKeys(current)
		case isChangelog:
			j.advises("--resnapshot in")
			j.start(run.Options{Resnapshot: []string{"in"}, AllowStateLoss: change.Kind == connectors.Retyped})
			j.mustReach(current)
		case change.Kind == connectors.Retyped:
			j.advises("--fresh")
			sink.clear()
			j.start(run.Options{Fresh: true})
			j.mustReach(current)
		default:
			j.advises("on_loss")
			j.options = []sabot.SourceOption{sabot.SkipLost()}
			j.start(run.Options{})
			j.mustReadOn(table)
		}
	})
}

// mustReadOn checks that a job which may skip rows keeps its earlier rows, and reads new ones.
func (j *changingJob) mustReadOn(table Table) {
	j.awaitStart()
	table.Write(rowsWithKeys(8)...)
	tier.Wait(j.t, "a new row", func() bool {
		j.mustRun()
		return slices.Contains(j.result(), rowsWithKeys(8)[0])
	})
	if got := j.result(); !slices.Contains(got, rowsWithKeys(3)[0]) {
		j.t.Errorf("the job has lost its earlier rows: %v", got)
	}
}

// ChangingSink is like ChangingSource for a sink. If the sink has the key k, it gets a changing result.
func ChangingSink(t *testing.T, open func(*testing.T) (connectors.Sink, Table)) {
	t.Helper()
	_, supports := open(t)
	eachChange(t, supports, func(t *testing.T, c change, running bool) {
		sink, table := open(t)
		source := &memoryLog{}
		j := newChangingJob(t, source, sink, table.Rows)
		j.aggregates = len(sink.Capabilities().Key) > 0
		undo := j.provoke(c, table, running, source.write)

		all := rowsWithKeys(1, 2, 3, 4, 5, 6, 7)
		change := j.await(all)
		if change == nil {
			if c.kind == connectors.Dropped && !c.mayFollow {
				t.Error("the sink has added the dropped column again")
			}
			return
		}
		j.checkKind(change, c)
		switch change.Kind {
		case connectors.Dropped, connectors.Renamed:
			j.advises("remove the column")
			j.columns = []string{"k"}
			j.start(run.Options{AllowStateLoss: true})
			j.mustReachKeys(all)
		case connectors.Retyped:
			j.advises("change the type back")
			undo()
			j.start(run.Options{})
			j.mustReach(all)
		default:
			j.advises("--existing-output=adopt")
			if !j.aggregates { // the job has no copy of the rows that are gone
				all = rowsWithKeys(slices.Concat(c.survivors, later)...)
			}
			j.start(run.Options{Existing: "adopt"})
			j.mustReach(all)
			// The flag is needed only once.
			j.stop()
			source.write(rowsWithKeys(8)...)
			j.start(run.Options{})
			j.mustReach(append(all, rowsWithKeys(8)...))
		}
	})
}

func rowsWithKeys(keys ...int64) (rows []Row) {
	for _, k := range keys {
		rows = append(rows, Row{k, 10 * k})
	}
	return rows
}
