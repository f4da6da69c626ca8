package file_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// follower polls and reads a source like the engine, with a manual clock.
type follower struct {
	*testing.T
	source file.Source
	path   string
	schema *arrow.Schema
	splits []connectors.Split
	now    time.Time
}

// follow writes a file and reads it to its end.
func follow(t *testing.T, name string, body []byte, watch time.Duration) *follower {
	f := &follower{T: t, path: write(t, name, body), schema: cols("n:int"), now: time.Now()}
	f.source = file.Source{URL: filepath.Dir(f.path), Watch: watch}
	f.append("")
	f.poll(true)
	return f
}

func (f *follower) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// append backdates the file after appending, so that no poll waits for its writer.
func (f *follower) append(s string) {
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	f.must(err)
	_, err = out.WriteString(s)
	f.must(errors.Join(err, out.Close(), os.Chtimes(f.path, time.Time{}, time.Now().Add(-time.Hour))))
}

// poll returns the number of new rows and the warnings.
func (f *follower) poll(starting bool) (rows int64, warnings string) {
	env := connectors.Env{Now: func() time.Time { return f.now }}
	found, err := f.source.Discover(f.Context(), connectors.DiscoverRequest{Env: env, Starting: starting,
		SkipLost: true, Known: connectors.Known{Splits: f.splits}})
	f.must(err)
	f.splits = nil
	for _, s := range found.Splits {
		warnings += s.Warning
		s.Position = cmp.Or(s.Position, s.Start)
		if !s.Ended {
			r, err := f.source.Open(f.Context(),
				connectors.OpenRequest{Env: env, Schema: f.schema, Split: s, Position: s.Position})
			f.must(err)
			for c, err := r.Read(f.Context()); !errors.Is(err, io.EOF); c, err = r.Read(f.Context()) {
				f.must(err)
				rows, s.Position = rows+c.Rows.NumRows(), c.After
				c.Rows.Release()
			}
			f.must(r.Close())
		}
		f.splits = append(f.splits, connectors.Split{ID: s.ID, Version: s.Version, Position: s.Position, Ended: true})
	}
	return rows, warnings
}

func (f *follower) expect(when string, starting bool, rows int64, named bool) {
	f.Helper()
	if n, warnings := f.poll(starting); n != rows || strings.Contains(warnings, f.path) != named {
		f.Fatalf("%s: %d rows and warnings %q, want %d rows and named = %t", when, n, warnings, rows, named)
	}
}

// editMiddle changes one letter in the middle of a file, and keeps its size and mtime.
func editMiddle(t *testing.T, path string, body []byte) {
	t.Helper()
	out, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	st, statErr := out.Stat()
	_, err = out.WriteAt([]byte("z"), int64(len(body)/2+bytes.Index(body[len(body)/2:], []byte("xxxx"))))
	if err := errors.Join(statErr, err, out.Close(), os.Chtimes(path, time.Time{}, st.ModTime())); err != nil {
		t.Fatal(err)
	}
}

func TestEditThatKeepsSizeAndTime(t *testing.T) {
	for name, body := range numbered(t, manyRows, "x") {
		t.Run(name+"/watched", func(t *testing.T) {
			f := follow(t, name, body, time.Second)
			f.must(os.Chmod(f.path, 0o640))
			f.expect("after chmod", false, 0, false)
			editMiddle(t, f.path, body)
			f.expect("after the edit", false, manyRows, true)
			f.expect("one poll later", false, 0, false)
		})
		t.Run(name+"/renamed", func(t *testing.T) {
			f := follow(t, name, body, time.Second)
			editMiddle(t, f.path, body)
			f.must(os.Rename(f.path, filepath.Join(f.source.URL, "new-"+name)))
			f.expect("after the edit", false, manyRows, true)
		})
		t.Run(name+"/between runs", func(t *testing.T) {
			f := follow(t, name, body, 0)
			editMiddle(t, f.path, body)
			if _, warnings := f.poll(true); !strings.Contains(warnings, f.path) {
				t.Errorf("the warnings %q do not name the file", warnings)
			}
		})
		t.Run(name+"/during the only run", func(t *testing.T) {
			path := write(t, name, body)
			o := open(t.Context(), t, path)
			var log strings.Builder
			env := connectors.Env{Log: slog.New(slog.NewTextHandler(&log, nil))}
			if _, err := o.rest(manyRows - 3000); err != nil {
				t.Fatal(err)
			}
			editMiddle(t, path, body)
			var err error
			if o.reader, err = o.source.Open(t.Context(), connectors.OpenRequest{Env: env, Schema: o.schema,
				Split: o.split, Position: o.at, MaxRows: 1000}); err == nil {
				defer o.reader.Close()
				_, err = o.rest(manyRows)
			}
			if report := fmt.Sprint(err, log.String()); !strings.Contains(report, path) {
				t.Errorf("neither the error nor the log names the file: %s", report)
			}
		})
	}
}

func TestEditOfGrowingArrowStream(t *testing.T) {
	const endOfStream = 8
	stream := func(rows int) []byte {
		b := numbered(t, rows, "x")["in.arrows"]
		return b[:len(b)-endOfStream]
	}
	a, b, c := stream(10_000), stream(11_000), stream(12_000)
	f := follow(t, "in.arrows", a, time.Second)
	f.append(string(b[len(a):]))
	f.expect("after an append", false, 1000, false)
	editMiddle(t, f.path, a)
	f.append(string(c[len(b):]))
	f.expect("after an edit and an append", false, 12_000, true)
}

func TestEditOfLargeGrowingLog(t *testing.T) {
	tier.Integration(t)
	const rows = 65 << 8
	line := "1," + strings.Repeat("x", 4<<10) + "\n"
	body := []byte("n,s\n" + strings.Repeat(line, rows))
	f := follow(t, "in.csv", body, time.Second)
	f.append(line)
	f.expect("after an append", false, 1, false)
	f.now = f.now.Add(time.Minute)
	f.expect("at the deadline of an intact file", false, 0, false)

	// The edit is not found at once, which shows that an append does not reread the file.
	editMiddle(t, f.path, body)
	for range 2 {
		f.append(line)
		f.expect("before the deadline", false, 1, false)
		f.now = f.now.Add(2 * time.Second)
	}
	restarted, idle := *f, *f
	restarted.now = f.now.Add(-time.Second)
	restarted.expect("at a restart", true, rows+3, true)
	idle.expect("at the deadline, without more appends", false, rows+3, true)
	f.append(line)
	f.expect("at the deadline, while growing", false, rows+4, true)
	f.append(line)
	f.expect("afterwards", false, 1, false)
	f.must(os.Remove(f.path))
	f.expect("deleted before the deadline", false, 0, true)
	f.expect("one poll later", false, 0, false)
}
