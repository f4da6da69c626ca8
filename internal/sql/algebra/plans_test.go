package algebra_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/cockroachdb/datadriven"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestRewrites runs the files in testdata/rewrites. Their commands are:
//
//	table [rows=N] [time=COLUMN] [changing]   declares the table of a CREATE TABLE statement
//	plan [view] [disable=(RULE, ...)]         prints the optimized plan of a query, or of a view
//	nexmark QUERY                             does so for a file of examples/nexmark/sql
//	tpch NUMBER                               does so for a query of TPC-H
//
// To update the expected output, run go test ./internal/sql/algebra -rewrite.
func TestRewrites(t *testing.T) { datadriven.Walk(t, "testdata/rewrites", runFile) }

func TestNexmarkPlans(t *testing.T) { runFile(t, "testdata/nexmark") }

// The repository does not contain the queries of TPC-H. "make tpch" installs them.
func TestTPCHPlans(t *testing.T) {
	tier.Integration(t)
	runFile(t, "testdata/tpch")
}

func runFile(t *testing.T, path string) {
	tables := catalog{}
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		switch d.Cmd {
		case "table":
			tables.declare(t, d)
			return ""
		case "plan":
			options := algebra.Options{HasCheckpoints: d.HasArg("view")}
			d.MaybeScanArgs(t, "disable", &options.DisabledRules)
			return printPlan(tables.optimize(t, d.Input, options))
		case "nexmark":
			return tables.plan(t, string(readFile(t, "../../../examples/nexmark/sql", d.CmdArgs[0].Key+".sql")))
		case "tpch":
			return tables.plan(t, tpchQuery(t, d.CmdArgs[0].Key))
		}
		d.Fatalf(t, "unknown command %q", d.Cmd)
		return ""
	})
}

func readFile(t *testing.T, folder, name string) []byte {
	content, err := os.ReadFile(filepath.Join(folder, name))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func tpchQuery(t *testing.T, number string) string {
	var queries []struct {
		Number int    `json:"query_nr"`
		Text   string `json:"query"`
	}
	list := readFile(t, cmp.Or(os.Getenv("SABOT_TPCH"), tier.Tool("tpch")), "queries.json")
	if err := json.Unmarshal(list, &queries); err != nil {
		t.Fatal(err)
	}
	for _, q := range queries {
		if strconv.Itoa(q.Number) == number {
			return q.Text
		}
	}
	t.Fatalf("TPC-H has no query %s", number)
	return ""
}

// catalog is a binder.Catalog whose tables have no rows.
type catalog map[string]*algebra.Table

func (c catalog) Relation(name []parser.Ident) (binder.Entry, error) {
	table := c[name[0].Normalized()]
	if table == nil {
		return binder.Entry{}, fmt.Errorf("there is no table %q", name[0].Name)
	}
	return binder.Entry{Table: table}, nil
}

func (catalog) File(name *parser.FileRef) (*algebra.Table, error) {
	return nil, fmt.Errorf("there is no file %q", name.URL)
}

func parse(t *testing.T, source string) parser.Statement {
	statements, err := parser.ParseScript(source)
	if err != nil {
		t.Fatal(err)
	}
	return statements[len(statements)-1]
}

func (c catalog) declare(t *testing.T, d *datadriven.TestData) {
	create := parse(t, d.Input).(*parser.CreateTable)
	// Planning only asks whether a table has lookups.
	table := &algebra.Table{Name: create.Name[0].Normalized(), Lookup: connectors.WholeTable{}}
	var fields []arrow.Field
	for _, column := range create.Columns {
		typ, err := column.Type.Type()
		if err != nil {
			t.Fatal(err)
		}
		fields = append(fields, arrow.Field{Name: column.Name.Normalized(), Type: typ, Nullable: true})
	}
	table.Schema = arrow.NewSchema(fields, nil)
	for _, id := range create.PrimaryKey {
		table.Key = append(table.Key, id.Normalized())
	}
	var rows int
	d.MaybeScanArgs(t, "rows", &rows)
	d.MaybeScanArgs(t, "time", &table.EventTime)
	table.Rows = float64(rows)
	table.Changing = d.HasArg("changing")
	c[table.Name] = table
}

// plan returns the plan of a query, or of the query of an INSERT, that is kept up to date.
func (c catalog) plan(t *testing.T, source string) string {
	return printPlan(c.optimize(t, source, algebra.Options{}))
}

func (c catalog) optimize(t *testing.T, source string, options algebra.Options) *algebra.Node {
	statement := parse(t, source)
	if insert, ok := statement.(*parser.Insert); ok {
		statement = insert.Query
	}
	b := binder.New(binder.Env{Catalog: c}, source)
	r, err := b.Query(statement.(*parser.Query))
	if err != nil {
		t.Fatal(err)
	}
	keep := r.Columns()
	for _, o := range r.Order {
		keep = append(keep, o.Column)
	}
	return b.Optimize(r.Node, keep, options)
}
