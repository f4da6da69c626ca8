package work

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A worker that joins or leaves causes at most twice the bytes that change their owner to be read and written.
func TestResizeMovesOnlyItsShare(t *testing.T) {
	tier.Full(t)
	for _, c := range []struct{ workers, lanes int }{{2, 1}, {4, 2}, {3, 4}, {7, 4}} {
		t.Run(fmt.Sprintf("%d workers with %d lanes", c.workers, c.lanes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, c.workers, c.lanes)
				for _, change := range []func(){f.join, f.leave} {
					read, written := f.measure(change)
					t.Logf("read %.2f and wrote %.2f times the state", read, written)
					if share := 1 / float64(c.workers+1); read+written > 2*share {
						t.Errorf("that is more than twice the share of a worker, %.2f", share)
					}
				}
			})
		})
	}
}

func TestReplacingAllWorkers(t *testing.T) {
	tier.Full(t)
	synctest.Test(t, func(t *testing.T) {
		const workers = 8
		f := newFleet(t, workers, 1)
		read, written := f.measure(func() {
			for range workers {
				f.join()
				f.leave()
			}
		})
		t.Logf("read %.2f and wrote %.2f times the state", read, written)
		if read > 3 || written > 0.5 {
			t.Error("want at most 3 and 0.5")
		}
	})
}

// fleet is a cluster whose workers have disk caches, and whose job has built its state.
type fleet struct {
	*runtest.Cluster
	network     *fault.Network
	coordinator *runtest.Process
	workers     []*runtest.Process // the oldest first
}

func newFleet(t *testing.T, workers, lanes int) *fleet {
	f := &fleet{network: fault.NewNetwork(fault.Model{})}
	f.Cluster = runtest.NewCluster(t, func() *sabot.Job {
		job := sabot.NewJob("meters")
		job.Source("notes", notes{}).KeyBy("key").Aggregate("latest", sabot.Max("text").As("text")).View("texts")
		return job
	})
	f.Bucket = f.network.Bucket(f.Bucket)
	f.Opt.Lanes, f.Opt.Partitions, f.Opt.Rate, f.Opt.Checkpoint = lanes, 0, 0, time.Second
	f.coordinator = f.Coordinator()
	for range workers {
		f.start()
	}
	f.settle()
	time.Sleep(20 * time.Second) // for the compactions of the build
	return f
}

func (f *fleet) start() {
	f.Opt.CacheDir, f.Opt.CacheSize = f.T.TempDir(), 256<<20
	f.workers = append(f.workers, f.Worker(f.Opt.CacheDir))
}

func (f *fleet) join() {
	f.start()
	f.settle()
}

func (f *fleet) leave() {
	f.workers[0].Kill()
	f.workers = f.workers[1:]
	f.settle()
}

// settle waits until the workers have their partitions, and have had some checkpoints to compact them.
func (f *fleet) settle() {
	time.Sleep(8 * time.Second)
	if manifest := f.manifest(); len(manifest.Groups) != len(f.workers) || checkpoint.RowsRead(manifest) < noteKeys {
		f.T.Fatalf("%d of %d workers have read %d rows", len(manifest.Groups), len(f.workers), checkpoint.RowsRead(manifest))
	}
}

// manifest returns the last commit without a request, which would be counted.
func (f *fleet) manifest() *pb.Manifest { return f.coordinator.Driver.Load().Manifest() }

// measure returns the bytes that a change reads and writes, relative to the size of the state.
func (f *fleet) measure(change func()) (read, written float64) {
	state := float64(checkpoint.StateBytes(f.manifest()))
	f.network.Reset()
	change()
	s := f.network.Stats()
	return float64(s.Read) / state, float64(s.Written) / state
}

// notes is a source that has a long text for each key at once, and then a short one in each second.
type notes struct{}

const noteKeys = 40_000

type note struct {
	Key  int64
	Text string
}

func (notes) Capabilities() connectors.SourceCapabilities { return connectors.SourceCapabilities{} }

func (notes) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	schema, err := structs.Schema(reflect.TypeFor[note]())
	return schema, []connectors.Split{{ID: "all"}}, err
}

func (notes) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	encoder, err := structs.NewEncoder[note]()
	next, _ := strconv.ParseInt(string(req.Position), 10, 64) // It is empty at first.
	return &noteReader{encoder: encoder, next: next}, err
}

type noteReader struct {
	encoder *structs.Encoder[note]
	next    int64
	due     time.Time
}

func (r *noteReader) Read(context.Context) (connectors.Chunk, error) {
	if time.Now().Before(r.due) {
		return connectors.Chunk{}, nil
	}
	rows, text := int64(1000), make([]byte, 1000)
	if r.next >= noteKeys {
		rows, text, r.due = 1, nil, time.Now().Add(time.Second)
	}
	random := rand.NewChaCha8([32]byte{byte(r.next / 1000)})
	for range rows {
		_, _ = random.Read(text) // It cannot fail.
		r.encoder.Append(&note{Key: r.next, Text: hex.EncodeToString(text)})
		r.next++
	}
	return connectors.Chunk{Rows: array.NewRecordBatch(r.encoder.Schema(), r.encoder.Flush(), rows),
		After: connectors.Position(strconv.FormatInt(r.next, 10))}, nil
}

func (*noteReader) Close() error { return nil }
