package inputs

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// inputFolder is the input, the output and the bucket of a job that counts the rows of each id.
type inputFolder struct {
	t      *testing.T
	dir    string
	source string // in a YAML job; IN stands for the folder
	bucket objstore.Bucket
	clock  time.Time
}

const watchedSource = "file: {url: IN, watch: 15ms, settle: 2h, columns: {id: int64}}"

func newInputFolder(t *testing.T, source string) *inputFolder {
	f := &inputFolder{t: t, dir: t.TempDir(), source: source, bucket: mem.New(), clock: time.Now().Add(-time.Hour)}
	f.must(os.Mkdir(f.path(""), 0o755))
	return f
}

func (f *inputFolder) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *inputFolder) path(name string) string { return filepath.Join(f.dir, "in", name) }

// write changes a file in place. It backdates the file, so that no poll waits for more.
func (f *inputFolder) write(name, data string, flag int) {
	w, err := os.OpenFile(f.path(name), os.O_WRONLY|os.O_CREATE|flag, 0o644)
	f.must(err)
	_, err = w.WriteString(data)
	f.clock = f.clock.Add(time.Millisecond)
	f.must(errors.Join(err, w.Close(), os.Chtimes(f.path(name), f.clock, f.clock)))
}

func (f *inputFolder) put(name, data string) { f.write(name, data, os.O_TRUNC) }

func (f *inputFolder) append(name, data string) { f.write(name, data, os.O_APPEND) }

func (f *inputFolder) rename(from, to string) { f.must(os.Rename(f.path(from), f.path(to))) }

func gzipped(text string) string {
	var b strings.Builder
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text) // a Builder never fails
	_ = w.Close()
	return b.String()
}

func (f *inputFolder) job() *sabot.Job {
	return yamljob.Parse("job.yaml", fmt.Appendf(nil, `job: meters
sources: {in: {%s}}
operators: {counts: {from: in, key_by: [id], aggregate: {n: count()}}}
sinks: {out: {from: counts, file: {url: %q, format: jsonl, changes: true}}}`,
		strings.ReplaceAll(f.source, "IN", strconv.Quote(f.path(""))), filepath.Join(f.dir, "out")), nil)
}

func (f *inputFolder) run() (run.Result, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	opt := run.Options{Store: f.bucket, Lanes: 2, Checkpoint: 20 * time.Millisecond}
	opt.UntilIdle = strings.Contains(f.source, "watch")
	return run.Run(ctx, f.job(), opt)
}

// counts returns how often each id has been read, according to the published files.
func (f *inputFolder) counts() map[int]int {
	paths, err := filepath.Glob(filepath.Join(f.dir, "out", "*.jsonl"))
	f.must(err)
	counts := map[int]int{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		f.must(err)
		for line := range bytes.Lines(text) {
			var r struct{ ID, N int }
			f.must(json.Unmarshal(line, &r))
			counts[r.ID] = max(counts[r.ID], r.N)
		}
	}
	return counts
}

// expect runs the job. It must have read each id once, and show this warning, or none if it is empty.
func (f *inputFolder) expect(warning string, ids ...int) {
	f.t.Helper()
	res, err := f.run()
	f.must(err)
	want := map[int]int{}
	for _, id := range ids {
		want[id]++
	}
	if got := f.counts(); !maps.Equal(got, want) {
		f.t.Fatalf("the counts are %v, want %v\n%s", got, want, res.Warnings())
	}
	if got := res.Warnings(); !strings.Contains(got, warning) || (warning == "" && got != "") {
		f.t.Fatalf("the warnings are %q, want %q", got, warning)
	}
}

func (f *inputFolder) expectStop(text string) {
	f.t.Helper()
	if _, err := f.run(); sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), text) {
		f.t.Fatalf("the job ended with %v, want an Invalid error with %q", err, text)
	}
}

func TestFolderHoldsBackHalfALine(t *testing.T) {
	f := newInputFolder(t, watchedSource)
	f.put("a.csv", "id\n1000\n20")
	f.put("b.jsonl", `{"id":5}`)
	f.expect("a.csv is set aside", 5, 1000)
	f.append("a.csv", "00\n3")
	f.append("b.jsonl", "\n{\"id\":6}\n")
	f.expect("a.csv is set aside", 5, 6, 1000, 2000)
	f.source = strings.Replace(f.source, "2h", "1s", 1)
	f.expect("", 5, 6, 1000, 2000, 3)
	f.append("a.csv", "\n4") // the line end is not an empty row
	f.expect("", 5, 6, 1000, 2000, 3, 4)
	f.append("a.csv", "4\n")
	f.expect("line 5 of "+f.path("a.csv"), 5, 6, 1000, 2000, 3, 4, 44)
}

func TestFolderLosesPartOfAFile(t *testing.T) {
	f := newInputFolder(t, watchedSource)
	f.put("a.csv", "id\n1\n2")
	f.expect("set aside", 1)
	f.rename("a.csv", ".away")
	f.put("b.csv", "id\n3\n")
	f.expectStop("on_loss = 'skip'")
	f.source += ", on_loss: skip"
	f.expect("a.csv disappeared", 1, 3)
	f.append(".away", "\n")
	f.rename(".away", "c.csv")
	f.expect("a.csv disappeared", 1, 2, 3)
}

func TestFolderStartsWithADamagedFile(t *testing.T) {
	f := newInputFolder(t, "file: {url: IN, watch: 15ms}")
	f.put("a.csv.gz", gzipped("id\n1\n")[:12])
	f.put("b.csv", "id\n2\n")
	f.put("empty.csv", "")
	f.must(os.Symlink("b.csv", f.path("0-latest.csv")))
	f.expect("a.csv.gz is set aside", 2)
	f.put("a.csv.gz", gzipped("id\n1\n"))
	f.put("c.csv", "id\n3\n")
	f.must(errors.Join(os.Remove(f.path("0-latest.csv")), os.Symlink("c.csv", f.path("0-latest.csv"))))
	f.expect("", 1, 2, 3)
}

func TestFolderWithoutWatch(t *testing.T) {
	f := newInputFolder(t, "file: {url: IN, columns: {id: int64}}")
	f.put("a.csv", "id\n1\n")
	f.expect("", 1)
	f.append("a.csv", "2\n")
	f.rename("a.csv", ".away")
	f.put("b.csv.gz", gzipped("id\n3\n")[:12])
	f.expectStop("b.csv.gz")
	f.put("b.csv.gz", gzipped("id\n3\n"))
	f.expect("", 1, 3)
	f.rename("b.csv.gz", "c.csv.gz")
	f.rename(".away", "a.csv")
	f.expect("", 1, 2, 3)
	f.put("a.csv", "id\n4\n")
	f.expectStop("on_loss = 'skip'")
	f.source += ", on_loss: skip"
	f.expect("a.csv was replaced", 1, 2, 3, 4)
}

func TestFolderInTheArchive(t *testing.T) {
	checkArchivedFolder(t, newInputFolder(t, watchedSource), nil)
}

func TestFolderAfterABackfill(t *testing.T) {
	f := newInputFolder(t, "")
	f.put("../past.csv", "id\n5000\n")
	f.source = fmt.Sprintf("file: %q, then: {%s}", f.path("../past.csv"), watchedSource)
	checkArchivedFolder(t, f, []int{5000})
}

// checkArchivedFolder changes files that are in the archive. Ids are the rows of a backfill, which
// leaves one split in the manifest.
func checkArchivedFolder(t *testing.T, f *inputFolder, ids []int) {
	want := 1 + len(ids)
	f.must(os.Mkdir(f.path("old"), 0o755))
	for id := 1; id <= 600; id++ {
		f.put(fmt.Sprintf("old/%d.csv", id), fmt.Sprintf("id\n%d\n", id))
		ids = append(ids, id)
	}
	f.expect("", ids...)
	f.rename("old", ".away")
	f.expect("", ids...)
	f.rename(".away", "new")
	f.expect("", ids...)
	f.append("new/7.csv", "1000\n")
	f.expect("", append(ids, 1000)...)
	s, err := checkpoint.Inspect(t.Context(), f.bucket, "meters")
	f.must(err)
	if len(s.Splits) != want {
		t.Errorf("the manifest lists %d splits, want %d", len(s.Splits), want)
	}
}

func TestFolderIsReadInOrder(t *testing.T) {
	f := newInputFolder(t, "")
	for day, rows := range []int{30_000, 1, 9000, 1} {
		f.put(fmt.Sprintf("%d.csv", day), "day\n"+strings.Repeat(fmt.Sprintln(day), rows))
	}
	job := yamljob.Parse("job.yaml", fmt.Appendf(nil, "job: j\nsources: {in: {file: {url: %q, watch: 1s, order: name}}}\n"+
		"sinks: {out: {from: in, file: {url: %q, format: jsonl}}}", f.path(""), f.dir+"/out"), nil)
	_, err := run.Run(t.Context(), job, run.Options{Store: f.bucket, Lanes: 3, UntilIdle: true})
	f.must(err)
	paths, err := filepath.Glob(f.dir + "/out/*.jsonl")
	f.must(err)
	var rows []string
	for _, path := range paths {
		text, err := os.ReadFile(path)
		f.must(err)
		rows = append(rows, strings.Fields(string(text))...)
	}
	if len(rows) != 39_002 || !slices.IsSorted(rows) {
		t.Errorf("%d rows in the order %v", len(rows), slices.Compact(rows))
	}
}
