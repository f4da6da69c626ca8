package inputs

import (
	"cmp"
	"context"
	"io"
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
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// partsReader plays the engine for a folder with a runtest.LargeParquet.
type partsReader struct {
	*testing.T
	ctx    context.Context
	source file.Source
	known  *connectors.Known
	seen   []int // by id
}

func newPartsReader(ctx context.Context, t *testing.T, url string) *partsReader {
	r := &partsReader{T: t, ctx: ctx, source: file.Source{URL: url, Metadata: true}, seen: make([]int, runtest.LargeRows)}
	if err := r.restart(); err != nil || len(r.known.Splits) != 4 {
		t.Fatalf("got the splits %v and the error %v, want 4 parts", r.known.Splits, err)
	}
	return r
}

// finish reads the rest, and checks that each row has been read once.
func (r *partsReader) finish() {
	for i := range r.known.Splits {
		r.read(i, runtest.LargeRows)
	}
	if least, most := slices.Min(r.seen), slices.Max(r.seen); least != 1 || most != 1 {
		r.Errorf("rows were read %d to %d times from %+v", least, most, r.known.Splits)
	}
}

// restart describes the source, and commits its splits.
func (r *partsReader) restart() error {
	req := connectors.DescribeRequest{Known: r.known, Starting: true, MayDivide: true, SkipLost: true}
	schema, splits, err := r.source.Describe(r.ctx, req)
	if err == nil && r.source.Watch > 0 {
		var found connectors.Discovery
		found, err = r.source.Discover(r.ctx, connectors.DiscoverRequest{Known: *r.known, Starting: true})
		if splits = found.Splits; len(found.Pinned) != len(splits) {
			r.Errorf("%d of %d parts are pinned", len(found.Pinned), len(splits))
		}
	}
	for i := range splits {
		s := &splits[i]
		s.Position = cmp.Or(s.Position, s.Start)
		s.Start, s.Replaces, s.Warning = "", "", ""
	}
	r.known = &connectors.Known{Schema: schema, Splits: splits}
	return err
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
	if err != nil {
		r.Fatal(err)
	}
	defer reader.Close()
	for chunks > 0 {
		c, err := reader.Read(r.ctx)
		if s.Ended = err == io.EOF; s.Ended {
			return
		} else if err != nil {
			r.Fatal(err)
		} else if c.Rows == nil {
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
}

// The file changes when one part is finished, one has begun, and two are unread.
func TestPartsFollowTheirFile(t *testing.T) {
	tier.Integration(t)
	body := runtest.LargeParquet(t)
	for _, steps := range []string{"restart", "touch", "rename", "hide show", "watch", "watch rename", "rename rename"} {
		t.Run(steps, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "a.parquet")
			if err := os.WriteFile(path, body, 0o600); err != nil {
				t.Fatal(err)
			}
			r := newPartsReader(t.Context(), t, dir)
			r.read(1, runtest.LargeRows)
			r.read(2, 1)
			for step := range strings.FieldsSeq(steps) {
				var err error
				was := path
				switch step {
				case "touch":
					err = os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0))
				case "watch":
					r.source.Watch = time.Second
				case "hide":
					path = filepath.Join(dir, ".hidden.parquet")
				case "rename", "show":
					path = filepath.Join(dir, "x"+filepath.Base(path))
				}
				if err := cmp.Or(err, os.Rename(was, path), r.restart()); err != nil {
					t.Fatal(err)
				}
			}
			r.finish()
		})
	}
}

func TestPartsOfAnObject(t *testing.T) {
	tier.Integration(t)
	store := mem.New()
	if err := store.Put(t.Context(), "a.parquet", runtest.LargeParquet(t)); err != nil {
		t.Fatal(err)
	}
	ctx := bucketurl.With(t.Context(), objstore.Scheme{Name: "far",
		Open: func(context.Context, objstore.Location) (objstore.Bucket, error) { return store, nil }})
	r := newPartsReader(ctx, t, "far://bucket/a.parquet")
	r.read(2, 4)
	r.finish()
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
