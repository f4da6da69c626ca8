package postgres

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// A gauge measures at once, because a run may be short. Its pauses then double, because a new job has
// yet to create its slot.
const (
	minGaugePause = time.Second
	maxGaugePause = 30 * time.Second
)

// slotGauge measures the log that a replication slot retains. It is independent of the feed, because
// the log grows while the feed copies a table, waits for the job, or has not even been started.
type slotGauge struct {
	last  atomic.Pointer[connectors.RetainedLog] // nil if the slot is missing or has lost its log
	stop  context.CancelFunc
	ended chan struct{}
}

// startSlotGauge returns a gauge that runs until it is closed.
func startSlotGauge(db database, slot string, log *slog.Logger) *slotGauge {
	ctx, stop := context.WithCancel(context.Background())
	g := &slotGauge{stop: stop, ended: make(chan struct{})}
	go func() {
		defer close(g.ended)
		for pause := minGaugePause; ; pause = min(2*pause, maxGaugePause) {
			// After a failure the last value stays, or an outage would clear the alarm. The feed
			// reports the outage.
			if retained, err := db.retainedLog(ctx, slot); err == nil {
				g.last.Store(retained)
			} else if ctx.Err() == nil {
				log.Info("measuring the log of a replication slot failed", "slot", slot, "error", err)
			}
			if wall.Sleep(ctx, pause) != nil {
				return
			}
		}
	}()
	return g
}

func (g *slotGauge) close() {
	g.stop()
	<-g.ended
}

// retainedLogQuery returns the size and the limit of a slot's log. A standby also stores the log that it
// has received but not replayed. The limit comes from the settings, because a standby computes
// safe_wal_size from a position that it does not advance.
const retainedLogQuery = `select
	greatest(0, case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
		else pg_current_wal_lsn() end - restart_lsn)::bigint,
	case when current_setting('max_slot_wal_keep_size') = '-1' then 0
		else (select max(pg_size_bytes(current_setting(name)))
			from unnest(array['max_slot_wal_keep_size', 'wal_keep_size', 'wal_segment_size']) name) end
	from pg_replication_slots
	where slot_name = $1 and database = current_database() and restart_lsn is not null and wal_status <> 'lost'`

// retainedLog measures a slot. It returns nil if the slot does not exist or has been invalidated. It
// occupies no connection between its calls, and so follows a failover.
func (d database) retainedLog(ctx context.Context, slot string) (*connectors.RetainedLog, error) {
	db, err := d.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer release(db)
	retained := &connectors.RetainedLog{Holder: "replication slot " + slot}
	err = db.QueryRow(ctx, retainedLogQuery, slot).Scan(&retained.Bytes, &retained.Limit)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return retained, nil
}
