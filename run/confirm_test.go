package run

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
)

// Outputs are deleted only after the user confirms on a terminal or with --yes. The list of outputs
// is shown in any case.
func TestConsent(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	never, unanswered := io.Pipe()
	defer unanswered.Close() // ends the goroutine that waits for the answer
	for name, c := range map[string]struct {
		ctx context.Context
		confirmation
		granted bool
	}{
		"--yes":            {t.Context(), confirmation{given: true}, true},
		"yes":              {t.Context(), confirmation{terminal: true, in: strings.NewReader("Y\n")}, true},
		"no":               {t.Context(), confirmation{terminal: true, in: strings.NewReader("n\n")}, false},
		"an empty line":    {t.Context(), confirmation{terminal: true, in: strings.NewReader("\n")}, false},
		"the end of input": {t.Context(), confirmation{terminal: true, in: strings.NewReader("")}, false},
		"an interrupt":     {interrupted, confirmation{terminal: true, in: never}, false},
		"no terminal":      {t.Context(), confirmation{in: strings.NewReader("y\n")}, false},
	} {
		var out bytes.Buffer
		c.out = &out
		err := c.confirm(c.ctx, "3 files")
		if (err == nil) != c.granted || err != nil && sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("%s: error %v, want consent %v", name, err, c.granted)
		}
		if err != nil {
			out.WriteString(err.Error())
		}
		if !strings.Contains(out.String(), "3 files") {
			t.Errorf("%s: the list is not shown: %s", name, out.String())
		}
	}
}
