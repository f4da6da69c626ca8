package pgcatalog

import (
	"embed"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
)

//go:embed recorded
var recordedFiles embed.FS

// recorded returns a function that parses a file once. The values of its rows are strings, and
// nulls are absent. All statements share the rows, so they must not be modified.
func recorded(name string) func() []row {
	return sync.OnceValue(func() (rows []row) {
		data, _ := recordedFiles.ReadFile("recorded/" + name + ".tsv") // it is embedded
		lines := strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")
		header := strings.Split(lines[0], "\t")
		for _, line := range lines[1:] {
			r := row{}
			for i, value := range strings.Split(line, "\t") {
				if value != `\N` {
					r[header[i]] = value
				}
			}
			rows = append(rows, r)
		}
		return rows
	})
}

var (
	builtInTypes      = recorded("pg_type")
	builtInFunctions  = recorded("pg_proc")
	builtInCollations = recorded("pg_collation")
	operatorClasses   = recorded("pg_opclass")
	builtInSettings   = recorded("pg_settings")
	keywords          = recorded("keywords")
)

// definition describes a system table or view.
type definition struct {
	oid                int64
	schema, name, kind string
	fields             []arrow.Field
	typeOIDs           []int64 // by field: its type in Postgres, which Sabot may lack
}

// sabotViews defines the only system view that Postgres lacks, in the form of the recording.
var sabotViews = row{"oid": 12000, "schema": catalogSchema, "name": "sabot_views", "kind": "v",
	"columns": "job:25:f name:25:f state:25:f checkpoint:20:f committed_at:1184:f lag:1186:f failed:16:f " +
		"error:25:f view_state:25:f building:25:f definition:25:f watermark:1184:f watermark_table:25:f " +
		"watermark_split:25:f late_rows:20:f unbounded_state:25:f failing_rows:20:f bytes:20:f cpu_share:701:f"}

// definitions returns all system tables and views by name. No name is in both schemas.
var definitions = sync.OnceValue(func() map[string]*definition {
	all := map[string]*definition{}
	for _, r := range append(recorded("relations")(), sabotViews) {
		d := &definition{oid: r.int("oid"), schema: r.text("schema"), name: r.text("name"), kind: tableKind}
		if r["kind"] == "v" {
			d.kind = viewKind
		}
		for column := range strings.FieldsSeq(r.text("columns")) {
			parts := strings.Split(column, ":") // name, type, not null
			oid := integer(parts[1])
			d.fields = append(d.fields, arrow.Field{Name: parts[0], Type: columnType(oid), Nullable: parts[2] == "f"})
			d.typeOIDs = append(d.typeOIDs, oid)
		}
		all[d.name] = d
	}
	return all
})

// columnType returns the type that has the values of a built-in type. Those that Sabot lacks, such
// as aclitem and pg_lsn, are text.
func columnType(oid int64) arrow.DataType {
	switch t, isArray := pgtypes.Find(uint32(oid)); {
	case oid == varcharOID:
		return types.Varchar
	case oid == aclArrayOID, oid == anyArrayOID:
		return types.ListOf(types.String)
	case t.OID == 0:
		return types.String
	case isArray:
		return types.ListOf(t.Column)
	default:
		return t.Column
	}
}

// signatures returns the rows of pg_proc by name.
var signatures = sync.OnceValue(func() map[string][]row {
	all := map[string][]row{}
	for _, f := range builtInFunctions() {
		all[f.text("proname")] = append(all[f.text("proname")], f)
	}
	return all
})

// InPostgres reports whether Postgres has a built-in function with a name in lower case.
func InPostgres(function string) bool { return signatures()[function] != nil }

// HasSignature reports whether Postgres has a built-in function with exactly these parameter types.
func HasSignature(function string, parameters []arrow.DataType) bool {
	var oids []string
	for _, t := range parameters {
		oid, _, _ := pgtypes.Describe(t)
		oids = append(oids, strconv.FormatUint(uint64(oid), 10))
	}
	wanted := strings.Join(oids, " ")
	return slices.ContainsFunc(signatures()[function], func(f row) bool { return f.text("proargtypes") == wanted })
}

// classOf returns the OID of a system table.
func classOf(table string) int64 { return definitions()[table].oid }

// The OIDs of built-in objects.
const (
	databaseOID      = 5
	userOID          = 10
	databaseOwnerOID = 6171 // the role pg_database_owner
	catalogOID       = 11
	publicOID        = 2200
	standardOID      = 13000 // of information_schema, as the recording numbers it
	heapOID          = 2
	btreeOID         = 403
	tablespaceOID    = 1663
	internalOID      = 12 // the language

	textOID      = 25
	textArrayOID = 1009
	aclArrayOID  = 1034
	varcharOID   = 1043
	anyArrayOID  = 2277
	anyEnumOID   = 3500
	anyRangeOID  = 3831
)

const (
	catalogSchema  = "pg_catalog"
	standardSchema = "information_schema"

	tableKind        = "table"
	viewKind         = "view"
	materializedKind = "materialized view"
)
