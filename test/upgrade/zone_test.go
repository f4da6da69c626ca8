package upgrade

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/released"
)

// The release has read the times of a job with a zone as UTC, and has cut its days there.
func TestStoredJobKeepsItsZone(t *testing.T) {
	s := newShop(t, released.Program(t))
	s.Write("shop.sql", `set time zone 'Europe/Berlin';
		create table sales (at timestamptz, watermark for at as at) with (connector = 'file', url = 'in/', watch = '1s');
		create materialized view days as select window_start, count(*) as n from tumble(sales, '1 day') group by 1;`)
	s.Write("in/1.csv", "at\n2026-03-01 23:30:00\n")
	s.Run("run", "shop.sql", "--until-idle")

	s.Program = programtest.Path(t, "cmd/sabot")
	s.Write("in/2.csv", "at\n2026-03-01 23:45:00\n")
	for range 2 {
		if said := s.Run("run", "shop.sql", "--until-idle"); !strings.Contains(said, "start over with --fresh") {
			t.Errorf("the start does not say that it keeps UTC:\n%s", said)
		}
	}
	const days = "select window_start, n from shop.days"
	s.expect(days, "2026-03-01 00:00:00+00,2\n")
	for _, flags := range [][]string{{"--fresh", "--yes"}, nil} {
		if said := s.Run(append([]string{"run", "shop.sql", "--until-idle"}, flags...)...); strings.Contains(said, "UTC") {
			t.Errorf("the new run still warns:\n%s", said)
		}
	}
	s.expect(days, "2026-02-28 23:00:00+00,2\n")
}
