package postgres

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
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
	LSN   lsn   `json:"lsn,omitempty"`   // all transactions that commit before it have been read
	Until lsn   `json:"until,omitempty"` // while LSN is lower, the rows are not a state that the database had
	Step  int64 `json:"step,omitempty"`  // changes of the table read from the transaction that commits at LSN

	History history `json:"history,omitzero"` // the same for all tables

	Copying  bool     `json:"copying,omitempty"`  // the snapshot is incomplete
	After    []string `json:"after,omitempty"`    // the last key that was copied; nil: none
	Truncate bool     `json:"truncate,omitempty"` // rows returned earlier must be removed before the copy
	Resync   bool     `json:"resync,omitempty"`   // a resnapshot is in progress
	// Refresh means that the job has all rows during the copy, which adds the values of further columns.
	Refresh bool `json:"refresh,omitempty"`

	Table *definition `json:"table,omitempty"` // as last verified; nil before the snapshot
}

func decodePosition(at connectors.Position) (p position, err error) {
	if at == "" {
		return position{Copying: true}, nil
	}
	if err := json.Unmarshal([]byte(at), &p); err != nil {
		return p, sabot.WithKind(sabot.Corrupt, fmt.Errorf("decode position %q: %w", at, err))
	}
	return p, nil
}

func (p position) encode() connectors.Position {
	b, _ := json.Marshal(p) // it has only strings and numbers
	return connectors.Position(b)
}

// follows reports whether some of the table's rows depend on the log from LSN on.
func (p position) follows() bool { return p.hasAllRows() || p.After != nil }

// hasAllRows reports whether every change in the log applies to the rows returned so far.
func (p position) hasAllRows() bool { return !p.Copying || p.Refresh }
