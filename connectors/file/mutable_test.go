package file_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// inbox is a watched folder, either local or in a bucket.
type inbox struct {
	t      *testing.T
	ext    string
	order  file.Order
	dir    string
	bucket *shelf // nil: local
	clock  time.Time
}

// shelved is a source that knows the scheme of a shelf.
type shelved struct {
	file.Source
	bucket *shelf
}

func (s shelved) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	return s.Source.Describe(s.bucket.known(ctx), req)
}

func (s shelved) Discover(ctx context.Context, req connectors.DiscoverRequest) (connectors.Discovery, error) {
	return s.Source.Discover(s.bucket.known(ctx), req)
}

func (s shelved) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	return s.Source.Open(s.bucket.known(ctx), req)
}

func (b *inbox) Source() connectors.Discoverer {
	return shelved{file.Source{URL: b.dir, Watch: time.Second, Order: b.order}, b.bucket}
}

func (b *inbox) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// key returns the key of an object. Buckets refuse names that begin with a dot.
func (b *inbox) key(name string) string { return "in/" + strings.Replace(name, ".", "_", 1) + b.ext }

func (b *inbox) write(name string, body []byte) {
	if b.bucket != nil {
		b.must(b.bucket.Put(b.t.Context(), b.key(name), body))
		return
	}
	place(b.t, b.dir, name+b.ext, body)
	b.clock = b.clock.Add(time.Second) // long ago, so that no poll waits
	b.must(os.Chtimes(filepath.Join(b.dir, name+b.ext), b.clock, b.clock))
}

func (b *inbox) Put(name string, values ...int64) {
	csv, objects := "n\n", []string{}
	for _, v := range values {
		csv, objects = csv+fmt.Sprintln(v), append(objects, fmt.Sprintf(`{"n":%d}`, v))
	}
	rows := fromJSON(b.t, cols("n:int"), "["+strings.Join(objects, ",")+"]")
	switch b.ext {
	case ".csv":
		b.write(name, []byte(csv))
	case ".jsonl.gz":
		b.write(name, packed(b.t, ".gz", strings.Join(objects, "\n")))
	case ".parquet":
		b.write(name, parquetBytes(b.t, nil, rows))
	default:
		b.write(name, arrowBytes(b.t, false, rows))
	}
}

func (b *inbox) PutDamaged(name string) { b.write(name, []byte("\x1f\x8b damaged")) }

func (b *inbox) Rename(from, to string) {
	if b.bucket == nil {
		b.must(os.Rename(filepath.Join(b.dir, from+b.ext), filepath.Join(b.dir, to+b.ext)))
		return
	}
	body, _, err := b.bucket.Get(b.t.Context(), b.key(from))
	b.must(err)
	b.write(to, body)
	b.must(b.bucket.Delete(b.t.Context(), b.key(from)))
}

func TestAccidentsConform(t *testing.T) {
	tier.Integration(t)
	for ext, order := range map[string]file.Order{".csv": file.ByName, ".jsonl.gz": "", ".parquet": "", ".arrow": file.ByName} {
		t.Run("folder"+ext, func(t *testing.T) {
			conntest.Mutable(t, func(t *testing.T) conntest.Store {
				return &inbox{t: t, ext: ext, order: order, dir: t.TempDir(), clock: time.Now().Add(-time.Hour)}
			})
		})
		t.Run("bucket"+ext, func(t *testing.T) {
			conntest.Mutable(t, func(t *testing.T) conntest.Store {
				return &inbox{t: t, ext: ext, order: order, dir: "shelf://b/in/", bucket: &shelf{Bucket: mem.New()}}
			})
		})
	}
}

// Wildcards skip the working files of other tools, and the folders of table formats are refused.
func TestFoldersOfOtherTools(t *testing.T) {
	body := parquetBytes(t, nil, fromJSON(t, cols("n:int"), `[{"n":1}]`))
	for _, c := range []struct{ url, other, want string }{
		{"", "_temporary/0/b.parquet", "1 files"},
		{"**/*.parquet", "_temporary/0/b.parquet", "1 files"},
		{"*/*", "dt=1/_SUCCESS", "1 files"},
		{"{_old,dt=1}/*", "_old/b.parquet", "2 files"},
		{"", "metadata/notes.txt", "1 files"},
		{"", "_delta_log/0.json", "Delta Lake"},
		{"dt=1/a*", "_delta_log/0.json", "Delta Lake"},
		{"dt=1/a.parquet", "_delta_log/0.json", "1 files"},
		{"**/*.parquet", "metadata/v1.metadata.json", "Iceberg"},
		{"", "_spark_metadata/0", "Spark"},
	} {
		dir, b := t.TempDir(), &shelf{Bucket: mem.New()}
		for _, name := range []string{"dt=1/a.parquet", c.other} {
			place(t, dir, name, body)
			if err := b.Put(t.Context(), "in/"+name, body); err != nil {
				t.Fatal(err)
			}
		}
		for _, root := range []string{dir + "/", "shelf://b/in/"} {
			_, splits, err := file.Source{URL: root + c.url}.Describe(b.known(t.Context()),
				connectors.DescribeRequest{})
			if got := fmt.Sprint(len(splits), " files, ", err); !strings.Contains(got, c.want) {
				t.Errorf("%s with %s: %s, want %s", root+c.url, c.other, got, c.want)
			}
		}
	}
}
