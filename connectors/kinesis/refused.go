package kinesis

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// defaultRecordBytes is the size limit of a record, with its key, unless the stream has a higher
// one.
const defaultRecordBytes = 1 << 20

// Refused implements connectors.Refuser. It refuses rows that the format cannot encode, and records
// that are null or too large for the stream.
func (s *Sink) Refused(ctx context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	encoder, err := s.format().NewEncoder(ctx, formats.Topic{Name: s.Stream}, s.schema(rows.Schema()))
	if err != nil {
		return nil, err
	}
	const step = 64
	ids := slices.Repeat([]string{strings.Repeat("0", maxKeyLength)}, step) // the real ids are not known yet
	var refused []connectors.Refusal
	var messages formats.Messages
	limit := 0 // looked up for the first large record
	// The encoder stops at the first bad row, and we resume after it. Small steps bound the rework.
	for row, n := 0, int(rows.NumRows()); row < n; {
		part := rows.NewSlice(int64(row), int64(min(row+step, n)))
		messages.Reset()
		err := s.encode(ctx, encoder, &messages, part, ids[:part.NumRows()])
		part.Release()
		bad := formats.AsBad(err)
		if err != nil && bad == nil {
			return nil, err
		}
		for i := range messages.Len() {
			size := len(messages.At(i)) + maxKeyLength
			if size > defaultRecordBytes && limit == 0 {
				if limit, err = s.recordLimit(ctx); err != nil {
					return nil, err
				}
			}
			if messages.At(i) == nil {
				refused = append(refused, connectors.Refusal{Row: row, Reason: "a Kinesis record cannot be null"})
			} else if size > max(limit, defaultRecordBytes) {
				refused = append(refused, connectors.Refusal{
					Row:    row,
					Reason: fmt.Sprintf("the record has about %d bytes, and stream %s takes %d", size, s.Stream, limit),
					Remedy: "raise the maximum record size of the stream",
				})
			}
			row++
		}
		if bad != nil {
			refused = append(refused, bad.Refusal(row))
			row++
		}
	}
	return refused, nil
}

// recordLimit returns the size in bytes of the largest record that the stream accepts.
func (s *Sink) recordLimit(ctx context.Context) (int, error) {
	c, err := s.connect(ctx)
	if err != nil {
		return 0, err
	}
	summary, err := s.stream().summary(ctx, c)
	if err != nil {
		return 0, err
	}
	return max(defaultRecordBytes, int(aws.ToInt32(summary.MaxRecordSizeInKiB))<<10), nil
}
