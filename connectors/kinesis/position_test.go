package kinesis

import "testing"

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	want := position{sequence: "4959", part: 1, taken: 2, start: 1740830400000, until: 1740830500000}
	if got, err := decodePosition("4959/1/1740830400000/1740830500000/2"); err != nil || got != want {
		t.Errorf("the position is read as %+v, with the error %v", got, err)
	}
}
