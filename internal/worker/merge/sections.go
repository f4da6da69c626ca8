package merge

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// Small sections are compacted once there are enoughSections of them in a row, or enoughBytes. Few
// remain, and the number of other sections is limited by the size of the output.
const (
	smallSection   = 512 << 10
	enoughSections = 32
	enoughBytes    = 2 << 20
	// mostSections bounds the reads of one compaction, for which a checkpoint waits.
	mostSections = 256
)

// SmallSections returns the first run of an output's sections that is worth compacting. The run is
// empty if there is none.
func SmallSections(sections []*pb.Section) (first, count int) {
	if len(sections) < enoughSections {
		return 0, 0
	}
	size := int64(0)
	for i, s := range sections {
		if s.Length >= smallSection || s.Signs || s.StartsPart {
			if count >= enoughSections {
				break
			}
			first, count, size = i+1, 0, 0
			continue
		}
		count, size = count+1, size+s.Length
		if size >= enoughBytes || count == mostSections {
			return first, count
		}
	}
	if count < enoughSections {
		return 0, 0
	}
	return first, count
}

// Compact encodes the records of adjacent sections as one section. With a key, it keeps only the last
// change of each key. It takes ownership of recs, which must not be empty or have dictionaries.
func Compact(recs []arrow.RecordBatch, key []string) (body []byte, rows int64, err error) {
	if len(key) > 0 {
		f := NewFilter(key)
		for _, rec := range recs {
			if err := f.Add(rec); err != nil {
				pack.Release(recs)
				return nil, 0, err
			}
		}
		recs = f.Apply(recs)
	}
	defer pack.Release(recs)
	batches := make([]*batch.Batch, len(recs))
	for i, rec := range recs {
		batches[i] = batch.FromRecord(rec)
	}
	body, err = pack.Encode(nil, recs[0].Schema(), batches)
	return body, int64(pack.CountRows(recs)), err
}
