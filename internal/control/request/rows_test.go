package request

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestNormalize(t *testing.T) {
	rows := func(source string, keys ...[]string) Rows { return Rows{source, []string{"id"}, keys} }
	one, two := []string{"1"}, []string{"2"}
	got := Normalize([]Rows{
		rows("merged", two), rows("copied"), rows("merged", one, two), rows("copied", one),
		rows("malformed", []string{"1", "2"}),
		rows("many", slices.Repeat([][]string{one}, connectors.MaxRepairKeys+1)...),
		rows("long", []string{strings.Repeat("x", maxKeyBytes)}),
		rows("rekeyed", one), {"rekeyed", []string{"other"}, [][]string{two}},
	})
	want := []Rows{rows("merged", one, two), rows("copied"), rows("malformed"), rows("many"), rows("long"),
		rows("rekeyed")}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %.200v, want %v", got, want)
	}
}
