package rowstore

import (
	"testing"

	"github.com/sabot-stream/sabot/objstate"
)

// A computed null may have any value under it. Its retraction must still cancel its insert.
func TestSameRowIgnoresValuesUnderNulls(t *testing.T) {
	cols := []objstate.Column{{Ints: []int64{7, 0, 7}, Valid: []bool{false, false, true}}}
	if !SameRow(cols, 0, cols, 1, 0) {
		t.Error("two nulls differ")
	}
	if SameRow(cols, 0, cols, 2, 0) {
		t.Error("a null equals the value under it")
	}
}
