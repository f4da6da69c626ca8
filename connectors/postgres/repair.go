package postgres

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// A repair replaces the rows that match a predicate. It is a refresh with a filter: the table keeps
// following the log, and under the next snapshot the feed takes two steps:
//
//	delete the matching rows that the job may have, and the table lacks    deleteMissing
//	or, for a changed partition, all that the job has                      deleteByBounds
//	return the matching rows of the table as updates                       copier.go

// repair is the predicate of a repair. It is immutable.
type repair struct {
	Keys [][]string `json:"keys,omitempty"` // as for connectors.Capture.Repair
	// Partitions have changed, and the table may no longer have them. The repair covers the rows within their
	// Bounds or, with IsWide, all rows outside the bounds in Intact.
	Partitions []uint32 `json:"partitions,omitempty"`
	Bounds     []string `json:"bounds,omitempty"`
	Intact     []string `json:"intact,omitempty"`
	IsWide     bool     `json:"wide,omitempty"`
}

// hasBounds reports whether the repair deletes rows that it may have to return again. r may be nil.
func (r *repair) hasBounds() bool { return r != nil && len(r.Partitions) > 0 }

func (r *repair) bounds() []string {
	if r.IsWide {
		return r.Intact
	}
	return r.Bounds
}

// covers reports whether the repair replaces all rows of a partition. r may be nil.
func (r *repair) covers(partition uint32) bool {
	return r != nil && slices.Contains(r.Partitions, partition)
}

// beginRepair starts a repair from its first row.
func (p *position) beginRepair(r *repair) {
	p.Copying, p.Refresh, p.After = true, true, nil
	p.Repair = r
}

// errBadRepair means that the predicate does not fit the table, so only a new copy can correct the rows.
var errBadRepair = errors.New("the keys or bounds of a repair do not fit the table")

// repair implements connectors.Capture.Repair.
func (s Source) repair(at connectors.Position, keys [][]string) connectors.Position {
	p, err := decodePosition(at)
	var r repair
	if p.Repair != nil {
		r = *p.Repair
	}
	r.Keys = slices.Concat(r.Keys, keys)
	switch {
	case len(keys) == 0:
		return s.Resnapshot(at)
	case err == nil && !p.follows(): // the copy has yet to begin
		return at
	case err != nil, p.Resync, p.Copying && p.Repair == nil, len(r.Keys) > connectors.MaxRepairKeys:
		return s.Resnapshot(at)
	}
	p.beginRepair(&r)
	return p.encode()
}

// repairedKeys returns the keys of the table's repair in the server's text form. Anybody who can
// write to the bucket may have chosen them. It omits the keys that are not values of their types,
// which no row can have.
func (t *capture) repairedKeys() (keys [][]string) {
	d := t.at.Table
	for _, formatted := range t.at.Repair.Keys {
		var key []string
		for i := 0; i < len(formatted) && len(formatted) == len(d.Key); i++ {
			typ := d.column(d.Key[i]).defaultType()
			v, ok := types.Parse(typ, formatted[i])
			if ok && isStorable(formatted[i]) {
				key = append(key, string(text.AppendPostgres(nil, typ, v, calendar.UTC)))
			}
		}
		if key != nil && len(key) == len(d.Key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// repairPredicate returns the condition for the rows that the table's repair replaces.
func (t *capture) repairPredicate() string {
	conditions := []string{"false"}
	for _, text := range t.at.Repair.bounds() {
		b, _ := parseBound(text) // repairPartitions has checked it
		conditions = append(conditions, b.condition(t.at.Table.PartitionedBy))
	}
	bounded := "(" + strings.Join(conditions, " or ") + ")"
	if t.at.Repair.IsWide {
		bounded = "not " + bounded
	}
	return "(" + t.at.Table.keyIn(t.repairedKeys()) + " or " + bounded + ")"
}

// deleteMissing delivers the deletes of a repair, as the transaction of db sees the table. They
// must precede the updates, because the job may consider a missing key equal to another spelling
// that exists.
func (f *feed) deleteMissing(ctx context.Context, db *pgx.Conn, t *capture) error {
	if len(t.at.Table.Key) == 0 {
		return errBadRepair
	}
	if t.at.Repair.hasBounds() {
		err := whileHolding(ctx, db, func() error { return f.deleteByBounds(ctx, t) })
		if err != nil || len(t.at.Repair.Keys) == 0 {
			return err
		}
	}
	existing, err := f.existingKeys(ctx, db, t)
	if err != nil {
		return err
	}
	return whileHolding(ctx, db, func() error { return f.deleteOthers(ctx, t, existing) })
}

// deleteOthers delivers a delete for each key of a repair that does not exist.
func (f *feed) deleteOthers(ctx context.Context, t *capture, existing map[string]bool) error {
	deletes := t.fork()
	for _, key := range t.repairedKeys() {
		if existing[strings.Join(key, "\x00")] {
			continue
		}
		values := make([][]byte, len(deletes.layout))
		for i, at := range deletes.keyAt {
			values[at] = []byte(key[i])
		}
		var row tuple
		row.setNullable(values)
		f.appendRow(deletes, connectors.OpDelete, &row)
		if f.full() {
			if err := f.flushRowsOf(ctx, t, deletes); err != nil {
				return err
			}
		}
	}
	return f.flushRowsOf(ctx, t, deletes)
}

// flushRowsOf delivers the rows that a fork of a table has decoded.
func (f *feed) flushRowsOf(ctx context.Context, t, fork *capture) error {
	if f.rows == 0 {
		return nil
	}
	t.block = block{Chunk: fork.takeRows(), rows: f.rows}
	return f.flush(ctx)
}

// existingKeys returns the keys of the rows that a repair replaces, with a NUL between their
// values.
func (f *feed) existingKeys(ctx context.Context, db *pgx.Conn, t *capture) (map[string]bool, error) {
	query := func(a admission) boundQuery {
		return a.query(quoteList(t.at.Table.Key), t.at.Table.keyIn(t.repairedKeys()))
	}
	existing := map[string]bool{}
	err := t.reading().scan(ctx, f.queries, db, query, func(key [][]byte) error {
		existing[string(bytes.Join(key, []byte{0}))] = true
		return nil
	})
	if strings.HasPrefix(sqlState(err), "22") { // as for a character that the database's encoding lacks
		return nil, errBadRepair
	}
	return existing, err
}
