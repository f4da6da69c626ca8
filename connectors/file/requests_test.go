package file_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/internal/storage/remotefile"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// distantFiles is a folder in a bucket whose requests all take the same time. It needs a synctest
// bubble.
type distantFiles struct {
	*testing.T
	*fault.Network
	ctx    context.Context // without a cache
	store  objstore.Bucket // without the network
	source file.Source
	opened int // handles of the bucket

	predicate *connectors.Predicate
}

func newDistantFiles(t *testing.T, extension string, n int, body []byte) *distantFiles {
	d := &distantFiles{T: t, Network: fault.NewNetwork(fault.Fixed(25 * time.Millisecond)), store: mem.New()}
	d.source = file.Source{URL: "far://bucket/in/", Avro: avro.Files{}}
	d.ctx = bucketurl.With(t.Context(), objstore.Scheme{Name: "far",
		Open: func(context.Context, objstore.Location) (objstore.Bucket, error) {
			d.opened++
			return d.Bucket(d.store), nil
		}})
	for i := range n {
		d.put(fmt.Sprintf("in/%03d.%s", i, extension), body)
	}
	return d
}

func (d *distantFiles) put(key string, body []byte) {
	if err := d.store.Put(d.ctx, key, body); err != nil {
		d.Fatal(err)
	}
}

func (d *distantFiles) describe(ctx context.Context) (*arrow.Schema, []connectors.Split) {
	d.Helper()
	schema, splits, err := d.source.Describe(ctx, connectors.DescribeRequest{})
	if err != nil {
		d.Fatal(err)
	}
	return schema, splits
}

// read reads splits one after the other, as a lane does, and counts the rows up to an error.
func (d *distantFiles) read(ctx context.Context, schema *arrow.Schema, splits []connectors.Split) (int, error) {
	var shared connectors.SharedClients
	defer shared.Close()
	rows := 0
	for i, split := range splits {
		r, err := d.source.Open(ctx, connectors.OpenRequest{Schema: schema, Split: split, Upcoming: splits[i+1:],
			Predicate: d.predicate, SharedClient: shared.Of("in")})
		if err != nil {
			return rows, err
		}
		for err == nil {
			var c connectors.Chunk
			if c, err = r.Read(ctx); c.Rows != nil {
				rows += int(c.Rows.NumRows())
				c.Rows.Release()
			}
			if len(c.Bad) > 0 {
				d.Errorf("%s has a bad record: %s", split.ID, c.Bad[0].Reason)
			}
		}
		r.Close()
		if err != io.EOF {
			return rows, err
		}
	}
	return rows, nil
}

func (d *distantFiles) mustRead(ctx context.Context, schema *arrow.Schema, splits []connectors.Split, want int) {
	d.Helper()
	if rows, err := d.read(ctx, schema, splits); rows != want || err != nil {
		d.Fatalf("%d rows and %v, want %d", rows, err, want)
	}
}

// atMost checks the requests since the last call.
func (d *distantFiles) atMost(reads, trips int, bytes int) {
	d.Helper()
	if s := d.Stats(); s.Reads() > reads || s.Trips > trips || s.Read > int64(bytes) {
		d.Errorf("%d reads, %d trips and %d bytes, want at most %d, %d and %d", s.Reads(), s.Trips, s.Read,
			reads, trips, bytes)
	}
	d.Reset()
}

// inAllFormats returns files by their extension. They have n rows of a number and a random text of
// the given length, in row groups and batches of an eighth.
func inAllFormats(t *testing.T, n, length int) map[string][]byte {
	schema, rng := cols("n:int", "s:text"), rand.New(rand.NewPCG(1, 2))
	var csv, jsonl, container bytes.Buffer
	csv.WriteString("n,s\n")
	w, err := avro.Files{}.NewWriter(&container, schema)
	if err != nil {
		t.Fatal(err)
	}
	var batches []arrow.RecordBatch
	var rows []row
	text := make([]byte, length)
	for i := range n {
		for k := range text {
			text[k] = byte('?' + rng.IntN(28))
		}
		fmt.Fprintf(&csv, "%d,%s\n", i, text)
		fmt.Fprintf(&jsonl, `{"n":%d,"s":"%s"}`+"\n", i, text)
		if rows = append(rows, row{i, string(text)}); len(rows) == n/8 {
			batches, rows = append(batches, table(t, schema, rows...)), nil
			err = errors.Join(err, w.Write(batches[len(batches)-1]))
		}
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	plain := []parquet.WriterProperty{parquet.WithDictionaryDefault(false)}
	return map[string][]byte{"csv": csv.Bytes(), "jsonl": jsonl.Bytes(), "avro": container.Bytes(),
		"parquet": parquetBytes(t, plain, batches...), "arrow": arrowBytes(t, false, batches...),
		"arrows": arrowBytes(t, true, batches...)}
}

func forEachFormat(t *testing.T, files map[string][]byte, n int, test func(d *distantFiles, body []byte)) {
	for extension, body := range files {
		t.Run(extension, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(newDistantFiles(t, extension, n, body), body) })
		})
	}
}

func TestSmallObjectsAreReadOnce(t *testing.T) {
	forEachFormat(t, inAllFormats(t, 8, 10), 100, func(d *distantFiles, body []byte) {
		for _, watch := range []time.Duration{0, time.Second} {
			d.source.Watch, d.opened = watch, 0
			ctx := remotefile.WithCache(d.ctx)
			d.describe(ctx) // a job describes a source again after it has compiled its SQL
			schema, splits := d.describe(ctx)
			d.mustRead(ctx, schema, splits, 800)
			d.atMost(100, 7, 100*len(body))
			if d.opened != 3 {
				d.Errorf("the bucket was opened %d times, want once per description and once for the readers",
					d.opened)
			}
		}
	})
}

// A worker of a cluster has not seen the objects before.
func TestAReaderRequestsOnlyItsOwnFilesAhead(t *testing.T) {
	forEachFormat(t, inAllFormats(t, 8, 10), 100, func(d *distantFiles, body []byte) {
		schema, splits := d.describe(d.ctx)
		d.atMost(100, 6, 100*len(body))
		d.mustRead(d.ctx, schema, splits[20:84], 64*8)
		d.atMost(64, 2, 64*len(body))
	})
}

func TestVersionsReadsNoObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDistantFiles(t, "csv", 1, []byte("n\n1\n"))
		before, err := d.source.Versions(d.ctx)
		d.put("in/000.csv", []byte("n\n2\n"))
		after, err2 := d.source.Versions(d.ctx)
		if err := errors.Join(err, err2); err != nil || before[0].Version == after[0].Version {
			t.Errorf("the versions are %v and %v, with the error %v; want different ones", before, after, err)
		}
		d.atMost(0, 2, 0)
	})
}

func TestTheCacheNeverHidesAReplacedObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDistantFiles(t, "csv", 1, []byte("a\n1\n"))
		ctx := remotefile.WithCache(d.ctx)
		oldSchema, old := d.describe(ctx)
		d.put("in/000.csv", []byte("b\n2\n"))
		if schema, _ := d.describe(ctx); !schema.HasField("b") {
			t.Errorf("the schema is %v, want that of the new object", schema)
		}
		if rows, err := d.read(ctx, oldSchema, old); rows != 0 || sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("the old version has %d rows and the error %v, want an Invalid error", rows, err)
		}
	})
}

const largeRows = 2400 // of 10,000 bytes each

func TestLargeObjects(t *testing.T) {
	tier.Integration(t)
	files := inAllFormats(t, largeRows, 10_000)
	t.Run("are read ahead", func(t *testing.T) {
		forEachFormat(t, files, 1, func(d *distantFiles, body []byte) {
			d.source.Schema = cols("n:int", "s:text")
			schema, splits := d.describe(d.ctx)
			d.atMost(3, 3, 128<<10)
			d.mustRead(d.ctx, schema, splits, largeRows)
			d.atMost(40, 6, len(body)+1<<20)
		})
	})
	t.Run("have unneeded columns", func(t *testing.T) {
		forEachFormat(t, map[string][]byte{"parquet": files["parquet"]}, 1, func(d *distantFiles, body []byte) {
			schema, splits := d.describe(d.ctx)
			d.Reset()
			d.mustRead(d.ctx, cols("n:int"), splits, largeRows)
			d.atMost(9, 2, 300<<10)
			d.predicate = &connectors.Predicate{Columns: []string{"n"}}
			d.predicate.Rows = func([]arrow.Array, int) []int32 { return nil }
			d.mustRead(d.ctx, schema, splits, largeRows)
			d.atMost(9, 2, 300<<10)
			d.predicate.Rows = func([]arrow.Array, int) []int32 { return []int32{0} }
			d.mustRead(d.ctx, schema, splits, largeRows)
			d.atMost(40, 8, len(body)+1<<20)
		})
	})
	t.Run("never look corrupt or short in an outage", func(t *testing.T) {
		forEachFormat(t, files, 1, func(d *distantFiles, _ []byte) {
			d.source.Schema, d.source.Watch = cols("n:int", "s:text"), time.Second
			schema, splits := d.describe(d.ctx)
			for _, spared := range []int{0, 1, 3} {
				d.Network = fault.NewNetwork(fault.Fixed(time.Millisecond))
				d.Cause(fault.Accident{Op: fault.GetRange, Skip: spared, Count: 1000, Mishap: fault.Throttled})
				_, err := d.read(d.ctx, schema, splits)
				if sabot.KindOf(err) != sabot.Retry || errors.As(err, new(*connectors.SetAside)) {
					d.Errorf("an outage after %d requests gives the error %v, want one of kind Retry", spared, err)
				}
			}
		})
	})
}

// The polls of a watched source skip unreadable files, which must not extend to those that a bucket
// withholds.
func TestAnOutageFailsADescription(t *testing.T) {
	forEachFormat(t, inAllFormats(t, 8, 10), 3, func(d *distantFiles, _ []byte) {
		for _, watch := range []time.Duration{0, time.Second} {
			d.source.Watch = watch
			for _, op := range []fault.Op{fault.List, fault.Get} {
				d.Cause(fault.Accident{Op: op, Key: "in/", Count: 1, Mishap: fault.Throttled})
				_, _, err := d.source.Describe(d.ctx, connectors.DescribeRequest{})
				if sabot.KindOf(err) != sabot.Retry || errors.Is(err, connectors.ErrNoInput) {
					d.Errorf("after a failed %v, the error is %v, want one of kind Retry", op, err)
				}
			}
		}
	})
}

func TestAWaitForTheBucketIsReportedAndCanBeCanceled(t *testing.T) {
	for name, hang := range map[string]fault.Accident{
		"listing":       {Op: fault.List},
		"fingerprint":   {Op: fault.Get},
		"first file":    {Op: fault.GetRange, Key: "000"},
		"upcoming file": {Op: fault.GetRange, Key: "001"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDistantFiles(t, "csv", 2, []byte("n\n1\n"))
				hang.Count, hang.Mishap = 1, fault.Unanswered
				d.Cause(hang)
				var monitor silence.Monitor
				ctx, cancel := context.WithCancel(silence.WithMonitor(d.ctx, &monitor))
				ended := make(chan error)
				go func() {
					schema, splits, err := d.source.Describe(ctx, connectors.DescribeRequest{})
					if err == nil {
						_, err = d.read(ctx, schema, splits)
					}
					ended <- err
				}()
				<-time.After(time.Minute)
				if _, err := monitor.Longest(); err == nil || !strings.Contains(err.Error(), "far://bucket") {
					t.Errorf("the monitor reports %v, want the bucket", err)
				}
				cancel()
				if err := <-ended; !errors.Is(err, context.Canceled) {
					t.Errorf("the error is %v, want %v", err, context.Canceled)
				}
				if _, err := monitor.Longest(); err != nil {
					t.Errorf("afterwards, the monitor still reports %v", err)
				}
			})
		})
	}
}
