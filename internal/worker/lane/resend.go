package lane

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// staleRow is the reason that the rejected rows of a sink with a key cannot be sent again.
const staleRow = "its sink has a key, so it could overwrite a newer row: update the row at its origin, or write all " +
	"rows again, with --resnapshot and the source's name if they come from a captured table, and otherwise with --fresh"

// MayRefuse reports whether some rows may become dead letters at a committed or immediate sink.
func MayRefuse(sink any) bool {
	_, refuses := sink.(connectors.Refuser)
	return refuses || connectors.OfSink(sink).Rejects
}

// RefusedRows writes the dead letters of the rows that one sink refuses. All of the rows must have
// the same columns. It is not safe for concurrent use.
type RefusedRows struct {
	Sink  string
	Keyed bool

	codec rowCodec
}

// Letter returns the dead letter for row i. where describes its position.
func (r *RefusedRows) Letter(rows arrow.RecordBatch, i int, reason, where string) deadletter.Letter {
	l := deadletter.Letter{Operator: r.Sink, Reason: reason, Position: where}
	l.Columns = columnsOf(rows.Schema(), rows.Columns(), i)
	if r.Keyed {
		l.Refused = staleRow
		return l
	}
	if r.codec.columns == nil {
		r.codec.columns = batch.NormalizeSchema(rows.Schema())
	}
	r.codec.save(&l, deadletter.Record{Sink: r.Sink}, rows, i)
	return l
}

// outlet is where a source lane passes replayed rows to an append-only sink.
type outlet struct {
	target
	counts *counts
	codec  rowCodec
}

// outlets returns the outlets of a source lane, by sink. It gives the lane a node for each sink of
// a later stage, because the rows need no partition, and must commit together with the position of
// the replay.
func (b *builder) outlets(ctx context.Context, l *lane) (map[string]*outlet, error) {
	all := map[string]*outlet{}
	for _, n := range b.opt.Graph.Nodes {
		spec := n.Spec
		if spec.Sink == nil || spec.IsMirrored() || !MayRefuse(spec.Impl) || len(connectors.OfSink(spec.Impl).Key) > 0 {
			continue
		}
		if n.Stage > 0 {
			if _, err := b.target(ctx, n, l, nil); err != nil {
				return nil, err
			}
		}
		codec := rowCodec{columns: n.In[0].Columns}
		for _, s := range l.sinks {
			if s.slot.Sink == spec.Name {
				all[spec.Name] = &outlet{s, &s.counts, codec}
			}
		}
		for _, s := range l.refusers {
			if s.name == spec.Name {
				all[spec.Name] = &outlet{s, &s.counts, codec}
			}
		}
	}
	return all, nil
}

// resend passes the rows that one sink has rejected to that sink again.
func (r *replayer) resend(letters []*deadletter.Letter) error {
	to := r.outlets[letters[0].Record.Sink]
	if to == nil {
		return r.keep(errors.New("its sink has been removed, or has a key now"), letters...)
	}
	build := batch.NewBuilder(to.codec.columns)
	for _, l := range letters {
		restored := build.Len()
		if err := to.restore(build, l.Record); err != nil {
			build.Truncate(restored)
			if err := r.keep(err, l); err != nil {
				return err
			}
		}
	}
	n := int64(build.Len())
	if n == 0 {
		return nil
	}
	columns := build.Build()
	defer pack.Release(columns)
	rows := array.NewRecordBatch(to.codec.columns, columns, n)
	defer rows.Release()
	to.counts.replayed += n
	return to.batch(batch.FromRecord(rows))
}

// restore appends a stored row, if it determines all columns that the sink has now.
func (o *outlet) restore(to *batch.Builder, stored *deadletter.Record) error {
	switch column, was, now := o.codec.misfit(stored); {
	case column == "":
		if err := o.codec.decode(to, stored.Row); err != nil {
			return fmt.Errorf("it does not fit the columns that its sink has now: %v", err) // no fault of a source
		}
		return nil
	case was == "":
		return fmt.Errorf("it lacks the column %q, which its sink has gained since", column)
	default:
		return fmt.Errorf("its column %q is %s, and its sink now has %s", column, was, now)
	}
}
