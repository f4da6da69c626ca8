package http

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// errRejected is wrapped by the error for a response that blames the content of the request.
var errRejected = errors.New("the receiver rejected the data")

// delivery is one attempt to publish an output.
type delivery struct {
	sink    Sink
	id      connectors.OutputID
	token   string
	encoder formats.Encoder
	reject  connectors.RejectFunc

	// accepted counts the requests that this or an earlier attempt has delivered. Without it, a
	// receiver that fails now and then might never get the end of a large output.
	accepted *int
	refused  bool // the receiver has rejected a row

	offset   int // rows in earlier batches
	part     int // number of the next request
	messages formats.Messages
	origins  []origin // parallel to messages
}

// origin locates a message's row. It retains the batch in case the row becomes a dead letter.
type origin struct {
	batch       arrow.RecordBatch
	offset, row int
}

// add encodes a batch, and sends each request that becomes full.
func (d *delivery) add(ctx context.Context, batch arrow.RecordBatch) error {
	var encoded formats.Messages
	for row, rows := 0, int(batch.NumRows()); row < rows; {
		encoded.Reset()
		rest := batch.NewSlice(int64(row), int64(rows))
		err := d.encoder.Encode(ctx, &encoded, rest)
		rest.Release()
		bad := formats.AsBad(err)
		if err != nil && bad == nil {
			return fmt.Errorf("encode the rows: %w", err)
		}
		for i := range encoded.Len() {
			batch.Retain()
			d.origins = append(d.origins, origin{batch, d.offset, row})
			d.messages.Data = append(d.messages.Data, encoded.At(i)...)
			d.messages.End()
			row++
			if len(d.origins) == d.sink.rows() {
				if err := d.flush(ctx); err != nil {
					return err
				}
			}
		}
		if bad != nil { // the encoder stopped at this row
			if err := d.reject(ctx, batch, d.offset, bad.Refusal(row)); err != nil {
				return err
			}
			row++
		}
	}
	d.offset += int(batch.NumRows())
	return nil
}

func (d *delivery) flush(ctx context.Context) error {
	if len(d.origins) == 0 {
		return nil
	}
	defer d.reset()
	key := fmt.Sprintf("%s-%d", d.id, d.part)
	d.part++
	if d.part <= *d.accepted {
		return nil
	}
	err := d.send(ctx, key, 0, len(d.origins))
	if err == nil && !d.refused { // the engine counts the rejected rows of the last attempt only
		*d.accepted = d.part
	}
	return err
}

func (d *delivery) reset() {
	for _, o := range d.origins {
		o.batch.Release()
	}
	d.origins = d.origins[:0]
	d.messages.Reset()
}

// send sends a range of messages. If the receiver rejects them, it bisects the range to find the
// rows at fault. The key of each half derives from its parent's key, so every attempt uses the same
// keys.
func (d *delivery) send(ctx context.Context, key string, from, to int) error {
	err := d.sink.send(ctx, key, d.token, d.body(from, to))
	if !errors.Is(err, errRejected) {
		return err
	}
	o := d.origins[from]
	if to-from == 1 {
		d.refused = true
		refusal := connectors.Refusal{Row: o.row, Reason: err.Error()}
		if d.sink.rows() > 1 {
			refusal.Remedy = "set rows = 1 if the receiver expects one object in each request, rather than an array"
		}
		return d.reject(ctx, o.batch, o.offset, refusal)
	}
	middle := (from + to) / 2
	if err := d.send(ctx, key+"a", from, middle); err != nil {
		return err
	}
	return d.send(ctx, key+"b", middle, to)
}

// body returns a new buffer, because net/http may still read a body after an early response.
func (d *delivery) body(from, to int) (body []byte) {
	if d.sink.rows() == 1 {
		return append(body, d.messages.At(from)...)
	}
	for i := from; i < to; i++ {
		body = append(append(body, ','), d.messages.At(i)...)
	}
	body[0] = '['
	return append(body, ']')
}
