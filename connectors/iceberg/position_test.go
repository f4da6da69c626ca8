package iceberg

import "testing"

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	const recorded = `{"table":"t","from":{"ID":1,"Sequence":2,"Millis":3,"Records":4},"phase":"truncate","to":{"ID":5,` +
		`"Sequence":6,"Millis":7,"Records":8},"file":{"Path":"p","Offset":9,"Sequence":10},"copy":11,"row":12}`
	if p, err := parseLogPosition(recorded); err != nil || p.encode() != recorded {
		t.Errorf("the position is read as %s, with the error %v", p.encode(), err)
	}
}
