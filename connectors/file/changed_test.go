package file_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// numbered returns files of every format that have the rows 0 to n-1 in column "n" and are larger
// than the read-ahead. All values of the other column are c, which distinguishes two versions of
// the same size.
func numbered(t *testing.T, n int, c string) map[string][]byte {
	t.Helper()
	schema := cols("n:int", "s:text")
	var csv, jsonl bytes.Buffer
	csv.WriteString("n,s\n")
	var recs []arrow.RecordBatch
	for from := 0; from < n; from += 1000 {
		b := array.NewRecordBuilder(memory.DefaultAllocator, schema)
		for i := from; i < min(n, from+1000); i++ {
			text := fmt.Sprintf("%08d", i*7919%100_000_000) + strings.Repeat(c, 20)
			fmt.Fprintf(&csv, "%d,%s\n", i, text)
			fmt.Fprintf(&jsonl, `{"n":%d,"s":"%s"}`+"\n", i, text)
			b.Field(0).(*array.Int64Builder).Append(int64(i))
			b.Field(1).(*array.StringBuilder).Append(text)
		}
		recs = append(recs, b.NewRecordBatch())
		b.Release()
	}
	defer func() {
		for _, r := range recs {
			r.Release()
		}
	}()
	return map[string][]byte{"in.csv": csv.Bytes(), "in.jsonl": jsonl.Bytes(),
		"in.parquet": parquetBytes(t, nil, recs...),
		"in.arrow":   arrowBytes(t, false, recs...), "in.arrows": arrowBytes(t, true, recs...)}
}

// opened is a file that is being read.
type opened struct {
	*testing.T
	ctx    context.Context
	source file.Source
	schema *arrow.Schema
	split  connectors.Split
	reader connectors.Reader
	at     connectors.Position
}

func open(ctx context.Context, t *testing.T, url string) *opened {
	t.Helper()
	o := &opened{T: t, ctx: ctx, source: file.Source{URL: url}}
	schema, splits, err := o.source.Describe(ctx, connectors.DescribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	o.schema, o.split = schema, splits[0]
	if err := o.reopen(); err != nil {
		t.Fatal(err)
	}
	return o
}

func (o *opened) reopen() error {
	r, err := o.source.Open(o.ctx,
		connectors.OpenRequest{MaxRows: 1000, Schema: o.schema, Split: o.split, Position: o.at})
	if err == nil {
		o.Cleanup(func() { r.Close() })
		o.reader = r
	}
	return err
}

// rest reads to the end, or up to an error, and returns the number of rows.
func (o *opened) rest(most int) (rows int, err error) {
	for rows < most {
		c, err := o.reader.Read(o.ctx)
		if errors.Is(err, io.EOF) {
			return rows, nil
		}
		if err != nil {
			return rows, err
		}
		o.at = c.After
		rows += int(c.Rows.NumRows())
		for i := range int(c.Rows.NumRows()) {
			if text := c.Rows.Column(1); strings.HasSuffix(text.ValueStr(i), "yyy") {
				o.Errorf("a row of the new version is returned: %s", text.ValueStr(i))
			}
		}
		c.Rows.Release()
	}
	return rows, nil
}

const (
	manyRows   = 30_000  // more than a reader reads ahead
	objectRows = 130_000 // more than one block of an object
)

// A file that is truncated or rewritten while it is read never looks complete, and no row of the
// new version is returned.
func TestChangedWhileRead(t *testing.T) {
	tier.Integration(t)
	files, others := numbered(t, manyRows, "x"), numbered(t, manyRows, "y")
	for name, body := range files {
		for change, do := range map[string]func(path string) error{
			"truncated":   func(path string) error { return os.Truncate(path, int64(len(body)/2)) },
			"emptied":     func(path string) error { return os.Truncate(path, 0) },
			"overwritten": func(path string) error { return overwrite(path, others[name]) },
			"appended to": func(path string) error {
				return os.WriteFile(path, append(bytes.Clone(body), body...), 0o644)
			},
		} {
			t.Run(name+"/"+change, func(t *testing.T) {
				path := write(t, name, body)
				o := open(t.Context(), t, path)
				if _, err := o.rest(2000); err != nil {
					t.Fatal(err)
				}
				if err := do(path); err != nil {
					t.Fatal(err)
				}
				n, err := o.rest(manyRows)
				if err == nil || n > 1000 {
					t.Fatalf("%d more rows and %v, want at most the chunk that was read ahead, and an error", n, err)
				}
				if k := sabot.KindOf(err); k != sabot.Retry {
					t.Errorf("the error is of kind %s, want %s: Open decides whether the content differs: %v", k,
						sabot.Retry, err)
				}
				err = o.reopen()
				if sabot.KindOf(err) != sabot.Invalid ||
					!strings.Contains(err.Error(), "has changed since the job's first start") {
					t.Errorf("opened again: %v, want an Invalid error that says that the file has changed", err)
				}
			})
		}
	}
}

// overwrite writes into a file in place.
func overwrite(path string, body []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(body)
	return errors.Join(err, f.Close())
}

// If a file is replaced by renaming another one over it, the reader continues with the old file.
func TestRenamedOverWhileRead(t *testing.T) {
	for name, body := range numbered(t, manyRows, "x") {
		t.Run(name, func(t *testing.T) {
			path := write(t, name, body)
			o := open(t.Context(), t, path)
			if _, err := o.rest(2000); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(write(t, "new", []byte("new")), path); err != nil {
				t.Fatal(err)
			}
			if n, err := o.rest(manyRows); n != manyRows-2000 || err != nil {
				t.Errorf("%d more rows, %v, want %d of the file that was opened", n, err, manyRows-2000)
			}
			if err := o.reopen(); sabot.KindOf(err) != sabot.Invalid {
				t.Errorf("opened again: %v, want an Invalid error", err)
			}
		})
	}
}

// A file that has been read for some time counts as the same if its content is the same, even if its modification time and
// inode differ. If one byte differs, it is another file, even if its time has been set back.
func TestVersionsOfFiles(t *testing.T) {
	tier.Integration(t)
	for name, body := range numbered(t, manyRows, "x") {
		for _, c := range []struct {
			name string
			same bool
			do   func(path string) error
		}{
			{"touched", true, func(path string) error {
				return os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour))
			}},
			{"copied", true, func(path string) error {
				return errors.Join(os.Remove(path), os.WriteFile(path, body, 0o600))
			}},
			{"renamed", true, func(path string) error {
				return errors.Join(os.Rename(path, path+"2"), os.Rename(path+"2", path))
			}},
			{"changed in its middle", false, func(path string) error { return flip(path, len(body)/2) }},
			{"changed in its middle, its time set back", false, func(path string) error {
				st, err := os.Stat(path)
				return errors.Join(err, flip(path, len(body)/2), os.Chtimes(path, time.Time{}, st.ModTime()))
			}},
		} {
			t.Run(name+"/"+c.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { versionAfter(t, name, body, c.same, c.do) })
			})
		}
	}
}

// versionAfter changes a file that has been read for six seconds, and checks whether it counts as the same.
func versionAfter(t *testing.T, name string, body []byte, same bool, change func(path string) error) {
	path := write(t, name, body)
	o := open(t.Context(), t, path)
	if _, err := o.rest(2000); err != nil {
		t.Fatal(err)
	}
	time.Sleep(6 * time.Second)
	if _, err := o.rest(4000); err != nil {
		t.Fatal(err)
	}
	if err := change(path); err != nil {
		t.Fatal(err)
	}
	err := o.reopen()
	if same && err != nil {
		t.Errorf("opened again: %v", err)
	} else if !same && (sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "its content differs")) {
		t.Errorf("opened again: %v, want an Invalid error that names the content", err)
	}
	if !same {
		return
	}
	if n, err := o.rest(manyRows); n != manyRows-6000 || err != nil {
		t.Errorf("%d more rows, %v, want %d", n, err, manyRows-6000)
	}
	_, splits, err := o.source.Describe(t.Context(),
		connectors.DescribeRequest{Known: &connectors.Known{Schema: o.schema, Splits: []connectors.Split{o.split}}})
	if err != nil || splits[0].Version != o.split.Version {
		t.Errorf("described again: version %s, %v; it was %s", splits[0].Version, err, o.split.Version)
	}
}

// flip changes one byte of a file.
func flip(path string, at int) error {
	body, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	body[at] ^= 1
	return overwrite(path, body)
}

// If an object is replaced while it is read, no row of the new content is returned.
func TestObjectReplacedWhileRead(t *testing.T) {
	tier.Integration(t)
	bucket := mem.New()
	ctx := bucketurl.With(t.Context(), objstore.Scheme{Name: "shared", Form: "shared://bucket",
		Open: func(context.Context, objstore.Location) (objstore.Bucket, error) { return bucket, nil }})
	others := numbered(t, objectRows, "y")
	for name, body := range numbered(t, objectRows, "x") {
		for change, do := range map[string]func() error{
			"replaced":  func() error { return bucket.Put(ctx, name, others[name]) },
			"shortened": func() error { return bucket.Put(ctx, name, body[:len(body)/2]) },
			"deleted":   func() error { return bucket.Delete(ctx, name) },
		} {
			t.Run(name+"/"+change, func(t *testing.T) {
				if err := bucket.Put(ctx, name, body); err != nil {
					t.Fatal(err)
				}
				o := open(ctx, t, "shared://bucket/"+filepath.ToSlash(name))
				if _, err := o.rest(2000); err != nil {
					t.Fatal(err)
				}
				if err := do(); err != nil {
					t.Fatal(err)
				}
				n, err := o.rest(objectRows)
				whole := n == objectRows-2000 && err == nil // the old content had already been read completely
				text := strings.Contains("in.csv in.jsonl", name)
				if sabot.KindOf(err) != sabot.Retry && (text || !whole) {
					t.Errorf("%d more rows and %v, want an error of kind %s", n, err, sabot.Retry)
				}
				if err := o.reopen(); sabot.KindOf(err) != sabot.Invalid {
					t.Errorf("opened again: %v, want an Invalid error", err)
				}
			})
		}
	}
}

// At first, only the ends of a file have a checksum. After a touch, a text file is then accepted if the part that was read
// is unchanged. For other formats the error advises the user, unless nothing was read.
func TestTouchedSoon(t *testing.T) {
	for name, body := range numbered(t, manyRows, "x") {
		o := open(t.Context(), t, write(t, name, body))
		ends := append(bytes.Clone(body[:64<<10]), body[len(body)-64<<10:]...)
		o.split.Version = fmt.Sprintf("%d bytes, modified 2020-01-02T03:04:05Z, inode 1 of 2020-01-02T03:04:05Z, "+
			"checksum %016x", len(body), xxh3.Hash(ends))
		if err := o.reopen(); err != nil {
			t.Errorf("%s, touched before it was read: %v", name, err)
		}
		if n, err := o.rest(1); n == 0 || err != nil { // one chunk
			t.Fatal(n, err)
		}
		err := o.reopen()
		if !strings.Contains("in.csv in.jsonl", name) {
			if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "touch -d 2020-01-02T03:04:05Z") {
				t.Errorf("%s, touched: %v, want an Invalid error that says how to go on", name, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s, touched: %v", name, err)
		}
		o.at = connectors.Position(strings.Replace(string(o.at), " sum ", " sum 1", 1))
		if err := o.reopen(); sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "had read, differ") {
			t.Errorf("%s with another part that was read: %v, want an Invalid error that says so", name, err)
		}
	}
}
