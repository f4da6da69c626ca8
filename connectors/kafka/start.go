package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Start selects the initial offsets of a new run. Partitions added later are always read from the
// beginning. The zero value is Earliest.
type Start struct {
	latest  bool
	since   time.Time
	offsets map[int32]int64
}

var (
	// Earliest starts at the oldest record.
	Earliest = Start{}
	// Latest starts after the newest record.
	Latest = Start{latest: true}
)

// Since starts at the first record whose timestamp is not before t.
func Since(t time.Time) Start { return Start{since: t} }

// At starts at the given offset of each partition of a topic, and at the oldest record of
// partitions that are not listed.
func At(offsets map[int32]int64) Start { return Start{offsets: offsets} }

// resolve returns the offset at which each partition of the topics begins.
func (s Start) resolve(ctx context.Context, admin *kadm.Client, committed bool, topics []string) (
	kadm.ListedOffsets, error) {
	var found kadm.ListedOffsets
	var err error
	switch {
	// A read-committed reader starts at the last stable offset. The end offset would skip the
	// earlier records of transactions that are still open.
	case s.latest && committed:
		found, err = admin.ListCommittedOffsets(ctx, topics...)
	case s.latest:
		found, err = admin.ListEndOffsets(ctx, topics...)
	case !s.since.IsZero():
		found, err = admin.ListOffsetsAfterMilli(ctx, s.since.UnixMilli(), topics...)
	default:
		found, err = admin.ListStartOffsets(ctx, topics...)
	}
	if err == nil {
		err = found.Error()
	}
	if err != nil || s.offsets == nil {
		return found, err
	}
	// Reject out-of-range offsets now, rather than report them as data loss later.
	ends, err := listed(admin.ListEndOffsets(ctx, topics...))
	if err != nil {
		return nil, err
	}
	var problems []string
	for number, offset := range s.offsets {
		first, ok := found.Lookup(topics[0], number)
		end, _ := ends.Lookup(topics[0], number)
		if !ok {
			problems = append(problems,
				fmt.Sprintf("start names partition %d, which topic %q does not have", number, topics[0]))
		} else if offset < first.Offset || offset > end.Offset {
			problems = append(problems,
				fmt.Sprintf("start names offset %d of partition %d, but the valid range is %d to %d", offset,
					number, first.Offset, end.Offset))
		}
		first.Offset = offset
		found[topics[0]][number] = first
	}
	return found, invalid(problems)
}

// hiddenBacklogs returns the high watermark of each partition in which an open transaction hides
// records from the source.
//
// These records must not be late, but a probe ends before them. So the position stores the high
// watermark of the first start, and chunks are unordered until the reader gets there. The bound
// never moves, or a producer that always has a transaction open would keep windows from closing.
func (s Source) hiddenBacklogs(ctx context.Context, admin *kadm.Client, topics []string) (map[address]int64, error) {
	if s.Uncommitted {
		return nil, nil
	}
	highWatermarks, err := listed(admin.ListEndOffsets(ctx, topics...))
	if err != nil {
		return nil, err
	}
	stableOffsets, err := listed(admin.ListCommittedOffsets(ctx, topics...))
	if err != nil {
		return nil, err
	}
	ends := map[address]int64{}
	highWatermarks.Each(func(high kadm.ListedOffset) {
		if stable, _ := stableOffsets.Lookup(high.Topic, high.Partition); stable.Offset < high.Offset {
			ends[address{high.Topic, high.Partition}] = high.Offset
		}
	})
	return ends, nil
}
