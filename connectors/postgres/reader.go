package postgres

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors"
)

// reader implements connectors.LogReader. Its feed reads and decodes on another goroutine, because
// a lane must not wait for the server.
type reader struct {
	feed          *feed
	gauge         *slotGauge
	stop          context.CancelFunc // nil until the first Read starts the feed
	inTransaction bool

	since atomic.Int64 // commit time of the last transaction returned, in microseconds

	committed atomic.Pointer[string] // the shared part of the last committed position
}

// delivery is the result of one Read.
type delivery struct {
	chunks        []connectors.Chunk
	inTransaction bool
	read          lsn
	since         time.Time
}

func (d delivery) release() {
	for _, c := range d.chunks {
		if c.Rows != nil {
			c.Rows.Release()
		}
	}
}

func newReader(req connectors.LogRequest) (*reader, error) {
	f := newFeed(req)
	if err := f.checkUsers(); err != nil {
		return nil, err
	}
	if err := f.load(); err != nil {
		return nil, err
	}
	r := &reader{feed: f, inTransaction: f.inTransaction()}
	r.gauge = startSlotGauge(f.db, f.slot, f.log)
	r.since.Store(wall.Now().UnixMicro())
	return r, nil
}

// Read implements connectors.LogReader.
func (r *reader) Read(ctx context.Context) ([]connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if r.stop == nil {
		ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
		go r.feed.run(ctx)
	}
	for {
		select {
		case d, ok := <-r.feed.out:
			if !ok {
				return nil, r.feed.err
			}
			r.feed.probes.Taken()
			r.inTransaction = d.inTransaction
			r.feed.returned.Store(uint64(d.read))
			r.since.Store(d.since.UnixMicro())
			if d.chunks != nil {
				return d.chunks, nil
			}
		default:
			return make([]connectors.Chunk, len(r.feed.tables)), nil
		}
	}
}

// InTransaction implements connectors.LogReader.
func (r *reader) InTransaction() bool { return r.inTransaction }

// Notify implements connectors.Notifier.
func (r *reader) Notify(wake func()) { r.feed.wake = wake }

// ProbeEnd implements connectors.EndProber.
func (r *reader) ProbeEnd() { r.feed.probes.ProbeEnd() }

// ReachedEnd implements connectors.EndProber.
func (r *reader) ReachedEnd() bool { return r.feed.probes.ReachedEnd() }

// Lag implements connectors.Lagger.
func (r *reader) Lag() connectors.Lag {
	lag := r.unread()
	lag.Outage = cmp.Or(r.feed.outage.Load(), r.feed.waiting.Load())
	lag.Retained = r.gauge.last.Load()
	return lag
}

// publishEnd tells the reader where the log ends.
func (f *feed) publishEnd(end lsn) {
	if last := f.end.Load(); last != 0 && f.returned.Load() >= last {
		f.caughtUp.Store(wall.Now().UnixMicro())
	}
	f.end.Store(uint64(end))
}

// unread measures the rest of the log. The server reports the lag in bytes, not in rows.
func (r *reader) unread() connectors.Lag {
	end, read := r.feed.end.Load(), r.feed.returned.Load()
	expires := r.feed.expires.Load()
	behind := max(1, wall.Now().Sub(time.UnixMicro(r.since.Load())))
	switch {
	case end == 0:
		return connectors.Lag{Rows: -1, Bytes: -1, Behind: -1}
	case read == 0:
		return connectors.Lag{Rows: -1, Bytes: -1, Behind: behind}
	case read < end: // the database may have been silent since the last transaction
		behind = min(behind, max(1, wall.Now().Sub(time.UnixMicro(r.feed.caughtUp.Load()))))
		return connectors.Lag{Rows: -1, Bytes: int64(end - read), Behind: behind}
	case expires == nil:
		return connectors.Lag{Rows: -1, Bytes: -1, Behind: -1}
	}
	return connectors.Lag{Expires: *expires}
}

// Committed implements connectors.CommitListener. The server may remove its log up to this
// position.
func (r *reader) Committed(at connectors.Position) {
	// The engine passes the position of each table, and one of them is enough.
	shared, _, ok := cutPosition(at)
	if last := r.committed.Load(); ok && last != nil && *last == shared {
		return
	}
	if p, err := decodePosition(at); err == nil && p.LSN != 0 {
		r.feed.committed.Store(&p)
		r.committed.Store(&shared)
	}
}

// Close implements connectors.LogReader.
func (r *reader) Close() error {
	r.gauge.close()
	if r.stop != nil {
		r.stop()
		for d := range r.feed.out {
			d.release()
		}
	}
	return nil
}

// tableReader is the connectors.Reader of a single table.
type tableReader struct {
	*reader
	at connectors.Position // after the rows so far
}

// ReachedEnd implements connectors.EndProber. The input of a Reader includes the table's copy.
func (r *tableReader) ReachedEnd() bool { return r.reader.ReachedEnd() && !isCopying(r.at) }

func (r *tableReader) Read(ctx context.Context) (connectors.Chunk, error) {
	chunks, err := r.reader.Read(ctx)
	if err != nil {
		return connectors.Chunk{}, err
	}
	r.at = cmp.Or(chunks[0].After, r.at)
	return chunks[0], nil
}
