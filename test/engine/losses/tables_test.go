package losses

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
)

// event is an order or a payment.
type event struct {
	At   time.Time
	ID   int64 // unique in both tables
	Ref  int64 // the id of the order
	Shop string
}

// record is an event as it is delivered.
type record struct {
	event
	isBad bool // it cannot be decoded
}

// table is an input that a history delivers records to.
type table interface {
	source() connectors.Source
	// deliver adds records to one part of the table, and returns the split that has them.
	deliver(t *testing.T, part int, records []record) (split string)
}

// topic is a table with partitions, like a Kafka topic.
type topic struct {
	mu         sync.Mutex
	partitions [][]record
	chunkRows  int
}

func (p *topic) source() connectors.Source { return p }

func (p *topic) deliver(_ *testing.T, part int, records []record) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.partitions[part] = append(p.partitions[part], records...)
	return strconv.Itoa(part)
}

func (*topic) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Backlog: connectors.ProbedBacklog}
}

func (p *topic) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	var splits []connectors.Split
	for i := range p.partitions {
		splits = append(splits, connectors.Split{ID: connectors.SplitID(strconv.Itoa(i))})
	}
	schema, err := structs.Schema(reflect.TypeFor[event]())
	return schema, splits, err
}

func (p *topic) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	encoder, err := structs.NewEncoder[event]()
	r := &partitionReader{topic: p, encoder: encoder}
	r.partition, _ = strconv.Atoi(string(req.Split.ID))
	r.next, _ = strconv.Atoi(string(req.Position))
	return r, err
}

type partitionReader struct {
	*topic
	encoder              *structs.Encoder[event]
	partition, next, end int
}

func (r *partitionReader) records() []record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.partitions[r.partition]
}

func (r *partitionReader) ProbeEnd()        { r.end = len(r.records()) }
func (r *partitionReader) ReachedEnd() bool { return r.next >= r.end }
func (r *partitionReader) Close() error     { return nil }

func (r *partitionReader) Read(context.Context) (c connectors.Chunk, _ error) {
	unread := r.records()[r.next:]
	if len(unread) == 0 {
		return c, nil
	}
	rows := int64(0)
	for _, x := range unread[:min(len(unread), r.chunkRows)] {
		if x.isBad {
			c.Bad = append(c.Bad, connectors.BadRecord{Raw: []byte("oops"), Position: fmt.Sprint(r.next), Reason: "it is bad"})
		} else {
			r.encoder.Append(&x.event)
			rows++
		}
		r.next++
	}
	if rows > 0 {
		c.Rows = array.NewRecordBatch(r.encoder.Schema(), r.encoder.Flush(), rows)
	}
	c.After = connectors.Position(strconv.Itoa(r.next))
	return c, nil
}

// folder is a table of CSV files.
type folder struct {
	path  string
	files int
}

func (f *folder) source() connectors.Source {
	return file.Source{URL: filepath.Join(f.path, "*.csv"), Like: event{}, Watch: time.Second}
}

func (f *folder) deliver(t *testing.T, _ int, records []record) string {
	text := "at,id,ref,shop\n"
	for _, x := range records {
		if x.isBad {
			text += "oops\n"
		} else {
			text += fmt.Sprintf("%s,%d,%d,%s\n", x.At.Format(time.RFC3339Nano), x.ID, x.Ref, x.Shop)
		}
	}
	f.files++
	path := filepath.Join(f.path, fmt.Sprintf("%03d.csv", f.files))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, time.Now(), time.Now()); err != nil { // the virtual time
		t.Fatal(err)
	}
	return path
}
