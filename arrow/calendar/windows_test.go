package calendar

import (
	"slices"
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func instant(t *testing.T, s string) int64 {
	t.Helper()
	at, err := time.Parse("2006-01-02T15:04Z07:00", s)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixMicro()
}

func TestEveryZoneLoads(t *testing.T) {
	_, names := database()
	for _, name := range names {
		z := embedded(LoadZone(name))
		for _, s := range z.spans[1:] {
			if got := z.Instant(z.Local(s.from)); got != s.from {
				t.Fatalf("%s: %s comes back as %s", name, civil(s.from), civil(got))
			}
		}
	}
}

func TestWindowBounds(t *testing.T) {
	hour, day := Length{Micros: Hour}, Length{Micros: Day}
	for _, c := range []struct {
		zone     string
		size     Length
		origin   int64
		from, to string
	}{
		{"America/New_York", day, 0, "2024-03-10T00:00-05:00", "2024-03-11T00:00-04:00"},
		{"America/New_York", day, 0, "1967-10-29T00:00-04:00", "1967-10-30T00:00-05:00"},
		{"America/New_York", day, 0, "9224-11-03T00:00-04:00", "9224-11-04T00:00-05:00"},
		{"America/New_York", day, 6 * Hour, "2024-11-02T06:00-04:00", "2024-11-03T06:00-05:00"},
		{"America/New_York", hour, 0, "2024-11-03T01:00-04:00", "2024-11-03T01:00-05:00"},
		{"America/New_York", Length{Micros: Week}, Monday, "2024-03-04T00:00-05:00", "2024-03-11T00:00-04:00"},
		{"Europe/Berlin", Length{Months: 3}, 0, "2024-01-01T00:00+01:00", "2024-04-01T00:00+02:00"},
		{"Europe/Berlin", Length{Months: 12}, -Hour, "1959-12-31T23:00+01:00", "1960-12-31T23:00+01:00"},
		{"Asia/Kathmandu", hour, 0, "2024-01-01T05:00+05:45", "2024-01-01T06:00+05:45"},
		{"Australia/Lord_Howe", hour, 0, "2024-04-07T01:00+11:00", "2024-04-07T02:00+10:30"},
		{"Australia/Lord_Howe", hour, 0, "2024-10-06T02:30+11:00", "2024-10-06T03:00+11:00"},
		{"America/Sao_Paulo", day, 0, "2018-11-04T01:00-02:00", "2018-11-05T00:00-02:00"},
		{"America/Havana", day, 0, "2024-11-03T00:00-04:00", "2024-11-04T00:00-05:00"},
		{"Pacific/Apia", day, 0, "2011-12-29T00:00-10:00", "2011-12-31T00:00+14:00"},
	} {
		w := NewWindows(c.size, c.size, false, c.origin, embedded(LoadZone(c.zone)))
		from, to := instant(t, c.from), instant(t, c.to)
		for _, at := range []int64{from, (from + to) / 2, to - 1} {
			if a, b := w.Slice(at); a != from || b != to || w.Start(to) != from || w.LastEnd(at) != to {
				t.Errorf("%+v: %s is in [%s, %s)", c, civil(at), civil(a), civil(b))
			}
		}
	}
}

// watchClock finds the bounds of slices by reading the clock every minute.
func watchClock(z *Zone, from, to, step, origin int64) (bounds []int64) {
	previous := z.Local(from) - origin
	for at := from + Minute; at < to; at += Minute {
		now := z.Local(at) - origin
		if FloorTo(now, step) > previous || (step < Day && now%step == 0) {
			bounds = append(bounds, at)
		}
		if step < Day || now > previous {
			previous = now
		}
	}
	return bounds
}

func TestWindowsFollowTheClock(t *testing.T) {
	for _, c := range [][2]string{
		{"America/New_York", "2024-03-10"}, {"America/New_York", "1967-10-29"}, {"Europe/Berlin", "2024-10-27"},
		{"Australia/Lord_Howe", "2024-04-07"}, {"Australia/Lord_Howe", "2024-10-06"}, {"Pacific/Apia", "2011-12-30"},
		{"America/Havana", "2024-11-03"}, {"America/Havana", "2024-03-10"}, {"America/St_Johns", "2006-10-29"},
		{"America/Sao_Paulo", "2018-02-18"}, {"Pacific/Kwajalein", "1969-10-01"},
	} {
		z, around := embedded(LoadZone(c[0])), instant(t, c[1]+"T00:00Z")
		for _, step := range []int64{20 * Minute, Hour, 2 * Hour, 7 * Hour, Day} {
			for _, origin := range []int64{0, 90 * Minute, 150 * Minute, -30 * Minute} {
				bounds := watchClock(z, around-6*Day, around+7*Day, step, origin)
				hopping := NewWindows(Length{Micros: 3 * step}, Length{Micros: step}, false, origin, z)
				cumulating := NewWindows(Length{Micros: 3 * step}, Length{Micros: step}, true, origin, z)
				for i, from := range bounds[:len(bounds)-3] {
					for at := from; at < bounds[i+1]; at += 19 * Minute {
						a, b := hopping.Slice(at)
						_, shared := slices.BinarySearch(bounds, cumulating.LastEnd(at))
						if a != from || b != bounds[i+1] || hopping.Next(a) != b || !shared ||
							hopping.LastEnd(at) != bounds[i+3] || hopping.Start(bounds[i+3]) != from ||
							(hopping.Uniform(at, at) && b-a != step) {
							t.Fatalf("%s, step %d, origin %d: wrong windows at %s", c, step, origin, civil(at))
						}
					}
				}
			}
		}
	}
}
