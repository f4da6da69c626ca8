package python_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// drained is a reader of the column n, and what it has returned.
type drained struct {
	connectors.Reader
	rows     []int64
	position connectors.Position
	err      error
	skipped  atomic.Int64 // the time that its clock is ahead
}

func open(t *testing.T, options string) *drained {
	t.Helper()
	source := sourceOf(t, declare(t, "(n bigint)", options))
	schema, splits, err := source.Describe(t.Context(), connectors.DescribeRequest{})
	check(t, err)
	return openSplit(t, source, connectors.OpenRequest{Schema: schema, Split: splits[0]})
}

func openSplit(t *testing.T, source connectors.Source, req connectors.OpenRequest) *drained {
	t.Helper()
	d := &drained{}
	req.Now = func() time.Time { return time.Now().Add(time.Duration(d.skipped.Load())) }
	var err error
	d.Reader, err = source.Open(t.Context(), req)
	check(t, err)
	t.Cleanup(func() { d.Close() })
	return d
}

func (d *drained) outage() *connectors.Outage { return d.Reader.(connectors.Lagger).Lag().Outage }

// outlastPatience advances the clock during an outage. It returns false, so that readUntil continues.
func (d *drained) outlastPatience() bool {
	if d.outage() != nil {
		d.skipped.Add(int64(connectors.Patience))
	}
	return false
}

// readUntil reads until the reader has failed or ended, or a condition holds.
func (d *drained) readUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	tier.Wait(t, what, func() bool {
		var c connectors.Chunk
		if c, d.err = d.Read(t.Context()); c.Rows != nil {
			d.rows, d.position = append(d.rows, batch.Int64s(c.Rows.Column(0))...), c.After
			c.Rows.Release()
		}
		return d.err != nil || done()
	})
}

// faulty opens the handler Faulty, and reads until it reports an outage. cure removes the fault.
func faulty(t *testing.T, fault string) (d *drained, cure func()) {
	t.Parallel()
	marker := filepath.Join(t.TempDir(), "marker")
	check(t, os.WriteFile(marker, nil, 0o644))
	timeout := map[bool]string{true: "1s", false: "1m"}[fault == "hangs"]
	d = open(t, fmt.Sprintf("handler = 'handlers:Faulty', args.fault = '%s', args.marker = '%s', "+
		"args.password = 'hunter22', timeout = '%s', poll_every = '1ms'", fault, marker, timeout))
	d.readUntil(t, "an outage", func() bool { return d.outage() != nil })
	check(t, d.err)
	return d, func() { check(t, os.Remove(marker)) }
}

func TestAHandlerRestartsFromItsLastPosition(t *testing.T) {
	for _, fault := range []string{"retry", "refused", "raises", "hangs", "dies"} {
		t.Run(fault, func(t *testing.T) {
			d, cure := faulty(t, fault)
			if fault == "retry" || fault == "refused" { // these have no limit
				d.skipped.Store(int64(connectors.Patience))
				earlier := d.outage()
				d.readUntil(t, "another attempt", func() bool { return d.outage() != nil && d.outage() != earlier })
			}
			cure()
			d.readUntil(t, "the end", func() bool { return false })
			if d.err != io.EOF || !slices.Equal(d.rows, []int64{1, 2, 3}) {
				t.Errorf("rows %v, error %v", d.rows, d.err)
			}
		})
	}
}

func TestALastingFailureStopsTheJob(t *testing.T) {
	for fault, phrase := range map[string]string{
		"raises":   "ValueError: cannot log in with [args.password]",
		"hangs":    "has exceeded the timeout",
		"dies":     "has died",
		"no_pair":  "must yield (rows, position), but has yielded a value of type list",
		"no_list":  "must be a list of dictionaries",
		"no_dict":  "must be a dictionary, but is a value of type tuple",
		"no_json":  "a position must be a JSON value",
		"too_long": "at most 64 KiB",
		"no_key":   "has no PRIMARY KEY",
	} {
		t.Run(fault, func(t *testing.T) {
			d, _ := faulty(t, fault)
			d.readUntil(t, "the error", d.outlastPatience)
			for _, want := range []string{"handlers:Faulty.read", phrase, `handlers.py", line`, "in read"} {
				if !strings.Contains(d.err.Error(), want) {
					t.Errorf("the error lacks %q: %v", want, d.err)
				}
			}
			if sabot.KindOf(d.err) != sabot.Invalid || !slices.Equal(d.rows, []int64{1, 2}) {
				t.Errorf("rows %v, error of kind %s", d.rows, sabot.KindOf(d.err))
			}
		})
	}
}

// The memory limit applies to a whole process.
func TestALeakRestartsTheHandler(t *testing.T) {
	if _, err := os.Stat("/proc/self/statm"); err != nil {
		t.Skip("the memory of children is unknown")
	}
	w := newJob(t, "")
	w.Put("marker", "")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "--bucket", w.Bucket(), "--memory", "256MiB")
	cmd.Env = append(os.Environ(), conntest.JobVariable+`=create table src (n int) with (connector = 'python',
			handler = 'handlers:Faulty', args.fault = 'leaks', args.marker = '`+w.Dir+`/marker');
		create materialized view v as select count(*), sum(n) from src`)
	stderr, err := cmd.StderrPipe()
	check(t, err)
	check(t, cmd.Start())
	var log string
	for lines := bufio.NewScanner(stderr); lines.Scan(); log += lines.Text() + "\n" {
		if strings.Contains(lines.Text(), "MiB of memory") && strings.Contains(lines.Text(), "in leaks") {
			_ = os.Remove(w.Dir + "/marker") // it may have been reported before
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, log)
	}
	wantRows(t, w, "table j.v", "3,6")
}

func TestReadsDoNotHideFailedAcknowledgments(t *testing.T) {
	t.Parallel()
	d := open(t, "handler = 'handlers:NeverAcknowledges'")
	d.readUntil(t, "the error", func() bool {
		d.Reader.(connectors.CommitListener).Committed(d.position)
		return d.outlastPatience()
	})
	if !strings.Contains(d.err.Error(), "NeverAcknowledges.committed: KeyError") {
		t.Error(d.err)
	}
}

func TestAWriteThatYieldsIsAnError(t *testing.T) {
	t.Parallel()
	sink := sinkOf(t, declare(t, "", "handler = 'handlers:Generator'"))
	err := sink.Publish(t.Context(), connectors.NewOutput(connectors.OutputID{}, record(t, kv, "{}")))
	if err == nil || connectors.IsTransient(err) || !strings.Contains(err.Error(), "must not be a generator") {
		t.Error(err)
	}
}

func TestARowThatTheHandlerRefuses(t *testing.T) {
	w := newJob(t, `create table src (n int) with (connector = 'file', url = 'DIR/in', watch = '1s');
		create table dst with (connector = 'python', handler = 'handlers:Picky', args.folder = 'DIR/out');
		insert into dst select * from src;
		create materialized view v as select count(*) from src`)
	w.MaxBad = "10%"
	w.Put("policy", "")
	w.Put("in/1.csv", "n\n1\n-2\n3\n")
	w.Expect("run --until-idle", 2, `The sink "dst" cannot publish`, "no, thanks", "refuse(self, row)")
	wantRows(t, w, "table j.v", "3")

	w.Put("policy", "refuse")
	w.Expect("run --until-idle", 0)
	w.WantOutput(`{"n":1}`, `{"n":3}`)
	w.Expect("dead-letters ls", 0, "it is negative")

	w.Put("policy", "accept")
	w.Expect("dead-letters replay", 0, "Replayed 1 record")
	w.WantOutput(`{"n":-2}`, `{"n":1}`, `{"n":3}`)
}
