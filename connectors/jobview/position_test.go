package jobview

import "testing"

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	const recorded = `{"log":"l","checkpoint":1,"applied":2,"copying":true,"key":"Aw==","copies":4,"open":true,"whole":5,` +
		`"skip_gap":true}`
	if p, err := parsePosition(recorded); err != nil || p.encode() != recorded {
		t.Errorf("the position is read as %s, with the error %v", p.encode(), err)
	}
}
