package http

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
)

func fill(l *idLog, n int) {
	for i := range n {
		l.add(digestOf(fmt.Sprint(i)))
	}
}

func TestIDsExpireByAge(t *testing.T) {
	now := time.Unix(1e9, 0)
	first := newIDLog(defaultRetention, now)
	fill(first, 2*minIDs)

	now = now.Add(24 * time.Hour) // downtime
	l := newIDLog(defaultRetention, now)
	if n, err := l.restore(first.position(7)); n != 7 || err != nil {
		t.Fatalf("restore returned %d, %v", n, err)
	}
	for age := time.Duration(0); age < defaultRetention; age += time.Second {
		l.expire(now.Add(age))
		if len(l.index) != 2*minIDs {
			t.Fatalf("after %s, only %d ids are left", age, len(l.index))
		}
	}
	l.expire(now.Add(2 * defaultRetention))
	if len(l.index) != minIDs || !l.index[digestOf(fmt.Sprint(minIDs))] {
		t.Errorf("%d ids are left, want the newest %d", len(l.index), minIDs)
	}
}

func TestRestoreInvalidPositions(t *testing.T) {
	l := newIDLog(defaultRetention, time.Now())
	for _, at := range []connectors.Position{"x:", "1", "1:abc", "1:2:[:", "1:2:[]:short"} {
		if _, err := l.restore(at); err == nil {
			t.Errorf("position %q is accepted", at)
		}
	}
}

func TestTooManyIDsCauseBackpressure(t *testing.T) {
	b := Source{}.newInbox(connectors.OpenRequest{}, arrow.NewSchema(nil, nil))
	fill(b.ids, maxIDs)
	for id, want := range map[string]error{"0": nil, "new": errIDs} {
		if r, err := b.accept(t.Context(), id, b.payloadOf([]byte("{}")), &reservation{}); r != nil || !errors.Is(err, want) {
			t.Errorf("id %q: got %v, %v, want no request and the error %v", id, r, err, want)
		}
	}

	// A restart with a lower retention frees the ids sooner.
	now := time.Now()
	lower := newIDLog(time.Second, now)
	if _, err := lower.restore(b.ids.position(1)); err != nil {
		t.Fatal(err)
	}
	b.ids.expire(now.Add(2 * time.Second))
	lower.expire(now.Add(2 * time.Second))
	if len(b.ids.index) != maxIDs || len(lower.index) >= maxIDs {
		t.Errorf("%d ids are left by default, and %d with a lower retention", len(b.ids.index), len(lower.index))
	}
}

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	l := newIDLog(time.Hour, time.UnixMicro(1740830400000000))
	n, err := l.restore("7:1740830400000000:[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0]:3uSAnzS+6G0")
	if n != 7 || err != nil || !l.index[digestOf("order-1")] {
		t.Errorf("the position has request %d and the ids %q, with the error %v", n, l.digests, err)
	}
}
