package python_test

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestIdleSplitsNeedLittleMemory(t *testing.T) {
	w := newJob(t, "")
	for i := range 64 {
		appendLines(t, w.Dir, fmt.Sprint(i), fmt.Sprintf(`{"n":%d}`, i))
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "--bucket", w.Bucket(), "--memory", "256MiB", "--until-idle")
	cmd.Env = append(os.Environ(), conntest.JobVariable+`=create table src (n int)
			with (connector = 'python', handler = 'handlers:Lines', args.folder = '`+w.Dir+`');
		create materialized view v as select count(*), count(distinct n) as different from src`)
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "of memory") {
		t.Fatalf("%v\n%s", err, out)
	}
	wantRows(t, w, "table j.v", "64,64")
}

// neighbors has the splits of the handler Neighbors. Each interpreter has at least one of the others.
type neighbors struct {
	*testing.T
	folder string
	faulty *drained
	others []*drained
	blamed atomic.Bool // one of the others has counted a failure
	limit  []int64     // the rows that each of the others has
}

func openNeighbors(t *testing.T, class, fault, timeout string) *neighbors {
	n := &neighbors{T: t, folder: t.TempDir()}
	source := sourceOf(t, declare(t, "(n bigint)", fmt.Sprintf("handler = 'handlers:%s', args.fault = '%s', "+
		"args.marker = '%s/marker', timeout = '%s', poll_every = '10ms'", class, fault, n.folder, timeout)))
	schema, _, err := source.Describe(t.Context(), connectors.DescribeRequest{ColumnsOnly: true})
	check(t, err)
	check(t, os.WriteFile(n.folder+"/marker", nil, 0o644))
	check(t, os.WriteFile(n.folder+"/limit", nil, 0o644))
	req := connectors.OpenRequest{Schema: schema, SharedClient: new(connectors.SharedClients).Of("t")}
	req.Log = slog.New(slog.NewTextHandler(n, nil))
	for i := range runtime.GOMAXPROCS(0) {
		req.Split.ID = connectors.SplitID(fmt.Sprint(i))
		n.others = append(n.others, openSplit(t, source, req))
	}
	n.othersAdvance()
	req.Split.ID, req.Log = "faulty", nil
	n.faulty = openSplit(t, source, req)
	return n
}

// Write takes the log of the other splits.
func (n *neighbors) Write(line []byte) (int, error) {
	n.blamed.Store(true)
	return len(line), nil
}

// othersAdvance adds a row to each of the other splits, which must return it once.
func (n *neighbors) othersAdvance() {
	n.Helper()
	n.limit = append(n.limit, int64(len(n.limit)))
	check(n.T, os.Truncate(n.folder+"/limit", int64(len(n.limit))))
	for i, d := range n.others {
		d.readUntil(n.T, "the new row", func() bool { return len(d.rows) >= len(n.limit) })
		if d.err != nil || !slices.Equal(d.rows, n.limit) {
			n.Fatalf("split %d has the rows %v and the error %v, want %v", i, d.rows, d.err, n.limit)
		}
	}
}

func (n *neighbors) exists(name string) bool {
	_, err := os.Stat(filepath.Join(n.folder, name))
	return err == nil
}

// cure removes the fault, after which the faulty split must end with all of its rows.
func (n *neighbors) cure() {
	n.Helper()
	check(n.T, os.Remove(n.folder+"/marker"))
	n.faulty.readUntil(n.T, "the end", func() bool { return false })
	if n.faulty.err != io.EOF || !slices.Equal(n.faulty.rows, []int64{1, 2, 3}) {
		n.Errorf("rows %v, error %v", n.faulty.rows, n.faulty.err)
	}
}

func TestABlockedSplitDelaysNoOther(t *testing.T) {
	for _, class := range []string{"Neighbors", "AsyncNeighbors"} {
		t.Run(class, func(t *testing.T) {
			t.Parallel()
			n := openNeighbors(t, class, "blocks", "1h")
			n.faulty.readUntil(t, "the call to block", func() bool { return n.exists("blocked") })
			n.othersAdvance()
			n.cure()
		})
	}
}

func TestSplitsOutliveTheFaultOfANeighbor(t *testing.T) {
	for fault, phrase := range map[string]string{
		"raises":         "ValueError",
		"dies":           "in dies",
		"hangs":          "in hangs",
		"holds_the_lock": "has exceeded the timeout",
	} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			n := openNeighbors(t, "Neighbors", fault, map[bool]string{true: "1m", false: "2s"}[fault == "dies"])
			n.faulty.readUntil(t, "an outage", func() bool { return n.faulty.outage() != nil })
			if err := n.faulty.outage().Err; !strings.Contains(err.Error(), phrase) {
				t.Errorf("the error lacks %q: %v", phrase, err)
			}
			n.othersAdvance()
			n.cure()
			n.othersAdvance()
			// In the other cases, a call that is in progress cannot be told from the cause.
			if (fault == "raises" || fault == "hangs") && n.blamed.Load() {
				t.Error("another split has counted the failure")
			}
		})
	}
}

// An instance may hold receipts that it has yet to acknowledge, so it must outlive its neighbors.
func TestClosingASplitSparesItsNeighbors(t *testing.T) {
	t.Parallel()
	n := openNeighbors(t, "Neighbors", "blocks", "1h")
	n.faulty.readUntil(t, "the call to block", func() bool { return n.exists("blocked") })
	check(t, n.faulty.Close())
	check(t, os.Remove(n.folder+"/marker"))
	tier.Wait(t, "the generator to be closed, in an interpreter that lives on", func() bool { return n.exists("closed") })
	n.othersAdvance()
}
