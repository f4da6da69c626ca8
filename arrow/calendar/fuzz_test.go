package calendar

import "testing"

func FuzzInterval(f *testing.F) {
	for _, s := range []string{"-1 year +2 days -03:04:05.5", "P1Y2MT3.5S", "1-2 3 4:05 ago", "-9223372036854775807us"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if v, ok := ParseInterval(s); ok {
			if again, ok := ParseInterval(v.String()); !ok || again != v {
				t.Errorf("%q is %s, which comes back as %s", s, v, again)
			}
		}
	})
}

func FuzzTimestamp(f *testing.F) {
	f.Add("2024-01-02 10:00 -03:30", "YYYY-MM-DD HH24:MI TZH:TZM")
	f.Add("Friday, 1st May 1,999 x", `FXFMDay, DDth Mon Y,YYY "\x`)
	f.Fuzz(func(t *testing.T, s, format string) {
		if local, _, ok := ParseLenient(s, UTC); ok && !InRange(local+Rounding(s)) {
			t.Errorf("%q is out of range", s)
		}
		template := NewTemplate(format)
		local, zone, _ := ParseTimestamp(s)
		template.Format(zone.Instant(local), zone)
		if local, _, _, err := template.Parse(s); err == nil && !InRange(local) {
			t.Errorf("%q with the format %q is out of range", s, format)
		}
	})
}
