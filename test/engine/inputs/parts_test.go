package inputs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/s3test"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// partsReader plays the engine for a folder with a runtest.LargeParquet. It archives splits as soon
// as it may.
type partsReader struct {
	*testing.T
	ctx       context.Context
	source    file.Source
	mayDivide bool
	known     connectors.Known
	archive   []connectors.Split
	warnings  string
	seen      []int // by id

	bucket   objstore.Bucket // nil: the folder is local
	notified []string
	name     string // of the file
	intact   []byte
	body     []byte // what the file contains now
	clock    time.Time
}

// newPartsReader returns a reader for an empty folder, which is "local", in a "bucket", or in a
// bucket that sends "notifications".
func newPartsReader(t *testing.T, folder string, body []byte) *partsReader {
	r := &partsReader{T: t, ctx: t.Context(), mayDivide: true, seen: make([]int, runtest.LargeRows), name: "a.parquet",
		intact: body, clock: time.Now().Add(-time.Hour)}
	r.source = file.Source{URL: t.TempDir(), Metadata: true}
	switch folder {
	case "bucket":
		r.bucket, r.source.URL = mem.New(), "far://bucket/"
		r.ctx = bucketurl.With(r.ctx, objstore.Scheme{Name: "far",
			Open: func(context.Context, objstore.Location) (objstore.Bucket, error) { return r.bucket, nil }})
	case "notifications":
		r.source.URL = s3test.Start(t, fault.Model{}).URL("")
		var err error
		r.bucket, err = bucketurl.Open(r.ctx, r.source.URL)
		r.must(err)
		t.Cleanup(func() { r.must(r.bucket.Close()) })
	}
	return r
}

func (r *partsReader) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *partsReader) write(body []byte) {
	r.body = body
	if r.bucket != nil {
		r.must(r.bucket.Put(r.ctx, r.name, body))
		r.notified = append(r.notified, "s3://"+s3test.Bucket+"/"+r.name)
		return
	}
	r.must(os.WriteFile(filepath.Join(r.source.URL, r.name), body, 0o600))
	r.touch()
}

// touch backdates a local file, so that no poll waits for its writer.
func (r *partsReader) touch() {
	r.clock = r.clock.Add(time.Second)
	if r.bucket == nil {
		r.must(os.Chtimes(filepath.Join(r.source.URL, r.name), r.clock, r.clock))
	}
}

func (r *partsReader) rename(to string) {
	from := r.name
	r.name = to
	if r.bucket == nil {
		r.must(os.Rename(filepath.Join(r.source.URL, from), filepath.Join(r.source.URL, to)))
		return
	}
	r.write(r.body)
	r.must(r.bucket.Delete(r.ctx, from))
}

// play runs steps that are separated by spaces.
func (r *partsReader) play(steps string) {
	for step := range strings.FieldsSeq(steps) {
		switch step {
		case "upload":
			r.write(r.intact)
		case "truncate":
			r.write(r.intact[:len(r.intact)/2])
		case "damage": // the pages of one row group, in the third part
			body := slices.Clone(r.intact)
			clear(body[len(body)*50/100 : len(body)*60/100])
			r.write(body)
		case "replace": // with a file whose rows count as new
			r.intact = slices.Clone(r.intact)
			r.intact[bytes.LastIndex(r.intact, []byte("sabot"))] = 'S' // in the footer
			r.write(r.intact)
			clear(r.seen)
		case "touch":
			r.touch()
		case "rename":
			r.rename("x" + r.name)
		case "hide":
			r.rename("_" + r.name)
		case "watch":
			r.source.Watch = time.Second
		case "order":
			r.mayDivide = false
		case "start", "poll":
			r.list(step == "start")
		case "read":
			for i := range r.known.Splits {
				r.read(i, runtest.LargeRows)
			}
		case "begin": // one part is finished, one has begun, and two are unread
			r.read(1, runtest.LargeRows)
			r.read(2, 1)
		case "stumble": // the first part is finished, the second has begun, and the third meets the damage
			r.read(0, runtest.LargeRows)
			r.read(1, 1)
			r.read(2, runtest.LargeRows)
		default:
			r.Fatalf("unknown step %q", step)
		}
	}
}

// finish reads the rest. Each row must have been read once, and no part may be left.
func (r *partsReader) finish() {
	r.play("start read start read start start")
	if least, most := slices.Min(r.seen), slices.Max(r.seen); least != 1 || most != 1 {
		r.Errorf("rows were read %d to %d times, with the warnings %q", least, most, r.warnings)
	}
	want := 1
	if r.source.Watch > 0 {
		want = 0 // it is in the archive
	}
	if len(r.known.Splits) != want {
		r.Errorf("the manifest has the splits %+v, want %d", r.known.Splits, want)
	}
}

func (r *partsReader) archived(connectors.SplitID) iter.Seq2[connectors.Split, error] {
	return func(yield func(connectors.Split, error) bool) {
		for _, s := range r.archive {
			if !yield(s, nil) {
				return
			}
		}
	}
}

// list asks the source for its splits, and commits them.
func (r *partsReader) list(starting bool) {
	var found connectors.Discovery
	var err error
	r.known.Archived = r.archived("")
	if r.known.Schema == nil || r.source.Watch == 0 {
		req := connectors.DescribeRequest{Starting: true, MayDivide: r.mayDivide, SkipLost: true}
		if r.known.Schema != nil {
			req.Known = &r.known
		}
		r.known.Schema, found.Splits, err = r.source.Describe(r.ctx, req)
	} else {
		req := connectors.DiscoverRequest{Known: r.known, Starting: starting, MayDivide: r.mayDivide, SkipLost: true}
		req.Notifications = &connectors.Notifications{Objects: r.notified, Listed: r.clock, ArchivedNear: r.archived}
		found, err = r.source.Discover(r.ctx, req)
	}
	r.must(err)
	r.commit(found, starting)
}

func (r *partsReader) commit(found connectors.Discovery, starting bool) {
	isReplaced, listed := map[connectors.SplitID]bool{}, map[connectors.SplitID]connectors.Split{}
	for _, s := range found.Splits {
		isReplaced[s.Replaces], listed[s.ID] = true, s
	}
	if len(listed) != len(found.Splits) {
		r.Fatalf("an ID is listed twice: %+v", found.Splits)
	}
	kept := map[connectors.SplitID]connectors.Split{}
	for _, s := range r.known.Splits {
		switch {
		case !isReplaced[s.ID] && listed[s.ID].Version == s.Version:
			kept[s.ID] = s
		case !s.Ended && !(starting && isReplaced[s.ID]):
			r.Fatalf("%s is replaced or dropped while it may be read", s.ID)
		}
	}
	r.archive = slices.DeleteFunc(r.archive, func(s connectors.Split) bool {
		return isReplaced[s.ID] || slices.Contains(found.Gone, s.ID)
	})
	r.known.Splits = nil
	for _, n := range found.Splits {
		s, ok := kept[n.ID]
		if !ok {
			r.warnings += n.Warning
			s = connectors.Split{ID: n.ID, Version: n.Version, Bytes: n.Bytes, Bounded: true, After: n.After,
				Position: n.Start, Ended: n.Ended, Problem: n.Problem}
		}
		if r.source.Watch > 0 && s.Ended && s.Problem == "" && !slices.Contains(found.Pinned, s.ID) {
			r.archive = append(r.archive, connectors.Split{ID: s.ID, Version: s.Version, Position: s.Position, Ended: true})
		} else {
			r.known.Splits = append(r.known.Splits, s)
		}
	}
	slices.SortFunc(r.archive, func(a, b connectors.Split) int { return cmp.Compare(a.ID, b.ID) })
}

// read takes up to some chunks of a split.
func (r *partsReader) read(split, chunks int) {
	s := &r.known.Splits[split]
	if s.Ended {
		return
	}
	row, _ := r.known.Schema.FieldsByName(file.RowColumn)
	schema := arrow.NewSchema([]arrow.Field{r.known.Schema.Field(0), row[0]}, nil)
	reader, err := r.source.Open(r.ctx, connectors.OpenRequest{Schema: schema, Split: *s, Position: s.Position})
	if err == nil {
		defer reader.Close()
	}
	for err == nil && chunks > 0 {
		var c connectors.Chunk
		if c, err = reader.Read(r.ctx); c.Rows == nil {
			continue
		}
		numbers := batch.Int64s(c.Rows.Column(1))
		for k, id := range batch.Int64s(c.Rows.Column(0)) {
			r.seen[id]++
			if numbers[k] != id+1 {
				r.Fatalf("row %d has the number %d", id+1, numbers[k])
			}
		}
		c.Rows.Release()
		s.Position = c.After
		chunks--
	}
	s.Ended = err != nil
	if aside, ok := errors.AsType[*connectors.SetAside](err); ok {
		s.Problem, s.Interrupted = aside.Error(), aside.Interrupted
	} else if err != io.EOF {
		r.must(err)
	}
}

func TestPartsFollowTheirFile(t *testing.T) {
	tier.Integration(t)
	body := runtest.LargeParquet(t)
	for _, c := range []struct {
		steps   string
		splits  int    // in the manifest after the steps
		then    string // further steps
		warning string
	}{
		{"upload start begin start", 4, "", ""},
		{"upload start begin touch start", 4, "", "no checksum"},
		{"upload start begin rename start rename start", 4, "", "no checksum"},
		{"upload start begin hide start start", 1, "rename", "are lost"},
		{"upload start begin watch rename start", 4, "", "no checksum"},
		{"watch upload start begin poll", 4, "", ""},
		{"watch upload start begin rename read poll", 4, "", "no checksum"},
		{"watch upload start read poll", 0, "rename poll touch poll upload", ""},
		{"watch upload start read rename poll", 4, "", ""},
		{"watch upload start truncate read poll read poll", 1, "upload", "replaced before it was read"},
		{"watch upload start hide read poll poll", 0, "rename", "before it was read"},
		{"watch upload start replace read poll", 8, "", "replaced before it was read"},
		{"watch upload start begin replace read poll", 8, "", "replaced after only a part"},
		{"watch upload start begin replace start", 8, "", "replaced after only a part"},
		{"watch upload start read poll replace poll", 4, "", "replaced after it had been read"},
		{"watch damage start stumble upload read poll", 4, "", "no checksum"},
		{"watch damage start read poll", 1, "start read poll upload", ""},
	} {
		t.Run(c.steps, func(t *testing.T) {
			r := newPartsReader(t, "local", body)
			r.play(c.steps)
			if len(r.known.Splits) != c.splits {
				t.Errorf("the manifest has the splits %+v, want %d", r.known.Splits, c.splits)
			}
			r.play(c.then)
			r.finish()
			if !strings.Contains(r.warnings, c.warning) || (c.warning == "" && r.warnings != "") {
				t.Errorf("the warnings are %q, want %q", r.warnings, c.warning)
			}
		})
	}
}

var partSeeds = flag.Int("part-seeds", 12, "number of random histories of a divided file")

func TestPartsSurviveRandomAccidents(t *testing.T) {
	tier.Integration(t)
	body := runtest.LargeParquet(t)
	steps := strings.Fields("poll poll poll start read upload truncate touch rename hide")
	folders := []string{"local", "bucket", "local", "bucket", "local", "notifications"}
	for seed := range uint64(*partSeeds) {
		folder := folders[int(seed)%len(folders)]
		t.Run(fmt.Sprint(folder, seed), func(t *testing.T) {
			r, random := newPartsReader(t, folder, body), rand.New(rand.NewPCG(seed, 0))
			r.play("watch upload start")
			for range 16 {
				if n := len(r.known.Splits); n > 0 && random.IntN(2) == 0 {
					split, chunks := random.IntN(n), 1+random.IntN(12)
					t.Logf("%d chunks of split %d", chunks, split)
					r.read(split, chunks)
				}
				step := steps[random.IntN(len(steps))]
				t.Log(step)
				r.play(step)
			}
			r.play("upload rename")
			r.finish()
		})
	}
}

// A file that is copied into the folder is first seen without its footer.
func TestAFileIsDividedOnceItIsComplete(t *testing.T) {
	tier.Integration(t)
	body := runtest.LargeParquet(t)
	r := newPartsReader(t, "local", body)
	r.play("watch upload start")
	r.known.Splits = nil
	r.write(body[:len(body)-1])
	r.play("poll read upload poll")
	if len(r.known.Splits) != 4 {
		t.Errorf("got the splits %+v, want 4 parts", r.known.Splits)
	}
	r.finish()
}

func TestRepairedPartsWaitForEachOtherIfOrderMatters(t *testing.T) {
	tier.Integration(t)
	body := runtest.LargeParquet(t)
	for _, later := range []string{"", "rename read poll", "rename start"} {
		r := newPartsReader(t, "local", body)
		r.play("watch damage start read poll order upload poll " + later)
		for i := 1; i < 4; i++ {
			if s := r.known.Splits[i]; !slices.Equal(s.After, []connectors.SplitID{r.known.Splits[i-1].ID}) {
				t.Errorf("after %q, %s waits for %v, want the previous part", later, s.ID, s.After)
			}
		}
		r.finish()
	}
}

func TestPartsDependOnTheBacklogOfTheFirstTwin(t *testing.T) {
	tier.Integration(t)
	r := newPartsReader(t, "local", runtest.LargeParquet(t))
	r.play("watch upload")
	// The reader of this file still has it open.
	backlog := []connectors.Split{{ID: "deleted.parquet", Version: "1073741824 bytes", Bytes: 1 << 30}}
	count := func(known []connectors.Split, twins connectors.SharedClientFunc) int {
		req := connectors.DiscoverRequest{Known: connectors.Known{Splits: known}, MayDivide: true, Twins: twins}
		found, err := r.source.Discover(r.ctx, req)
		r.must(err)
		return len(found.Splits) - len(known)
	}
	var shared connectors.SharedClients
	defer shared.Close()
	got := []int{count(backlog, nil), count(nil, shared.Of("")), count(backlog, shared.Of(""))}
	if want := []int{1, 4, 4}; !slices.Equal(got, want) {
		t.Errorf("a busy source, an idle one and its busy twin get %v splits, want %v", got, want)
	}
}

func TestPartsMustFitIntoMemory(t *testing.T) {
	tier.Integration(t)
	path := filepath.Join(t.TempDir(), "in.parquet")
	if err := os.WriteFile(path, runtest.LargeParquet(t), 0o644); err != nil {
		t.Fatal(err)
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for limit, want := range map[int64]int{1 << 30: 4, 4 << 20: 1} {
		debug.SetMemoryLimit(limit)
		_, splits, err := file.Source{URL: path}.Describe(t.Context(), connectors.DescribeRequest{MayDivide: true})
		if err != nil || len(splits) != want {
			t.Errorf("within %d bytes: got %d splits and the error %v, want %d", limit, len(splits), err, want)
		}
	}
}
