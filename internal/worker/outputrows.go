package worker

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// readPart returns the next part of an output, such as a section, and whether more may follow. The
// caller releases the records.
type readPart func() (recs []arrow.RecordBatch, more bool, err error)

// outputRows reads an output section by section, so that a sink needs memory for one section and
// not for the whole output. It implements array.RecordReader for the duration of one publication.
type outputRows struct {
	read readPart
	done bool                // the last part has been read
	recs []arrow.RecordBatch // of the current section, not returned yet
	cur  arrow.RecordBatch
	err  error
}

// fill reads sections until there is a record to return. It reports whether there is one.
func (r *outputRows) fill() bool {
	for r.err == nil && len(r.recs) == 0 && !r.done {
		var more bool
		r.recs, more, r.err = r.read()
		r.done = !more
	}
	return r.err == nil && len(r.recs) > 0
}

// Next implements array.RecordReader.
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

// Schema implements array.RecordReader. There must be a current record, or another one to return.
func (r *outputRows) Schema() *arrow.Schema {
	if r.cur != nil {
		return r.cur.Schema()
	}
	return r.recs[0].Schema()
}

// RecordBatch implements array.RecordReader.
func (r *outputRows) RecordBatch() arrow.RecordBatch { return r.cur }

// Record implements array.RecordReader.
func (r *outputRows) Record() arrow.RecordBatch { return r.cur }

// Err implements array.RecordReader.
func (r *outputRows) Err() error { return r.err }

// Retain implements array.RecordReader. It has no effect: the reader ends with the publication.
func (r *outputRows) Retain() {}

// Release implements array.RecordReader.
func (r *outputRows) Release() {}

// close releases the records that the sink has not read.
func (r *outputRows) close() {
	r.drop()
	for _, rec := range r.recs {
		rec.Release()
	}
	r.recs, r.done = nil, true
}

// partsOf divides the sections of an output into the parts in which a sink gets them.
func partsOf(sink connectors.Sink, sections []*pb.Section) (parts [][]*pb.Section) {
	_, divides := sink.(connectors.PartSink)
	from := 0
	for i, s := range sections {
		if divides && s.StartsPart {
			parts, from = append(parts, sections[from:i]), i
		}
	}
	return append(parts, sections[from:])
}
