package worker

import (
	"strings"
	"testing"
)

// Each view takes a few hundred kilobytes, which no operator reports as state.
func TestMemoryCauseNamesManyViews(t *testing.T) {
	for _, c := range []struct {
		largest                   int64
		namesOperator, namesViews bool
	}{
		{largest: 100 << 10, namesViews: true},
		{largest: 2 << 20, namesOperator: true, namesViews: true},
		{largest: 20 << 20, namesOperator: true},
	} {
		got := memoryCause("visitors", c.largest, 128<<20)
		if strings.Contains(got, `"visitors"`) != c.namesOperator || strings.Contains(got, "many views") != c.namesViews {
			t.Errorf("%+v: the cause is %q", c, got)
		}
	}
}
