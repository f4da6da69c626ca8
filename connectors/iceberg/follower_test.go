package iceberg

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// replica applies the changelog of a table as the engine does, and compares it with the model at the end of each
// transaction.
type replica struct {
	t       *testing.T
	model   *otherEngine
	table   connectors.CapturedTable
	maxRows int

	rows   []string // sorted
	inside bool
	ops    map[string]int // the number of rows by operation
	log    bytes.Buffer
}

func newReplica(e *otherEngine, key ...string) *replica {
	source := Source{Table: e.at, Watch: time.Hour, OnChange: Follow, Key: key}
	schema, _, err := source.Describe(e.t.Context(), connectors.DescribeRequest{})
	must(e.t, err)
	return &replica{t: e.t, model: e, ops: map[string]int{},
		table: connectors.CapturedTable{Name: "in", Source: source, Schema: schema, Described: schema, Key: key}}
}

// read opens a reader at the position, and applies at most the given number of chunks. It reports whether the
// reader has caught up.
func (r *replica) read(chunks int) (caughtUp bool, err error) {
	r.t.Helper()
	reader, err := r.table.Source.OpenLog(connectors.LogRequest{Tables: []connectors.CapturedTable{r.table},
		MaxRows: r.maxRows, Env: connectors.Env{Log: slog.New(slog.NewTextHandler(&r.log, nil))}})
	must(r.t, err)
	defer reader.Close()
	if r.inside && !reader.InTransaction() {
		r.t.Fatal("a reader that is opened inside a transaction does not report it")
	}
	woken := make(chan struct{}, 1)
	reader.(connectors.Notifier).Notify(func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	for chunks > 0 {
		read, err := reader.Read(r.t.Context())
		switch {
		case err != nil:
			return false, err
		case read[0].After != "":
			r.inside = reader.InTransaction()
			r.apply(read[0])
			chunks--
		case reader.(connectors.Lagger).Lag().Empty():
			return true, nil
		default:
			<-woken
		}
	}
	return false, nil
}

func (r *replica) apply(c connectors.Chunk) {
	r.t.Helper()
	r.table.Position = c.After
	for i := 0; c.Rows != nil && i < int(c.Rows.NumRows()); i++ {
		op, row := c.Changes.Ops[i], formatRow(c.Rows, 3, i)
		r.ops[op]++
		key, _, _ := strings.Cut(row, "|")
		at := slices.IndexFunc(r.rows, func(other string) bool {
			return other == row || (r.table.Key != nil && strings.HasPrefix(other, key+"|"))
		})
		switch {
		case op == connectors.OpTruncate:
			r.rows = nil
		case op == connectors.OpInsert && at < 0:
			r.rows = append(r.rows, row)
		case op == connectors.OpDelete && at >= 0:
			r.rows = slices.Delete(r.rows, at, at+1)
		case op == connectors.OpInsert || r.table.Key == nil: // an equality delete may name any key
			r.t.Fatalf("cannot %s %s, given %q", op, row, r.rows)
		}
	}
	slices.Sort(r.rows)
	at, err := parseLogPosition(c.After)
	must(r.t, err)
	if c.Unordered != r.inside {
		r.t.Fatalf("at %s, Unordered is %t", c.After, c.Unordered)
	}
	if want := r.model.content(at.From.ID); !r.inside && !slices.Equal(r.rows, want) {
		r.t.Fatalf("at %s, the rows are %q, want %q", c.After, r.rows, want)
	}
}

// catchUp reads all changes, with a new reader after each number of chunks. It returns their rows by operation.
func (r *replica) catchUp(chunks int) map[string]int {
	r.t.Helper()
	r.ops = map[string]int{}
	for caughtUp := false; !caughtUp; {
		var err error
		caughtUp, err = r.read(chunks)
		must(r.t, err)
	}
	if want := r.model.current(); r.inside || !slices.Equal(r.rows, want) {
		r.t.Fatalf("at the end, the rows are %q, want %q", r.rows, want)
	}
	return r.ops
}

const allChunks = 1 << 30

func (r *replica) expectOps(want string) {
	r.t.Helper()
	if got := fmt.Sprint(r.catchUp(allChunks)); got != want {
		r.t.Errorf("got the changes %s, want %s", got, want)
	}
}

// Each history is followed by replicas that restart at every position, that fall behind, and that stop in the
// middle of a step while the table changes.
func TestFollowRandomHistories(t *testing.T) {
	seeds, changes := uint64(3), tier.Pick(8, 12)
	if tier.IsFull() {
		seeds, changes = 12, 30
	}
	for seed := range seeds {
		partitionBy := [][]string{nil, {"bucket(2, k)"}, {"p"}}[seed%3]
		t.Run(fmt.Sprint(seed, partitionBy), func(t *testing.T) {
			random, e := rand.New(rand.NewPCG(seed, 40)), newOtherEngine(t, partitionBy...)
			restarting := []*replica{newReplica(e), newReplica(e, "k")}
			lagging := []*replica{newReplica(e), newReplica(e, "k")}
			for _, r := range slices.Concat(restarting, lagging) {
				r.maxRows = 2
			}
			for range changes {
				e.changeRandomly(random)
				expect(t, e.at, e.current()...)
				for _, r := range restarting {
					r.catchUp(1)
				}
				for _, r := range lagging {
					_, err := r.read(random.IntN(7))
					must(t, err)
				}
			}
			for _, r := range lagging {
				r.catchUp(allChunks)
			}
		})
	}
}

func TestAStepReadsOnlyWhatHasChanged(t *testing.T) {
	e := newOtherEngine(t)
	e.merge(nil, nil, []int64{1, 2, 3, 4, 5})
	keyless, keyed := newReplica(e), newReplica(e, "k")
	both := func(want string) {
		t.Helper()
		keyless.expectOps(want)
		keyed.expectOps(want)
	}
	both("map[insert:5]")
	first := e.table.CurrentSnapshot().SnapshotID
	e.merge(byPosition, []int64{1}, []int64{2})
	both("map[delete:2 insert:1]")
	e.rollBack(first)
	both("map[delete:1 insert:2]")
	e.compact(true)
	both("map[]")
	e.merge(byPosition, []int64{1}, nil)
	e.expire() // the position's snapshot too
	both("map[delete:1]")

	old := e.files()[slices.IndexFunc(e.files(), func(f lake.File) bool { return f.IsData() })].FilePath()
	e.merge(byEquality, []int64{2}, []int64{3})
	keyless.expectOps("map[delete:2 insert:1]")
	must(t, os.Rename(old, old+".hidden"))
	keyed.expectOps("map[delete:2 insert:1]")
	if !strings.Contains(keyless.log.String(), "needs a scan") || keyed.log.Len() > 0 {
		t.Errorf("the warnings are %q without a key, and %q with one", &keyless.log, &keyed.log)
	}
	e.merge(byPosition, []int64{4}, nil)
	_, err := keyed.read(allChunks)
	expectInvalid(t, err, "restore the file")
	must(t, os.Rename(old+".hidden", old))
	keyed.expectOps("map[delete:1]")
}

func TestExpiryCausesANewRead(t *testing.T) {
	for name, change := range map[string]func(*otherEngine, *replica){
		"a gap": func(e *otherEngine, _ *replica) {
			e.merge(byPosition, []int64{1}, nil)
			e.merge(nil, nil, []int64{4})
		},
		"a deleted file": func(e *otherEngine, _ *replica) { e.merge(byCopy, []int64{1}, []int64{4}) },
		"within a step": func(e *otherEngine, r *replica) {
			e.merge(byCopy, []int64{1}, nil)
			r.maxRows = 1
			_, err := r.read(1)
			must(e.t, err)
			e.merge(nil, nil, []int64{4})
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newOtherEngine(t)
			e.merge(nil, nil, []int64{1, 2, 3})
			r := newReplica(e)
			r.expectOps("map[insert:3]")
			change(e, r)
			e.expire()
			r.expectOps("map[insert:3 truncate:1]")
			if !strings.Contains(r.log.String(), "copying a table again") {
				t.Errorf("the log is %q, want a warning", &r.log)
			}
		})
	}
}

func TestResnapshot(t *testing.T) {
	e := newOtherEngine(t)
	e.merge(nil, nil, []int64{1, 2})
	r := newReplica(e, "k")
	r.catchUp(1)
	r.table.Position = r.table.Source.Resnapshot(r.table.Position)
	r.expectOps("map[insert:2 truncate:1]")
}
