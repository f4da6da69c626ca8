package ledger

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// The spool is a durable queue of logged changes. While a query reads some rows of a table, the table's changes
// wait there, so that the rows can be applied at their place in the log while other tables keep advancing.

var spoolKey = []byte{spoolPrefix}

// The flags of a spooled change.
const (
	hasBefore = 1 << iota
	hasAfter
	cascades
)

var errSpoolGap = base.WithKind(base.Corrupt, errors.New("the reader's state lacks a change that its position counts"))

func spoolSuffix(number int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(number)) }

// HasSpooled reports whether changes are waiting.
func (p Progress) HasSpooled() bool { return p.Drained < p.Spooled }

// Spool appends a change to the spool, and returns its size.
func (l *Ledger) Spool(c Change) (bytes int) {
	b := binary.AppendUvarint(append(l.value[:0], 0), uint64(c.Table))
	b = binary.AppendUvarint(b, uint64(c.Time))
	if c.Cascades {
		b[0] |= cascades
	}
	for i, row := range [...]Row{c.Before, c.After} {
		if row != nil {
			b[0] |= hasBefore << i
			l.key = l.Tables[c.Table].encode(l.key[:0], row, false)
			b = append(binary.AppendUvarint(b, uint64(len(l.key))), l.key...)
		}
	}
	l.value = b
	l.State.Put(spoolKey, spoolSuffix(l.Progress.Spooled), b)
	l.Progress.Spooled++
	return len(b)
}

func (l *Ledger) decodeChange(b []byte) Change {
	flags := b[0]
	b = b[1:]
	c := Change{Table: int(readUvarint(&b)), Cascades: flags&cascades != 0}
	c.Time = int64(readUvarint(&b))
	if flags&hasBefore != 0 {
		c.Before = l.Tables[c.Table].decode(readBytes(&b))
	}
	if flags&hasAfter != 0 {
		c.After = l.Tables[c.Table].decode(readBytes(&b))
	}
	return c
}

// Drain passes the spooled changes with numbers below end to apply, and removes each afterwards. It stops
// early if apply resets the Progress.
func (l *Ledger) Drain(ctx context.Context, end int64, apply func(Change) error) error {
	p := l.Progress
	for from := spoolSuffix(p.Drained); p.Drained < min(end, p.Spooled); {
		if from == nil {
			return errSpoolGap
		}
		pages, err := l.State.Find(ctx, []connectors.StateRange{{Key: spoolKey, From: from}})
		if err != nil {
			return err
		}
		for _, e := range pages[0].Entries {
			if p.Drained >= end {
				return nil
			} else if int64(binary.BigEndian.Uint64(e.Suffix)) != p.Drained {
				return errSpoolGap
			}
			if err := apply(l.decodeChange(e.Value)); err != nil || !p.HasSpooled() {
				return err
			}
			l.State.Delete(spoolKey, e.Suffix)
			p.Drained++
			if err := l.Yield(ctx); err != nil {
				return err
			}
		}
		from = pages[0].Next
	}
	return nil
}
