package mysql

import (
	"encoding/json"
	"fmt"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
	"github.com/sabot-stream/sabot/internal/base"
)

// position is the decoded connectors.Position of one table.
type position struct {
	Log     *logPosition `json:"log"` // the same for all tables of a reader; nil before the first delivery
	Columns []definition `json:"columns"`
	Table   progress     `json:"table"`
}

// logPosition says how far the binlog has been read. It remains valid after a failover.
type logPosition struct {
	GTIDs string `json:"gtids"`          // the transactions that have been read
	Open  string `json:"open,omitempty"` // the transaction that has been read in part
	// Prepared has the XA transactions that have been prepared, but neither committed nor rolled
	// back.
	Prepared []preparedXA `json:"xa,omitempty"`
	// Trusted has the tables of logged statements whose lookup in the catalog may be ahead of the log.
	Trusted []connectors.TableName `json:"trusted,omitempty"`

	Server  string         `json:"server"`           // that was read last
	Witness server.Witness `json:"witness,omitzero"` // of its last transaction
}

// phase is the state of a table's copy.
type phase string

const (
	waiting  phase = "waiting" // the table ignores the log, and its copy begins at the log's end
	copying  phase = "copying"
	copied   phase = "copied" // the rows are consistent once the log has been read to its end
	complete phase = ""
)

// progress is the state of one table.
type progress struct {
	Phase phase `json:"phase,omitempty"`
	Step  int64 `json:"step,omitempty"` // how far logPosition.Open has been applied; see feed.step

	// Shape is a digest of all that determines the layout of the table's ledger. It is empty if that stores no rows.
	Shape  string          `json:"shape,omitempty"`
	Ledger ledger.Progress `json:"ledger,omitzero"`

	// Requested has the keys of connectors.Capture.Repair, and Suspect means that it had none. The next session
	// passes either on to the tables whose ledgers store the same rows; see feed.shareRepairs.
	Requested [][]string `json:"requested,omitempty"`
	Suspect   bool       `json:"suspect,omitempty"`
	Repairs   []staleRow `json:"repairs,omitempty"` // that are left
	Refresh   *keyRange  `json:"refresh,omitempty"` // the rows that lack new columns; nil: none

	Truncate bool `json:"truncate,omitempty"` // the rows returned earlier must be removed before the copy
	// Resync means that the copy replaces an earlier one. For a table that cannot be copied again,
	// it means that the user accepts all losses up to the end of the log.
	Resync bool `json:"resync,omitempty"`
	// Restarts counts the incomplete copies that have preceded this one.
	Restarts int `json:"restarts,omitempty"`

	Relation int         `json:"relation,omitempty"` // that is being copied, as an index of tracking.copyOrder
	Ranges   []*keyRange `json:"ranges,omitempty"`   // what is left of it; empty: all of it
	Single   bool        `json:"single,omitempty"`   // the copy must be a scan
	Scanning bool        `json:"scanning,omitempty"` // a scan has returned rows

	// After is the last key, in SQL, that was copied from a table with InsertsOnly. Until is the highest key that
	// it had when its copy began. Higher keys come from the log, because their rows may be deleted before a chunk
	// could reach them.
	After []string `json:"after,omitempty"`
	Until []string `json:"bound,omitempty"`

	// Began is server.Settings.Now of the session that has begun the copy.
	Began int64 `json:"began,omitempty"`
	Rows  int64 `json:"rows,omitempty"`  // that were copied
	Mixed bool  `json:"mixed,omitempty"` // the log has returned rows that the copy may repeat
	// ZeroDates means that rows have failed since the copy began, which ZeroDatesAsNull would keep.
	ZeroDates bool `json:"zero_dates,omitempty"`
	// CreatedBy is the latest creation time of the table, in seconds since 1970, that the copy and the
	// log explain. It is 0 until the time has been looked up.
	CreatedBy int64 `json:"created_by,omitempty"`
}

// awaitsTruncation reports whether the table's next row is the truncation of a new copy.
func (p *progress) awaitsTruncation() bool { return p.Phase == waiting && p.Resync && p.Truncate }

// staleRow names a row that must be read again.
type staleRow struct {
	Relation int      `json:"relation,omitempty"` // as in tracking.relations
	Key      []string `json:"key"`                // as for connectors.Capture.Repair
}

// definition is the definition under which the job has read a column.
type definition struct {
	Name      string `json:"name"`
	Type      string `json:"type"`
	Collation string `json:"collation,omitempty"`
	NotNull   bool   `json:"not_null,omitempty"`
	// DefaultCharset is the table's default character set, if the column has another one.
	DefaultCharset string `json:"default_charset,omitempty"`
}

func definitionOf(c *column.Column) definition {
	d := definition{Name: c.Name, Type: c.Type.String(), Collation: c.Collation, NotNull: c.NotNull}
	d.setDefaultCharset(c.DefaultCharset)
	return d
}

func (d *definition) setDefaultCharset(charset string) {
	d.DefaultCharset = charset
	if d.Collation == "" || charset == statement.CharsetOf(d.Collation) {
		d.DefaultCharset = ""
	}
}

func decodePosition(at connectors.Position) (p position, err error) {
	if at == "" {
		return position{Table: progress{Phase: waiting}}, nil
	}
	if err := json.Unmarshal([]byte(at), &p); err != nil {
		return p, base.WithKind(base.Corrupt, fmt.Errorf("decode position %q: %w", at, err))
	}
	return p, nil
}

func (p position) encode() connectors.Position {
	return joinPosition(toJSON(p.Log), toJSON(p.Columns), p.Table)
}

// joinPosition encodes a position, two of whose parts are JSON already. They are large, and either
// common to all tables or nearly constant.
func joinPosition(log, columns string, table progress) connectors.Position {
	return connectors.Position(`{"log":` + log + `,"columns":` + columns + `,"table":` + toJSON(table) + "}")
}

func toJSON(v any) string {
	b, _ := json.Marshal(v) // positions have only strings, integers and booleans
	return string(b)
}

// isCopying implements connectors.Capture.Copying.
func isCopying(at connectors.Position) bool {
	var p struct{ Table progress }
	return json.Unmarshal([]byte(at), &p) != nil || p.Table.Phase != complete || p.Table.Refresh != nil
}

// copyKind implements connectors.Capture.CopyKind.
func copyKind(at connectors.Position) connectors.CopyKind {
	switch p, err := decodePosition(at); {
	case err == nil && p.Table.awaitsTruncation():
		return connectors.TruncatingCopy
	case err != nil, p.Table.Resync:
		return connectors.ReplacingCopy
	case p.Table.Refresh != nil:
		return connectors.RefreshingCopy
	}
	return connectors.FirstCopy
}
