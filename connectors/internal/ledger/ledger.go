package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"

	"github.com/sabot-stream/sabot/connectors"
)

// The first bytes of the keys in the state.
const (
	rowPrefix      = 'r'
	childPrefix    = 'f'
	multisetPrefix = 'm'
	spoolPrefix    = 's'
)

// Ledger tracks the rows of one captured table. Its exported fields must be set before Init, and one goroutine
// uses it. Its methods retain no rows.
type Ledger struct {
	State connectors.State
	// Tables begins with the captured table. The others are the tables from which it gets cascades. The stored
	// rows are valid only for the same order of Tables and ForeignKeys.
	Tables      []*Table
	ForeignKeys []*ForeignKey
	// Progress must be part of the reader's position.
	Progress *Progress

	// Emit receives the changes of the captured table. It must not end a chunk.
	Emit func(Emitted)
	// Yield is called between the rows of a change that may have very many. The reader may end a chunk there.
	Yield func(context.Context) error

	writes     []uint64 // by table: counts its changed rows
	key, value []byte   // buffers
}

// Progress has the counters of a ledger. The zero value describes an empty one.
type Progress struct {
	LastID int64 `json:"last_id,omitempty"` // of a row in a Multiset
	// The spool has the changes with the numbers from Drained up to Spooled.
	Drained int64 `json:"drained,omitempty"`
	Spooled int64 `json:"spooled,omitempty"`
}

// Change is a change of one row in the log. Before is nil for an insert, and After for a delete. Before needs
// only the key and the referenced columns, except in a Multiset.
type Change struct {
	Table         int
	Before, After Row
	Cascades      bool  // the server has applied the actions of foreign keys, and has not logged their effects
	Time          int64 // is only carried through the spool
}

// Emitted is a change of a row of the captured table. If the ledger has derived it, its rows are null outside the
// stored columns.
type Emitted struct {
	Before, After Row
	ID            int64 // of the row in a Multiset; an update keeps it
	Derived       bool  // the log has not listed it
}

// ErrMissing means that the log has changed a row of a Multiset that the ledger lacks. The change has been
// applied nevertheless, as far as that is possible.
var ErrMissing = errors.New("the log changes a row that the job has not read")

// Init prepares the ledger.
func (l *Ledger) Init() {
	for _, t := range l.Tables {
		t.init()
	}
	l.writes = make([]uint64, len(l.Tables))
}

// Tracks reports whether the ledger needs to be told about all rows of a table.
func (l *Ledger) Tracks(table int) bool { return l.Tables[table].stores || l.Tables[table].Multiset }

// Apply applies a logged change, and then emits it. It first applies the cascades that the change has caused.
func (l *Ledger) Apply(ctx context.Context, c Change) error {
	var id []byte
	switch t := l.Tables[c.Table]; {
	case c.Before == nil || !l.Tracks(c.Table): // there is no stored row to find
	case t.Multiset:
		var err error
		if id, err = l.findEqual(ctx, c.Table, c.Before); err != nil {
			return err
		} else if id == nil {
			if c.After != nil {
				l.change(c.Table, nil, Emitted{After: c.After})
			}
			return ErrMissing
		}
	default:
		id = t.appendIdentity(nil, c.Before)
	}
	if l.Acts(c) {
		if err := l.cascade(ctx, &cause{table: c.Table, id: id, before: c.Before, after: c.After}); err != nil {
			return err
		}
	}
	l.change(c.Table, id, Emitted{Before: c.Before, After: c.After})
	return nil
}

// Record stores a row that a query has returned, and emits nothing. It returns the row's id in a Multiset.
func (l *Ledger) Record(table int, row Row) (id int64) { return l.write(table, nil, nil, row) }

// Remove deletes the row with a key from a table, which must not be a Multiset, and emits nothing.
func (l *Ledger) Remove(table int, key Row) {
	l.write(table, l.Tables[table].appendIdentity(nil, key), key, nil)
}

// change writes a change of the row with an id, and emits it if it concerns the captured table.
func (l *Ledger) change(table int, id []byte, e Emitted) {
	e.ID = l.write(table, id, e.Before, e.After)
	if table == 0 {
		l.Emit(e)
	}
}

// write replaces the entries of the row with an id. It returns the row's number if the table is a Multiset.
func (l *Ledger) write(table int, id []byte, before, after Row) (number int64) {
	if !l.Tracks(table) {
		return 0
	}
	t := l.Tables[table]
	l.writes[table]++
	if before != nil {
		l.eachEntry(table, id, before, l.State.Delete)
	}
	switch {
	case t.Multiset && before == nil:
		l.Progress.LastID++
		id = binary.BigEndian.AppendUint64(nil, uint64(l.Progress.LastID))
	case !t.Multiset && after != nil:
		id = t.appendIdentity(nil, after)
	}
	if after != nil {
		l.eachEntry(table, id, after, func(key, suffix []byte) {
			l.value = l.value[:0]
			if key[0] == rowPrefix {
				l.value = t.encode(l.value, after, true)
			}
			l.State.Put(key, suffix, l.value)
		})
	}
	if t.Multiset {
		return int64(binary.BigEndian.Uint64(id))
	}
	return 0
}

// eachEntry calls visit with the addresses of a row and of its entries in indexes.
func (l *Ledger) eachEntry(table int, id []byte, row Row, visit func(key, suffix []byte)) {
	t := l.Tables[table]
	if t.stores {
		l.key = append(appendPrefix(l.key[:0], rowPrefix, table), id...)
		visit(l.key, nil)
	}
	if t.Multiset {
		l.key = l.appendMultisetKey(l.key[:0], table, row)
		visit(l.key, id)
	}
	for i, fk := range l.ForeignKeys {
		if fk.Child == table && !hasNull(row, fk.Columns) {
			l.key = l.appendChildKey(l.key[:0], i, row)
			visit(l.key, id)
		}
	}
}

func appendPrefix(dst []byte, kind byte, number int) []byte {
	return binary.AppendUvarint(append(dst, kind), uint64(number))
}

// load returns the stored rows with some ids. The row of an unknown id is nil.
func (l *Ledger) load(ctx context.Context, table int, ids [][]byte) ([]Row, error) {
	ranges := make([]connectors.StateRange, len(ids))
	for i, id := range ids {
		ranges[i].Key = append(appendPrefix(nil, rowPrefix, table), id...)
	}
	pages, err := l.State.Find(ctx, ranges)
	rows := make([]Row, len(ids))
	for i, page := range pages {
		if len(page.Entries) > 0 {
			rows[i] = l.Tables[table].decode(page.Entries[0].Value)
		}
	}
	return rows, err
}

// eachPage passes the suffixes of a key's entries to visit, until that returns false or an error.
func (l *Ledger) eachPage(ctx context.Context, key []byte, visit func(suffixes [][]byte) (bool, error)) error {
	for r := (connectors.StateRange{Key: key}); ; {
		pages, err := l.State.Find(ctx, []connectors.StateRange{r})
		if err != nil {
			return err
		}
		var suffixes [][]byte
		for _, e := range pages[0].Entries {
			suffixes = append(suffixes, e.Suffix)
		}
		if len(suffixes) > 0 {
			if more, err := visit(suffixes); !more || err != nil {
				return err
			}
		}
		if r.From = pages[0].Next; r.From == nil {
			return nil
		}
	}
}

// Scan passes the stored rows of the captured table to visit, which may change the ledger.
func (l *Ledger) Scan(ctx context.Context, visit func(Row) error) error {
	return l.scan(ctx, func(_ []byte, row Row) error { return visit(row) })
}

// DeleteWhere deletes and emits the rows of the captured table that match. It scans all stored rows.
func (l *Ledger) DeleteWhere(ctx context.Context, matches func(Row) bool) error {
	return l.scan(ctx, func(id []byte, row Row) error {
		if !matches(row) {
			return nil
		}
		l.change(0, id, Emitted{Before: row, Derived: true})
		return l.Yield(ctx)
	})
}

// Forget deletes the stored rows of the captured table, and emits nothing. Unlike connectors.State.Clear,
// it keeps the other tables.
func (l *Ledger) Forget(ctx context.Context) error {
	return l.scan(ctx, func(id []byte, row Row) error {
		l.write(0, id, row, nil)
		return l.Yield(ctx)
	})
}

func (l *Ledger) scan(ctx context.Context, visit func(id []byte, row Row) error) error {
	prefix := appendPrefix(nil, rowPrefix, 0)
	return l.State.Scan(ctx, func(key []byte, e connectors.StateEntry) error {
		if id, isRow := bytes.CutPrefix(key, prefix); isRow {
			return visit(id, l.Tables[0].decode(e.Value))
		}
		return nil
	})
}

// prefetchKeys is the number of keys that are looked up together.
const prefetchKeys = 256

// Prefetch looks up the entries that some changes will need, in one round of requests. The state caches
// them, so that Apply does not wait for the bucket once for each row.
func (l *Ledger) Prefetch(ctx context.Context, changes []Change) error {
	keys := map[string]bool{}
	for _, c := range changes {
		if c.Before != nil && l.Tables[c.Table].Multiset {
			keys[string(l.appendMultisetKey(nil, c.Table, c.Before))] = true
		}
		for i, fk := range l.ForeignKeys {
			if fk.action(c) != Restrict {
				keys[string(l.keyOfChildren(i, c.Before))] = true
			}
		}
	}
	if len(keys) < 2 {
		return nil
	}
	var ranges []connectors.StateRange
	for key := range keys {
		if len(ranges) < prefetchKeys {
			ranges = append(ranges, connectors.StateRange{Key: []byte(key)})
		}
	}
	_, err := l.State.Find(ctx, ranges)
	return err
}
