package ledger

import "context"

// The log identifies a row of a table without a key by all of its values. Equal rows are interchangeable, so
// a change applies to any one of them.

func (l *Ledger) appendMultisetKey(dst []byte, table int, row Row) []byte {
	return l.Tables[table].appendIdentity(appendPrefix(dst, multisetPrefix, table), row)
}

// findEqual returns the id of a row with the given values, or nil.
func (l *Ledger) findEqual(ctx context.Context, table int, row Row) (id []byte, err error) {
	err = l.eachPage(ctx, l.appendMultisetKey(nil, table, row), func(ids [][]byte) (bool, error) {
		id = ids[0]
		return false, nil
	})
	return id, err
}

// SetCount inserts or deletes copies of a row until the captured table, which must be a Multiset, has that
// many. It emits these changes.
func (l *Ledger) SetCount(ctx context.Context, row Row, count int64) error {
	err := l.eachPage(ctx, l.appendMultisetKey(nil, 0, row), func(ids [][]byte) (bool, error) {
		for _, id := range ids {
			if count--; count >= 0 {
				continue
			}
			l.change(0, id, Emitted{Before: row})
			if err := l.Yield(ctx); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	for ; err == nil && count > 0; count-- {
		l.change(0, nil, Emitted{After: row})
		err = l.Yield(ctx)
	}
	return err
}
