package run

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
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
		"--yes":            {t.Context(), confirmation{prompt.User{Yes: true}}, true},
		"yes":              {t.Context(), confirmation{prompt.User{Terminal: true, In: strings.NewReader("Y\n")}}, true},
		"no":               {t.Context(), confirmation{prompt.User{Terminal: true, In: strings.NewReader("n\n")}}, false},
		"an empty line":    {t.Context(), confirmation{prompt.User{Terminal: true, In: strings.NewReader("\n")}}, false},
		"the end of input": {t.Context(), confirmation{prompt.User{Terminal: true, In: strings.NewReader("")}}, false},
		"an interrupt":     {interrupted, confirmation{prompt.User{Terminal: true, In: never}}, false},
		"no terminal":      {t.Context(), confirmation{prompt.User{In: strings.NewReader("y\n")}}, false},
	} {
		var out bytes.Buffer
		c.Out = &out
		err := c.confirm(c.ctx, "3 files")
		if (err == nil) != c.granted || (err != nil && sabot.KindOf(err) != sabot.Invalid) {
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
