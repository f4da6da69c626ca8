package parser

import (
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{"90s": 90 * time.Second, "1d": 24 * time.Hour, "7d12h": 180 * time.Hour,
		"-5m": -5 * time.Minute, "0": 0, "99999d": 99999 * 24 * time.Hour} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("%s is %s, want %s: %v", text, got, want, err)
		}
	}
	for _, text := range []string{"", "d", "1 hour", "1d-1h", "1h1d", "-1d", "1.5d", "106751d1000h", "999999d"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("%q is accepted as %s", text, got)
		}
	}
}
