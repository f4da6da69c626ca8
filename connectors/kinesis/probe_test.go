package kinesis

import (
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestProbing(t *testing.T) {
	s := newStream(t, "probing", 1)
	source := s.source()
	source.Like, source.Poll = conntest.Row{}, time.Hour
	conntest.Probing(t, source, func(rows ...conntest.Row) {
		for _, r := range rows {
			s.put("k", fmt.Appendf(nil, `{"k": %d, "v": %d}`, r.K, r.V))
		}
	})
}

func TestProbingASubscription(t *testing.T) {
	tier.Full(t) // each probe waits until the subscription may be renewed
	f := newFakeStream(t)
	source := f.source()
	source.Like = conntest.Row{}
	conntest.Probing(t, source, func(rows ...conntest.Row) {
		for _, r := range rows {
			f.put(0, fmt.Appendf(nil, `{"k": %d, "v": %d}`, r.K, r.V))
		}
	})
}
