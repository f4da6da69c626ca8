package mysql

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/collation"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/formats"
)

// role is the way a job uses a table, which determines how it handles a change to the table.
type role uint8

const (
	queried  role = iota // only the key and the columns in use matter
	mirrored             // it has a destination, so any change needs a new plan
)

// config has the options of one table, which come from a Source or a Database.
type config struct {
	address  server.Address
	name     connectors.TableName
	role     role
	onDemand bool          // as in connectors.MirroredTable
	declared *arrow.Schema // may be nil
	excluded []string
	listed   []string // as in connectors.MirroredTable

	changesOnly, insertsOnly     bool
	ignoreFilters                bool
	zeroDatesAsNull, textAsBytes bool
	copyConnections              int // 0: the default
}

// configured is implemented by the sources of this package.
type configured interface{ configuration() config }

// keepsTable reports whether the job tracks the whole table, so that a new copy can replace it.
func (c *config) keepsTable() bool { return !c.changesOnly && !c.insertsOnly }

// shadowTable matches the copies that tools for online migrations make of a table.
var shadowTable = regexp.MustCompile(`^_.+_(gho|ghc|del|new|old)$`)

// problem returns the reason that a table cannot be captured and the remedy, or "" if it can be.
func (c *config) problem(t *server.Table) string {
	if t.Problem != "" {
		return t.Problem
	}
	if c.role == mirrored && shadowTable.MatchString(t.Name.Table) {
		return "it is named like a working table of gh-ost or pt-online-schema-change, which may have excluded " +
			"data: exclude it, or rename it"
	}
	if c.insertsOnly { // only the copy needs a key, and cascaded changes are ignored
		if !c.changesOnly && (len(t.Key) != 1 || !t.Column(t.Key[0]).IsInteger()) {
			return "with inserts_only, its existing rows can be read only by a primary key of one integer: set " +
				"changes_only = true to skip them"
		}
		return ""
	}
	if len(t.Key) == 0 && c.changesOnly {
		return "it has no key, so its changes apply only to a copy of its rows: remove changes_only, or add inserts_only"
	}
	if c.numbersRows(t) && findColumn(t, connectors.RowID) != nil {
		return "it has no key, and a column has the name " + connectors.RowID + ", which the mirror needs for one: " +
			"exclude the table"
	}
	for _, name := range t.Key {
		if why := t.Column(name).Unreadable(); why != "" {
			return fmt.Sprintf("its key has the column %s, and %s", name, why)
		}
	}
	if !c.ignoreFilters && t.Filter != "" {
		return t.Filter
	}
	if c.changesOnly && len(t.ForeignKeys) > 0 {
		return fmt.Sprintf("its foreign key %s cascades, and only a copy of its rows shows which of them that changes: "+
			"remove changes_only, or add inserts_only", t.ForeignKeys[0].Name)
	}
	return ancestryOf(t).problem()
}

// numbersRows reports whether the source gives a table the column connectors.RowID. A query needs no key, and
// must not see a column that the table lacks.
func (c *config) numbersRows(t *server.Table) bool {
	return c.role == mirrored && len(t.Key) == 0 && !c.insertsOnly
}

// declaredKey returns the key by which the source's changes identify the rows of a table.
func (c *config) declaredKey(t *server.Table) []string {
	if c.numbersRows(t) {
		return []string{connectors.RowID}
	}
	return t.Key
}

// schema returns the result of Describe, and the reasons for which it omits columns that are not
// excluded.
func (c *config) schema(t *server.Table) (_ *arrow.Schema, unreadable map[string]string, err error) {
	declared, err := c.declaredTypes(t)
	if err != nil {
		return nil, nil, err
	}
	var fields []arrow.Field
	for _, column := range t.Columns {
		switch as := cmp.Or(declared[column.Name], column.DefaultType()); {
		case slices.Contains(c.excluded, column.Name):
			if slices.Contains(t.Key, column.Name) {
				return nil, nil, server.Invalid("column %q is part of the key of table %s, so it cannot be excluded",
					column.Name, t.Name)
			}
		case as != nil:
			fields = append(fields, arrow.Field{Name: column.Name, Type: as, Nullable: true})
		case unreadable == nil:
			unreadable = map[string]string{column.Name: column.Unreadable()}
		default:
			unreadable[column.Name] = column.Unreadable()
		}
	}
	if c.numbersRows(t) {
		fields = append(fields, arrow.Field{Name: connectors.RowID, Type: types.Int64, Nullable: true})
	}
	schema := arrow.NewSchema(fields, nil)
	if !c.insertsOnly {
		schema = connectors.ChangeSchema(fields, c.declaredKey(t))
	}
	collations := map[string]string{}
	for _, f := range fields {
		if !c.textAsBytes && types.LayoutOf(f.Type) == types.Bytes { // MariaDB stores JSON as text
			collations[f.Name] = collation.CoercibleBinary
		}
	}
	return connectors.WithJSONCollations(schema, collations), unreadable, nil
}

// declaredTypes returns the types that the user has chosen, by the names in the table. It omits a
// column of SQL that cannot be read as its type, because SQL casts it.
func (c *config) declaredTypes(t *server.Table) (map[string]arrow.DataType, error) {
	declared := map[string]arrow.DataType{}
	for _, column := range t.Columns {
		if c.textAsBytes && column.HasCollatedType() {
			declared[column.Name] = types.String
		} else if own := column.DefaultType(); c.textAsBytes && types.IsEnum(own) {
			declared[column.Name] = types.WithLabelCollation(own, "C")
		}
	}
	for _, f := range cmp.Or(c.declared, arrow.NewSchema(nil, nil)).Fields() {
		at, err := formats.Match(f.Name, formats.IgnoresCase(f), len(t.Columns),
			func(i int) string { return t.Columns[i].Name })
		if err != nil {
			return nil, server.Invalid("table %s: %v", t.Name, err)
		} else if at < 0 {
			return nil, server.Invalid("table %s has no column %q: remove it from the columns", t.Name, f.Name)
		}
		switch column := t.Columns[at]; {
		case formats.IsSQL(f) && f.Type.ID() == arrow.STRING && column.HasCollatedType():
			// As for PostgreSQL, text without a COLLATE clause keeps the collation of its column.
		case formats.IsSQL(f) && f.Type.ID() == arrow.STRING && types.IsEnum(column.DefaultType()) && !c.textAsBytes:
			declared[column.Name] = types.WithCollation(types.String, column.Collation)
		case column.ReadableAs(f.Type, slices.Contains(t.Key, column.Name)):
			declared[column.Name] = f.Type
		case column.Unreadable() != "":
			return nil, server.Invalid("column %q of table %s cannot be read, because %s", column.Name, t.Name,
				column.Unreadable())
		case !formats.IsSQL(f):
			return nil, server.Invalid("column %q of table %s is %s, which cannot be read as %s: "+
				"convert it in a select", column.Name, t.Name, column.Type, types.Name(f.Type))
		}
	}
	return declared, nil
}

func splitsOf(t *server.Table) []connectors.Split {
	return []connectors.Split{{ID: connectors.SplitID(t.Name.String())}}
}

// sameColumn compares the names of columns as the server does.
func sameColumn(a, b string) bool { return strings.EqualFold(a, b) }
