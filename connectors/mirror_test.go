package connectors_test

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

// The owner of a database chooses the names of its tables, which become parts of paths, URLs and SQL.
func TestExpandKeepsNamesInTheirPlace(t *testing.T) {
	for name, want := range map[string]string{
		"../x": "___x", "a?endpoint=b": "a_endpoint_b", `a";b`: "a__b", "{table}": "_table_", "a b\x00%2F": "a_b__2F",
		"Köln": "Köln",
	} {
		target := connectors.MirrorTarget{Name: connectors.TableName{Schema: name, Table: name}}
		if got := target.Expand("lake/{schema}/{table}"); got != "lake/"+want+"/"+want {
			t.Errorf("%q gives %q", name, got)
		}
	}
}
