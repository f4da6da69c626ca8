package amount

import (
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestCount(t *testing.T) {
	for text, want := range map[string]Count{"0": 0, "17": 17, "500k": 500_000, "2K": 2000, "1.5M": 1_500_000, "3G": 3e9,
		"1e3": 1000, "1_000": 1000, "10m": -1, "0.5": -1, "-1": -1, "NaN": -1, "1e300": -1, "k": -1, "": -1} {
		got := Count(-1)
		if err := got.UnmarshalText([]byte(text)); got != want || (err == nil) != (want >= 0) {
			t.Errorf("%q is %d, want %d: %v", text, got, want, err)
		}
		back, err := want.MarshalText()
		if want >= 0 {
			if err := got.UnmarshalText(back); err != nil || got != want {
				t.Errorf("%d is written as %s, which is read as %d: %v", want, back, got, err)
			}
		} else if err != nil {
			t.Error(err)
		}
	}
}

func TestRate(t *testing.T) {
	for text, want := range map[string]Rate{"0.2": 0.2, "10k": 10_000, "-1": -1, "fast": -1} {
		got := Rate(-1)
		if err := got.UnmarshalText([]byte(text)); got != want || (err == nil) != (want >= 0) {
			t.Errorf("%q is %v, want %v: %v", text, got, want, err)
		}
	}
}
