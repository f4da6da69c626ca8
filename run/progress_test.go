package run

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/worker"
)

// On a terminal, progress takes a single line that never wraps and is erased at the end.
func TestProgressOnTerminal(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*terminalInterval)
	defer cancel()
	var b bytes.Buffer
	const width = 60
	showBar(ctx, &b, func() int { return width }, func() (worker.Stats, bool) {
		return worker.Stats{RowsIn: 12345, Done: 0.5, Committed: time.Now()}, true
	})
	written := b.String()
	if !strings.Contains(written, "50%") || !strings.Contains(written, "in 12k") {
		t.Errorf("the output shows no progress: %q", written)
	}
	if strings.Contains(written, "\n") || !strings.HasSuffix(written, lineStart+eraseRest) {
		t.Errorf("the line is not erased at the end: %q", written)
	}
	for l := range strings.SplitSeq(written, lineStart) {
		if n := len([]rune(strings.TrimSuffix(l, eraseRest))); n >= width {
			t.Errorf("a line takes %d columns on a terminal of %d: %q", n, width, l)
		}
	}
}
