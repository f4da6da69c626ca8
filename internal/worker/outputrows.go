package worker

import (
	"encoding/json"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// readPart returns the next part of an output, such as a section, and whether more may follow. The
// caller releases the records.
type readPart func() (recs []arrow.RecordBatch, more bool, err error)

// outputRows is an array.RecordReader that streams an output one section at a time. It is valid for
// one publication, and is not reference counted.
type outputRows struct {
	read readPart
	done bool                // the last part has been read
	recs []arrow.RecordBatch // of the current section, not returned yet
	cur  arrow.RecordBatch
	err  error

	schema *arrow.Schema // of the current record, or else of the nearest one
}

// fill reads sections until there is a record to return. It reports whether there is one.
func (r *outputRows) fill() bool {
	for r.err == nil && len(r.recs) == 0 && !r.done {
		var more bool
		r.recs, more, r.err = r.read()
		r.done = !more
	}
	if r.err != nil || len(r.recs) == 0 {
		return false
	}
	r.schema = r.recs[0].Schema()
	return true
}

func (r *outputRows) Next() bool {
	r.drop()
	if !r.fill() {
		return false
	}
	r.cur, r.recs = r.recs[0], r.recs[1:]
	return true
}

func (r *outputRows) drop() {
	if r.cur != nil {
		r.cur.Release()
		r.cur = nil
	}
}

// Schema stays valid after the last record, because a sink may need it to repeat its commit.
func (r *outputRows) Schema() *arrow.Schema { return r.schema }

func (r *outputRows) RecordBatch() arrow.RecordBatch { return r.cur }

func (r *outputRows) Record() arrow.RecordBatch { return r.cur }

func (r *outputRows) Err() error { return r.err }

func (r *outputRows) Retain() {}

func (r *outputRows) Release() {}

// close releases the records that the sink has not read.
func (r *outputRows) close() {
	r.drop()
	pack.Release(r.recs)
	r.recs, r.done = nil, true
}

// partsOf splits an output's sections into parts if the sink takes parts.
func partsOf(sink connectors.Sink, sections []*pb.Section) (parts [][]*pb.Section) {
	divides := sink.Capabilities().Parts
	from := 0
	for i, s := range sections {
		if divides && s.StartsPart {
			parts, from = append(parts, sections[from:i]), i
		}
	}
	return append(parts, sections[from:])
}

// sinkOf returns the sink that publishes an output, or nil.
func sinkOf(sinks map[string]connectors.Sink, o *pb.Output) connectors.Sink {
	if o.Destination == "" {
		return sinks[o.Sink]
	}
	for _, s := range sinks {
		reopen := s.Capabilities().Reopen
		if reopen == nil {
			continue
		}
		if removed := reopen(o.Destination); removed != nil {
			return removed
		}
	}
	return nil
}

// mergeKey returns the key by which a row of an output supersedes earlier rows, or nil if the sink
// needs all rows.
func mergeKey(sink connectors.Sink, schema *arrow.Schema) []string {
	// A refused row of an append-only stream replaces nothing, so the row before it may be the last.
	if lane.MayRefuse(sink) && !schema.HasField(connectors.OpColumn) {
		return nil
	}
	if sink.Capabilities().KeepsDeleted { // the values of a deleted row are those of its last write
		return nil
	}
	return sink.Capabilities().Key
}

// RecordedIdentity returns the identity that a manifest, which may be nil, has for the destination of a sink.
func RecordedIdentity(manifest *pb.Manifest, name string, sink connectors.SinkCapabilities) connectors.Identity {
	var identity connectors.Identity
	if record := checkpoint.SinkRecordOf(manifest, name, sink.Location); record != nil {
		_ = json.Unmarshal(record.Identity, &identity) // a start has encoded it, and manifests have checksums
		identity.LastOutput = record.LastOutput
	}
	return identity
}
