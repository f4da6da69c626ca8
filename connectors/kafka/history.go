package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/sabot-stream/sabot/connectors"
)

// An offset is valid only in the history that it came from. Three checks prove that it continues: the
// topic id changes if a topic is created again; the leader epoch in each fetch reveals an unclean
// election; and a witness reveals a cluster that was restored from a backup, which keeps its topic ids
// and reuses its epochs.

// recreated returns the error for a topic that has another id.
func recreated(topic string) error {
	return connectors.Changed(connectors.Replaced, fmt.Sprintf("topic %q", topic), "it was deleted and created again")
}

// diverged returns the error for a partition that has lost records after the job read them. Reading
// can resume at an offset.
func (p *partition) diverged(resume int64, evidence string) error {
	return &divergence{
		error: connectors.Changed(connectors.Diverged, "the partition", evidence),
		gap:   &connectors.Lost{After: position(p.next, p.epoch), Next: position(resume, -1), Rows: -1},
	}
}

// divergence has the text and the kind of its error, and also wraps its gap.
type divergence struct {
	error
	gap *connectors.Lost
}

func (d *divergence) Unwrap() []error { return []error{d.error, d.gap} }

// checkWitnesses fails the partitions of a fetch whose last record has been replaced by another. It checks
// each partition once per leader.
func (f *fetcher) checkWitnesses(ctx context.Context, broker int32, in requested) error {
	for _, p := range in.partitions {
		f.mu.Lock()
		w, due := p.last, !p.proven && p.last.millis > 0
		f.mu.Unlock()
		found := w
		if due {
			var err error
			if found, err = f.reread(ctx, broker, p, w); err != nil {
				return err
			}
		}
		f.mu.Lock()
		p.proven = true
		if found != w {
			text := func(w witness) string { return time.UnixMilli(w.millis).UTC().Format(time.RFC3339Nano) }
			p.fail(p.diverged(p.next, fmt.Sprintf("the record at offset %d had the timestamp %s, and now has %s",
				w.offset, text(w), text(found))))
		}
		f.mu.Unlock()
	}
	return nil
}

// reread returns the record that is now at the offset of a witness, or the witness if there is none, as
// after compaction.
func (f *fetcher) reread(ctx context.Context, broker int32, p *partition, w witness) (witness, error) {
	t := kadm.TopicDetail{Topic: p.topic, ID: p.id, Partitions: kadm.PartitionDetails{p.number: {Leader: broker}}}
	resp, err := fetchAt(ctx, f.client, t, p.number, w.offset, 1) // the broker always returns the first batch
	if err != nil {
		return w, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); errors.Is(err, kerr.OffsetOutOfRange) || isDenied(err) {
		return w, nil // the fetch reports it if it matters
	} else if err != nil {
		return w, err
	}
	first, _, _ := splitBatch(resp.RecordBatches) // a damaged batch proves nothing
	var r record
	ok, err := newRecords(fetched{from: w.offset, epoch: -1, records: first}, newDecompressor()).next(&r)
	if ok && err == nil && r.offset == w.offset {
		w.millis = r.ms
	}
	return w, nil
}
