package postgres

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
)

// lsn is a log sequence number: an offset in the write-ahead log.
type lsn uint64

func (l lsn) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

// MarshalText implements encoding.TextMarshaler.
func (l lsn) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *lsn) UnmarshalText(text []byte) error {
	upper, lower, _ := strings.Cut(string(text), "/")
	h, err := strconv.ParseUint(upper, 16, 32)
	if err != nil {
		return err
	}
	lo, err := strconv.ParseUint(lower, 16, 32)
	*l = lsn(h<<32 | lo)
	return err
}

// position is the decoded connectors.Position of one table. The rows returned up to it are the
// table as of LSN or, while it is being copied, the part of it up to the key After.
type position struct {
	// LSN and Until are the same for all tables of a reader.
	LSN   lsn `json:"lsn,omitempty"`   // all transactions that commit before it have been read
	Until lsn `json:"until,omitempty"` // while LSN is lower, the rows are not a state that the database had

	History history `json:"history,omitzero"` // the same for all tables

	Copying  bool     `json:"copying,omitempty"`  // the snapshot is incomplete; isCopying needs it to come first
	Step     int64    `json:"step,omitempty"`     // changes of the table read from the transaction that commits at LSN
	After    []string `json:"after,omitempty"`    // the last key that was copied; nil: none
	Copied   int64    `json:"copied,omitempty"`   // the number of rows up to that key, to estimate progress
	Truncate bool     `json:"truncate,omitempty"` // rows returned earlier must be removed before the copy
	Resync   bool     `json:"resync,omitempty"`   // a resnapshot is in progress
	// Upserts means that the copy for a query has the order of the index; see keyOrder.
	Upserts bool `json:"upserts,omitempty"`
	// Refresh means that the job has all rows during the copy, which adds the values of further columns.
	Refresh bool `json:"refresh,omitempty"`
	// Repair restricts a refresh to some rows, and deletes those that the table lacks.
	Repair *repair `json:"repair,omitempty"`

	Ledger ledger.Progress `json:"ledger,omitzero"`

	Table *definition `json:"table,omitempty"` // as last verified; nil before the snapshot
}

// A position is encoded as a JSON array of two objects: the fields that all tables share, and the
// table's own. A reader of many tables thus encodes only the parts that have changed.
//
// Every delivery advances the positions of all tables. Otherwise an idle table would look like one
// that has missed changes.

func decodePosition(at connectors.Position) (p position, err error) {
	if at == "" {
		return position{Copying: true}, nil
	}
	if err := json.Unmarshal([]byte(at), &[2]*position{&p, &p}); err != nil {
		return p, sabot.WithKind(sabot.Corrupt, fmt.Errorf("decode position %q: %w", at, err))
	}
	return p, nil
}

func (p position) encode() connectors.Position { return joinPosition(p.encodeShared(), p.encodeOwn()) }

func (p position) encodeShared() string {
	b, _ := json.Marshal(position{LSN: p.LSN, Until: p.Until, History: p.History}) // it has only strings and numbers
	return string(b)
}

func (p position) encodeOwn() string {
	p.LSN, p.Until, p.History = 0, 0, history{}
	b, _ := json.Marshal(p) // it has only strings and numbers
	return string(b)
}

// sameOwn reports whether encodeOwn returns the same for two positions. Definitions are immutable.
func (p *position) sameOwn(q *position) bool {
	sameCopy := p.Copying == q.Copying && p.Copied == q.Copied && slices.Equal(p.After, q.After)
	sameFlags := p.Truncate == q.Truncate && p.Resync == q.Resync && p.Refresh == q.Refresh && p.Upserts == q.Upserts
	return sameCopy && sameFlags && p.Step == q.Step && p.Table == q.Table && p.Repair == q.Repair &&
		p.Ledger == q.Ledger
}

func joinPosition(shared, own string) connectors.Position {
	return connectors.Position("[" + shared + "," + own + "]")
}

// cutPosition splits a position inside the braces between its parts. The shared part has neither
// arrays of objects nor arbitrary strings.
func cutPosition(at connectors.Position) (shared, own string, ok bool) {
	return strings.Cut(string(at), "},{")
}

// isCopying implements connectors.Capture.Copying. It avoids decoding the table's definition.
func isCopying(at connectors.Position) bool {
	_, own, ok := cutPosition(at)
	return !ok || strings.HasPrefix(own, `"copying":true`) // a new table has no position
}

// copyKind implements connectors.Capture.CopyKind.
func copyKind(at connectors.Position) connectors.CopyKind {
	switch p, err := decodePosition(at); {
	case err == nil && p.awaitsTruncation():
		return connectors.TruncatingCopy
	case err != nil, p.Resync, p.Repair.hasBounds():
		return connectors.ReplacingCopy
	case p.Refresh:
		return connectors.RefreshingCopy
	}
	return connectors.FirstCopy
}

// positionEncoder encodes the successive positions of a table.
type positionEncoder struct {
	last        position
	shared, own string
	encoded     connectors.Position
}

// encode returns the same as p.encode, given the result of p.encodeShared.
func (e *positionEncoder) encode(p *position, shared string) connectors.Position {
	if e.own == "" || !p.sameOwn(&e.last) {
		e.last, e.own, e.shared = *p, p.encodeOwn(), ""
	}
	if e.shared != shared {
		e.shared, e.encoded = shared, joinPosition(shared, e.own)
	}
	return e.encoded
}

// recopy is the position at which a table is truncated and copied again.
func recopy() position { return position{Copying: true, Truncate: true, Resync: true} }

// awaitsTruncation reports whether the table's next row is the truncation of a new snapshot.
func (p position) awaitsTruncation() bool { return p.Resync && p.Truncate && p.Copied == 0 }

// follows reports whether some of the table's rows depend on the log from LSN on.
func (p position) follows() bool { return p.hasAllRows() || p.After != nil }

// awaitsColumns reports whether a refresh is about to read the columns of every row.
func (p position) awaitsColumns() bool { return p.Refresh && p.Repair == nil && p.After == nil }

// hasAllRows reports whether every change in the log applies to the rows returned so far.
func (p position) hasAllRows() bool { return !p.Copying || p.Refresh }
