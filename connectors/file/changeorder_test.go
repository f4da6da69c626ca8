package file_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// changeFolder is a job that logs the changes of the column v in a watched folder of Debezium events.
type changeFolder struct {
	t       *testing.T
	in, out string
	options run.Options
	files   int
}

func newChangeFolder(t *testing.T) *changeFolder {
	options := run.Options{Store: mem.New(), UntilIdle: true}
	return &changeFolder{t: t, in: t.TempDir(), out: t.TempDir(), options: options}
}

// add writes the next file.
func (f *changeFolder) add(events ...string) {
	f.files++
	path := filepath.Join(f.in, fmt.Sprintf("%04d.jsonl", f.files))
	if err := os.WriteFile(path, []byte(strings.Join(events, "\n")+"\n"), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f *changeFolder) run() (run.Result, error) {
	job := sabot.NewJob("changes")
	job.Source("in", file.Source{
		URL: f.in + "/*.jsonl", Debezium: true, Key: []string{"id"}, Like: struct {
			ID int64
			V  *int64
		}{}, Watch: time.Millisecond,
	}).Changes().Sink("out", file.Sink{URL: f.out, Format: file.JSON})
	return run.Run(f.t.Context(), job, f.options)
}

// updateAt returns an event that sets v to its position. The times are the database's and Debezium's.
func updateAt(lsn, changed, emitted int) string {
	return fmt.Sprintf(`{"op":"u","after":{"id":1,"v":%d},"source":{"lsn":%[1]d,"ts_ms":%d},"ts_ms":%d}`,
		lsn, changed, emitted)
}

// updateFrom returns an event that sets v, with the given members in its source.
func updateFrom(v int, source string) string {
	return fmt.Sprintf(`{"op":"u","after":{"id":1,"v":%d},"source":{%s,"ts_ms":90}}`, v, source)
}

func TestChangesThatSeemOlder(t *testing.T) {
	const truncation = `{"op":"t","source":{"lsn":850,"ts_ms":85},"ts_ms":85}`
	for name, c := range map[string]struct {
		first, second []string
		stale         int64
		want, never   string // in the output
	}{
		"switchover to a clock that is behind": {
			first:  []string{updateAt(800, 80, 80), updateAt(900, 90, 90)},
			second: []string{updateAt(850, 85, 200)},
			want:   `"v":850`,
		},
		"switchover after a truncation": {
			first:  []string{updateAt(800, 80, 80), truncation},
			second: []string{updateAt(500, 50, 200)},
			want:   `"v":500`,
		},
		"replay by the connector": {
			first:  []string{updateAt(800, 80, 80), updateAt(900, 90, 90)},
			second: []string{updateAt(800, 80, 200)},
			stale:  1,
		},
		"SQL Server's positions": {
			first:  []string{updateFrom(2, `"change_lsn":"00000031:00000b10:000c"`)},
			second: []string{updateFrom(1, `"change_lsn":"00000031:00000af8:001f"`)},
			stale:  1,
			never:  `"v":1`,
		},
		"switchover to another MySQL server": {
			first:  []string{updateFrom(1, `"server_id":7,"file":"log.000412","pos":900`)},
			second: []string{updateFrom(2, `"server_id":8,"file":"log.000003","pos":150`)},
			want:   `"v":2`,
		},
		"out of order": {
			first:  []string{updateAt(900, 90, 90)},
			second: []string{updateAt(850, 85, 85)},
			stale:  1,
			never:  `"v":850`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newChangeFolder(t)
			var result run.Result
			for _, events := range [][]string{c.first, c.second} {
				f.add(events...)
				var err error
				if result, err = f.run(); err != nil {
					t.Fatal(err)
				}
			}
			var output string
			paths, _ := filepath.Glob(f.out + "/*.jsonl") // the pattern is valid
			for _, path := range paths {
				b, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				output += string(b)
			}
			isWrong := !strings.Contains(output, c.want) || (c.never != "" && strings.Contains(output, c.never))
			if isWrong || result.Stale != c.stale {
				t.Errorf("%d changes were skipped, want %d. The output is:\n%s", result.Stale, c.stale, output)
			}
		})
	}
}

// No sample shows the column, because the only file that has it is gone at the next start.
func TestColumnVanishesBetweenRuns(t *testing.T) {
	without := func(millis int) string {
		return fmt.Sprintf(`{"op":"u","after":{"id":1},"source":{"ts_ms":%d}}`, millis)
	}
	f := newChangeFolder(t)
	f.add(without(1))
	if _, err := f.run(); err != nil {
		t.Fatal(err)
	}
	// Samples cover the first records of a file.
	f.add(append(slices.Repeat([]string{without(2)}, 12_000), updateAt(1, 3, 3))...)
	if _, err := f.run(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(f.in, "0002.jsonl")); err != nil {
		t.Fatal(err)
	}
	f.add(without(4))
	for range 2 { // the stop commits nothing
		_, err := f.run()
		change, ok := errors.AsType[*connectors.ChangeError](err)
		if !ok || !strings.Contains(change.Detail, "a change at") {
			t.Fatalf("got %v, want a dropped column", err)
		}
	}
	f.add(updateAt(2, 5, 5))
	f.options.Resnapshot, f.options.AllowStateLoss = []string{"in"}, true
	if _, err := f.run(); err != nil {
		t.Errorf("after the remedy: %v", err)
	}
}
