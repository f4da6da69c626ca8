package planner_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/cockroachdb/datadriven"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/planner"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

var events = arrow.NewSchema([]arrow.Field{
	{Name: "t", Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}, Nullable: true},
	{Name: "user", Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: "amount", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "price", Type: arrow.PrimitiveTypes.Float64, Nullable: true},
	{Name: "paid", Type: arrow.FixedWidthTypes.Boolean, Nullable: true},
	{Name: "list", Type: arrow.BinaryTypes.String, Nullable: true},
}, nil)

// header declares the sources that the jobs in testdata use. Both have the columns of events.
var header = map[string]string{
	"events": "{file: {url: events.parquet}, event_time: t}",
	"users":  "{file: {url: users.parquet}, event_time: t, unique: [user]}",
}

// TestPlans runs the files in testdata. Each input is a YAML job without its name and sources.
//
//	plan [disable=RULE]   prints the whole plan
//	plan nested           gives the sources a nested column
//	rule RULE             prints where one rule applies
//
// To update the expected output, run go test ./test/engine/planner -run TestPlans -rewrite.
func TestPlans(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, runCommand)
	})
}

func runCommand(t *testing.T, d *datadriven.TestData) string {
	columns := events
	if d.HasArg("nested") {
		doc := types.Named("struct(id int64, buyer struct(name string, city string), items struct(sku string, n int64)[])")
		columns = arrow.NewSchema(append(events.Fields()[:2], arrow.Field{Name: "doc", Type: doc, Nullable: true}), nil)
	}
	yaml, schemas := "job: test\nsources:\n", map[string]*arrow.Schema{}
	for _, name := range []string{"events", "users"} {
		if strings.Contains(d.Input, name) {
			yaml, schemas[name] = yaml+"  "+name+": "+header[name]+"\n", columns
		}
	}
	p, err := yamljob.Parse("job.yaml", []byte(yaml+d.Input), nil).Plan()
	if err != nil {
		d.Fatalf(t, "%v", err)
	}
	disabled, _ := d.Arg("disable")
	g, err := planner.Bind(p, schemas, disabled.Vals...)
	switch {
	case err != nil:
		return "error: " + err.Error()
	case d.Cmd == "plan":
		return g.Describe()
	case d.Cmd != "rule" || !slices.Contains(planner.Rules(), d.CmdArgs[0].Key):
		d.Fatalf(t, "unknown command or rule")
	}
	var out string
	for _, n := range g.Nodes {
		for _, r := range n.Applied {
			if r.Name == d.CmdArgs[0].Key {
				out += fmt.Sprintf("%s: %s\n", n.Spec.Name, r.Effect)
			}
		}
	}
	return cmp.Or(out, "does not apply")
}
