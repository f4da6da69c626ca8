package types

import (
	"math/rand/v2"
	"testing"
	"time"
)

// FuzzTime compares the fast parser with package time.
func FuzzTime(f *testing.F) {
	for _, s := range []string{"2024-02-29T23:59:59.999999999Z", "2023-02-29T00:00:00", "0000-01-01 00:00:00",
		"1969-12-31T23:59:59.5Z", "2024-01-02T03:04:05+01:00", "2024-13-01T00:00:00", "2024-01-02T24:00:00Z",
		"2024-01-02T03:04:05.", "2024-01-02 03:04:05.1234567", "2024-01-02 03:04:05Z", "2024-01-02T03:04:05,5Z",
		"2100-02-29T00:00:00Z", "2024-04-31T00:00:00Z", "2024-01-02T03:04:05.1234567890Z"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		us, ok := ParseMicros(s)
		want, valid := ParseTime(s)
		if ok != valid || (ok && us != want.UnixMicro()) {
			t.Fatalf("%q is %d (%v), want %d (%v)", s, us, ok, want.UnixMicro(), valid)
		}
	})
}

func TestEveryDay(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for day := time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC); day.Year() < 10_000; day = day.AddDate(0, 0, 1+r.IntN(40)) {
		at := day.Add(time.Duration(r.Int64N(int64(24 * time.Hour))))
		s := at.Format(time.RFC3339Nano)
		if us, ok := parseUTC(s); !ok || us != at.UnixMicro() {
			t.Fatalf("%s is %d (%v), want %d", s, us, ok, at.UnixMicro())
		}
	}
}
