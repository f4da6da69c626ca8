package views_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	. "github.com/sabot-stream/sabot/view"
)

// A scan requests the small segments of all partitions together.
func TestAScanOfASmallViewTakesOneTrip(t *testing.T) {
	p := newProducer(t, 0)
	for range 3 {
		p.read(300)
	}
	synctest.Test(t, func(t *testing.T) {
		network := fault.NewNetwork(fault.Fixed(time.Second))
		v, err := Open(t.Context(), network.Bucket(p.bucket), "seen")
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		words, err := v.Find("words")
		if err != nil {
			t.Fatal(err)
		}
		network.Reset()
		rows := int64(0)
		for batch, err := range words.Scan(t.Context(), "word") {
			if err != nil {
				t.Fatal(err)
			}
			rows += batch.NumRows()
		}
		if s := network.Stats(); rows != 900 || s.Trips != 1 {
			t.Errorf("got %d rows with %+v, want 900 rows in one trip", rows, s)
		}
	})
}
