package conntest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// system is another system with one table, whose ids are numbers.
type system struct {
	mu      sync.Mutex
	table   int
	nameOfV string // empty once it is dropped
	log     *memoryLog
	sink    *memorySink
	keyed   bool
}

func newSystem(keyed bool) (*system, Table) {
	s := &system{nameOfV: "v", log: &memoryLog{}, sink: &memorySink{keyed: keyed}, keyed: keyed}
	locked := func(f func()) func() {
		return func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			f()
		}
	}
	return s, Table{
		Write:  func(rows ...Row) { locked(func() { s.log.write(rows...) })() },
		Rows:   func() (rows []Row) { locked(func() { rows = s.sink.rows() })(); return rows },
		Rename: locked(func() { s.nameOfV = "w" }),
		Drop:   locked(func() { s.nameOfV = "" }),
		Replace: locked(func() {
			s.table++
			s.log, s.sink = &memoryLog{}, &memorySink{keyed: keyed}
		}),
	}
}

// identity must be called under the lock.
func (s *system) identity() connectors.Identity {
	i := connectors.Identity{
		Objects: []connectors.Object{{Name: "the table", ID: strconv.Itoa(s.table)}},
		Fields:  []connectors.Field{{Path: []string{"k"}, ID: "1"}},
	}
	if s.nameOfV != "" {
		i.Fields = append(i.Fields, connectors.Field{Path: []string{s.nameOfV}, ID: "2"})
	}
	return i
}

// systemSource has one split for each incarnation of the table.
type systemSource struct{ *system }

func (systemSource) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{DiscoverEvery: 1e7}
}

func (s systemSource) Describe(ctx context.Context, req connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	schema, _, err := s.log.Describe(ctx, req)
	return connectors.WithIdentity(schema, s.identity()), s.splits(), err
}

func (s systemSource) splits() []connectors.Split {
	return []connectors.Split{{ID: connectors.SplitID(strconv.Itoa(s.table))}}
}

func (s systemSource) Discover(_ context.Context, req connectors.DiscoverRequest) (connectors.Discovery, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return connectors.Discovery{Splits: s.splits()}, connectors.IdentityOf(req.Known.Schema).Compare(s.identity(), nil)
}

func (s systemSource) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.log.Open(ctx, req)
	return systemReader{r, s.system, req}, err
}

type systemReader struct {
	connectors.Reader
	system *system
	req    connectors.OpenRequest
}

func (r systemReader) Read(ctx context.Context) (connectors.Chunk, error) {
	r.system.mu.Lock()
	defer r.system.mu.Unlock()
	if err := connectors.IdentityOf(r.req.Described).Compare(r.system.identity(), r.req.Schema); err != nil {
		return connectors.Chunk{}, err
	}
	return r.Reader.Read(ctx)
}

func TestChangingSource(t *testing.T) {
	ChangingSource(t, func(*testing.T) (connectors.Source, Table) {
		s, table := newSystem(false)
		return systemSource{s}, table
	})
}

type systemSink struct{ *system }

func (s systemSink) Capabilities() connectors.SinkCapabilities {
	return (&memorySink{keyed: s.keyed}).Capabilities()
}

func (s systemSink) current() connectors.Identity {
	i := s.identity()
	i.LastOutput = new(s.sink.last)
	return i
}

func (s systemSink) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return connectors.Inspection{Identity: s.current()}, nil
}

func (s systemSink) Publish(ctx context.Context, out connectors.Output) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := out.Identity.Compare(s.current(), out.Rows.Schema()); err != nil {
		return err
	}
	return s.sink.Publish(ctx, out)
}

func TestChangingSink(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		t.Run(fmt.Sprintf("keyed %v", keyed), func(t *testing.T) {
			ChangingSink(t, func(*testing.T) (connectors.Sink, Table) {
				s, table := newSystem(keyed)
				table.Backup = func() func() {
					s.mu.Lock()
					defer s.mu.Unlock()
					backup := &memorySink{keyed: keyed, content: slices.Clone(s.sink.content), last: s.sink.last}
					return func() {
						s.mu.Lock()
						defer s.mu.Unlock()
						s.sink = backup
					}
				}
				return systemSink{s}, table
			})
		})
	}
}

// The sink would skip the outputs whose numbers the job uses again.
func TestABucketThatIsOlderThanItsDestination(t *testing.T) {
	t.Parallel() // the start confirms the error for three seconds
	s, table := newSystem(false)
	source := &memoryLog{}
	j := newChangingJob(t, source, systemSink{s}, table.Rows)
	j.start(run.Options{})
	source.write(rowsWithKeys(1)...)
	j.mustReach(rowsWithKeys(1))
	j.stop()
	backup := mem.New()
	for object, err := range j.bucket.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		body, _, err := j.bucket.Get(t.Context(), object.Key)
		if err == nil {
			err = backup.Put(t.Context(), object.Key, body)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	j.start(run.Options{})
	source.write(rowsWithKeys(2)...)
	j.mustReach(rowsWithKeys(1, 2))
	j.stop()

	j.bucket = backup
	j.start(run.Options{})
	<-j.ended
	if j.err == nil || !strings.Contains(j.err.Error(), "put back the newer bucket") {
		t.Errorf("the job has ended with: %v", j.err)
	}
}
