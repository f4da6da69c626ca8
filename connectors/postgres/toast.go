package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/connectors"
)

// detoast returns the complete new row of the current change, or nil if the change can be skipped.
//
// Unless the replica identity is full, the log omits large (TOASTed) values that an update did not
// modify. A job that stores the previous row fills them in itself. Otherwise they are read from the
// table, as are the generated columns in generator.fetched, which follow the logged ones.
func (s *logStream) detoast(ctx context.Context, t *capture, op string) (*tuple, error) {
	logged := &s.change.new
	var missing []int
	for at, kind := range logged.kinds {
		if kind != unchangedValue {
			continue
		}
		isStored := op == connectors.OpUpdate && slices.Contains(t.Stored, t.layout[at]) &&
			(t.at.hasAllRows() || t.order.comparable())
		if (slices.Contains(t.columnAt, at) && !isStored) || slices.Contains(t.generator.inputAt, at) {
			missing = append(missing, at)
		}
	}
	fetched := t.generator.fetched
	if missing == nil && fetched == nil {
		return logged, nil
	}
	var names []string
	for _, at := range missing {
		names = append(names, t.layout[at])
	}
	names = append(names, fetched...)
	// Nothing corrects an event later, so its generated values must stem from its own inputs.
	var inputs []string
	if !t.source.mirrors() {
		for _, name := range fetched {
			inputs = append(inputs, t.at.Table.column(name).Inputs...)
		}
	}
	current, err := s.readCurrent(ctx, t, slices.Concat(names, inputs))
	switch {
	case isRedefined(err):
		return nil, errRestart // the verification of the catalog names the change
	case errors.Is(err, connectors.ErrGaveWay) && s.skipsLocked(t):
		return nil, s.resnapshot(ctx, t, "it is locked, and the log omits a value")
	case err != nil:
		return nil, fmt.Errorf("read a value that the log of table %s omits: %w", t.source.Table, err)
	}
	// If a later transaction has changed the row, the values are ahead of the log. Extend the
	// current transaction to the end of the log, so that this mixed state is never published.
	if current == nil || string(current[0]) != strconv.FormatUint(uint64(s.xid), 10) {
		end, err := s.endOfLog(ctx)
		if err != nil {
			return nil, err
		}
		s.until = max(s.until, end)
	}
	isLost := fetched != nil && len(t.keyAt) == 0
	if fetched != nil && !t.source.mirrors() {
		isLost = current == nil || !t.hasValues(logged, inputs, current[1+len(names):])
	}
	if current == nil { // the log will remove the row
		if len(t.Stored) == 0 && !isLost {
			return nil, nil
		}
		current = make([][]byte, 1+len(names)) // updates before that expect a stored row
	}
	row := &tuple{} // another source may capture the same table, so the logged row must not change
	for at, kind := range logged.kinds {
		if i := slices.Index(missing, at); i >= 0 {
			row.addNullable(current[1+i])
		} else {
			row.add(kind, logged.values[at])
		}
	}
	for _, value := range current[1+len(missing) : 1+len(names)] {
		if isLost {
			row.add(failedValue, []byte("the log lacks its value, and the table no longer has this version of the row"))
		} else {
			row.addNullable(value)
		}
	}
	return row, nil
}

// skipsLocked reports whether a locked table gets a new snapshot, so that the other tables can
// continue.
func (f *feed) skipsLocked(t *capture) bool {
	return t.maySkipChanges() && (t.source.takesUpserts() || len(f.tables) > 1)
}

// hasValues reports whether some columns of a logged row have the given values, as far as the log has them.
func (t *capture) hasValues(row *tuple, columns []string, values [][]byte) bool {
	for i, at := range indicesOf(columns, t.layout) {
		if at < 0 || row.kinds[at] == unchangedValue {
			continue
		}
		if isPlaceholder(values[i]) { // Only its size is known.
			return false
		}
		if (row.kinds[at] == nullValue) != (values[i] == nil) || !bytes.Equal(row.values[at], values[i]) {
			return false
		}
	}
	return true
}

// readCurrent returns the xmin and some columns of the row with the key of the current change, or
// nil if there is no such row any more.
func (s *logStream) readCurrent(ctx context.Context, t *capture, columns []string) ([][]byte, error) {
	if len(t.keyAt) == 0 {
		return nil, nil
	}
	if err := s.awaitVisible(ctx); err != nil {
		return nil, err
	}
	read := t.reading()
	read.patience, read.interruptsVacuum = lockTimeout, true
	var row [][]byte
	lookup := func(a admission) boundQuery { return t.lookup(a, columns, &s.change.new) }
	err := read.query(ctx, s.db, s.queries, lookup, func(values [][]byte) error {
		row = nil
		for _, value := range values {
			row = append(row, bytes.Clone(value))
		}
		return nil
	})
	return row, err
}

// lookup returns the query of readCurrent.
func (t *capture) lookup(a admission, columns []string, row *tuple) boundQuery {
	var predicates []string
	var key [][]byte
	for i, at := range t.keyAt {
		name, param := t.layout[at], fmt.Sprint("$", i+1)
		predicate := t.catalog.table.column(name).equality.of(identifier(name), param)
		if a.avoidsTypes && t.at.Table.column(name).Base >= firstUserID {
			predicate = fmt.Sprintf("concat(%s) = %s", identifier(name), param)
		}
		predicates, key = append(predicates, predicate), append(key, row.values[at])
	}
	return a.query("xmin, "+quoteList(columns), strings.Join(predicates, " and "), key...)
}

var errRedefined = errors.New("the table was altered or replaced")

// isRedefined reports whether a query has failed because of DDL that is newer than the table's
// definition.
func isRedefined(err error) bool {
	isMissing := sqlState(err) == undefinedTable || sqlState(err) == undefinedColumn
	return errors.Is(err, errRedefined) || isMissing || isImpostor(err)
}

// checkFields returns errRedefined unless a result has the columns of the definition. The server
// resolves the names in a query with its latest catalog, in which they may belong to other columns.
func (d *definition) checkFields(fields []pgconn.FieldDescription) error {
	for _, f := range fields {
		if int16(f.TableAttributeNumber) <= 0 { // an expression, or a system column
			continue
		}
		if f.TableOID != d.OID || int(f.TableAttributeNumber) != d.column(f.Name).Number {
			return errRedefined
		}
	}
	return nil
}

// awaitVisible waits until queries see the current transaction. The server streams a commit as soon
// as it is flushed, which is earlier, especially with synchronous replication. A transaction holds
// the lock on its own id until it is visible.
func (s *logStream) awaitVisible(ctx context.Context) error {
	for s.visible != s.lsn {
		var running bool
		err := s.queries.QueryRow(ctx, `select exists (select from pg_locks
			where transactionid = $1::text::xid and mode = 'ExclusiveLock')`,
			strconv.FormatUint(uint64(s.xid), 10)).Scan(&running)
		if err == nil && running {
			err = wall.Sleep(ctx, time.Millisecond)
		}
		if err != nil {
			return err
		}
		if !running {
			s.visible = s.lsn
		}
	}
	return nil
}
