package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/sabot-stream/sabot/connectors"
)

// The rows of a new partition would be late if the other partitions advanced the watermark before its
// discovery. So if the job has an event time, a reader takes a record only after a metadata request that
// was sent after the record was written has shown the same partitions as when its split was listed.
// Otherwise it interrupts the split. That holds the watermark and causes a discovery, which adds the new
// partitions and continues the split in one commit.

// The minimum intervals between checks, which bound the latency that they add. One check covers a whole
// backlog. A pattern needs the metadata of all topics.
const (
	topicCheckEvery   = 50 * time.Millisecond
	patternCheckEvery = time.Second
)

var errNewPartitions = &connectors.SetAside{
	Err:         errors.New("it waits for the discovery of new partitions"),
	Interrupted: true,
}

// with adds a topic. The order of the topics does not matter.
func (l layout) with(topic string, partitions int) layout {
	return l + layout(crc32.ChecksumIEEE(fmt.Appendf(nil, "%s/%d", topic, partitions)))
}

func layoutOf(topics kadm.TopicDetails) (l layout) {
	for _, t := range topics {
		l = l.with(t.Topic, len(t.Partitions))
	}
	return l
}

// waitsForCheck reports whether the next queued data must not be read yet.
func (p *partition) waitsForCheck() bool {
	return p.gated && len(p.queue) > 0 && p.queue[0].until > p.checked
}

// unchecked returns the end offsets of the partitions that have fetched beyond their last check.
func (f *fetcher) unchecked() map[*partition]int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	ends := map[*partition]int64{}
	for p := range f.partitions {
		if p.gated && !p.outdated && len(p.queue) > 0 && p.next > p.checked {
			ends[p] = max(p.end, p.next)
		}
	}
	return ends
}

// checked releases the records before the given offsets, or interrupts the partitions of another layout.
func (f *fetcher) checked(ends map[*partition]int64, now layout) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p, end := range ends {
		p.layout = cmp.Or(p.layout, now) // 0 is unknown
		if p.layout != now {
			p.outdated = true
		} else {
			p.checked = end
		}
		f.hurryCheck(p)
		p.notify()
	}
}

// continueInterrupted adds a successor for each interrupted split to a listing. If the topic is gone, the
// engine must still get it, or it would take the split for finished and report no loss.
func continueInterrupted(splits, known []connectors.Split, now layout) ([]connectors.Split, error) {
	for _, k := range known {
		if !k.Interrupted {
			continue
		}
		at, err := parsePosition(k.Position)
		if err != nil {
			return nil, err
		}
		at.layout = now
		splits = slices.DeleteFunc(splits, func(s connectors.Split) bool { return s.ID == k.ID })
		splits = append(splits, connectors.Split{ID: k.ID, Version: k.Version, Start: at.position(), Replaces: k.ID})
	}
	return splits, nil
}
