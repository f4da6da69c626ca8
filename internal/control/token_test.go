package control_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control"
)

// A process without a token file uses the token in $SABOT_TOKEN.
func TestTokenInEnvironment(t *testing.T) {
	file := tokenFile(t, secret)
	t.Setenv("SABOT_TOKEN", secret)
	r := serve(t, control.Security{})
	for name, sec := range map[string]control.Security{"both from the environment": {}, "one from a file": {TokenFile: file}} {
		if _, err := connect(t, r.addr, sec); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}

	t.Setenv("SABOT_TOKEN", "another-secret-of-enough-characters")
	if _, err := connect(t, r.addr, control.Security{}); base.KindOf(err) != base.Invalid {
		t.Errorf("a worker with another token in the environment connects: %v", err)
	}
	if _, err := connect(t, r.addr, control.Security{TokenFile: file}); err != nil {
		t.Errorf("the file does not take precedence over the environment: %v", err)
	}

	t.Setenv("SABOT_TOKEN", "short")
	_, err := control.Listen("127.0.0.1:0", control.Security{}, clock.Real(), nil)
	if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), "$SABOT_TOKEN") {
		t.Errorf("a short token: %v, want an error that names $SABOT_TOKEN", err)
	}
}
