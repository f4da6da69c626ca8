package kafka

import "testing"

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	want := cursor{offset: 1200, epoch: 7, taken: 3, layout: 0x9f3c01aa,
		last: witness{offset: 1199, millis: 1740830400000, digest: 0x5be0cd19}}
	if got, err := parsePosition("1200/7/3@1199:1740830400000:5be0cd19#9f3c01aa"); err != nil || got != want {
		t.Errorf("the position is read as %+v, with the error %v", got, err)
	}
	want = cursor{offset: 1200, epoch: -1, layout: 0x9f3c01aa, backlogEnd: 1500}
	if got, err := parsePosition("1200/-1#9f3c01aa<1500"); err != nil || got != want {
		t.Errorf("the position in a backlog is read as %+v, with the error %v", got, err)
	}
}
