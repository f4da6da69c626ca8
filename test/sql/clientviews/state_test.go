package clientviews

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func (s *shop) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// connectWhileStopped returns a client without fresh reads. Its statements wait for the next start.
func (s *shop) connectWhileStopped() client {
	c := s.connect()
	c.do("reset max_staleness")
	return c
}

// createOverExpiredClicks creates a view that has read two clicks, and deletes the file of one.
func (c client) createOverExpiredClicks(query string) {
	c.Helper()
	file := c.write("clicks", `{"page": "home"}`)
	c.mustRunOnce()
	c.try("create materialized view shop.n as " + query)
	c.mustRunOnce()
	c.want("table shop.n", "2")
	c.must(os.Remove(file))
}

func TestMishapKeepsTheStateOfAClientView(t *testing.T) {
	tier.Integration(t)
	for name, mishap := range map[string]func(s *shop, pages string) (fix func()){
		"missing input": func(s *shop, pages string) func() {
			s.must(os.Rename(pages, pages+".away"))
			return func() { s.must(os.Rename(pages+".away", pages)) }
		},
		"edited script": func(s *shop, _ string) func() {
			script := s.script
			s.script = takesViews + ownView
			return func() { s.script = script }
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, takesViews+ownView)
			pages := s.write("pages", `{"page": "home"}`)
			s.script += fmt.Sprintf("create table pages (page text) with (connector = 'file', url = '%s');", pages)
			c := s.connectWhileStopped()
			c.createOverExpiredClicks("select count(*) from clicks join pages using (page)")

			fix := mishap(s, pages)
			s.write("clicks", `{"page": "home"}`)
			c.try("set allow_state_loss = on;" + big) // this consent concerns another view
			// An edit is refused in any case.
			err := s.runOnce(func(o *run.Options) { o.NoSelfHealing = name != "edited script" })
			if err == nil || checkpoint.HasFailedResults(s.manifest()) {
				t.Fatalf("got the error %v, want the job to stop with the view's state", err)
			}
			fix()
			s.mustRunOnce()
			c.want("table shop.n; select count(*) from shop.big", "3 2")

			mishap(s, pages)
			s.order(4, "cy", 40)
			_ = s.runOnce(func(o *run.Options) { o.AllowStateLoss = true }) // it reports the failed view
			c.want("table shop.total; select name from sabot_views where failed", "100 n")
		})
	}
}

// The view needsPages fails on the record emptyPage.
const (
	needsPages = "select count(1 / length(page)) from clicks"
	emptyPage  = `{"page": ""}` + "\n"
)

func TestSavepointKeepsTheStateOfAFailedView(t *testing.T) {
	tier.Integration(t)
	s := newShop(t, takesViews+ownView)
	c := s.connectWhileStopped()
	c.createOverExpiredClicks(needsPages)
	fail := func() (badFile string) {
		badFile = s.write("clicks", strings.Repeat(emptyPage, 2000))
		_ = s.runOnce(nil) // it reports the failed view
		c.want("select name from sabot_views where failed", "n")
		return badFile
	}
	s.must(os.Remove(fail()))
	s.write("clicks", `{"page": "home"}`)
	s.order(4, "cy", 40)
	_ = s.runOnce(nil)
	c.want("table shop.total", "100")

	pins := s.manifest().Pins
	if len(pins) != 1 {
		t.Fatalf("the job has the savepoints %v, want one", pins)
	}
	offline := savepoint.Offline{Bucket: s.store.Bucket, Job: "shop", Clock: clock.Real()}
	_, _, err := offline.Restore(t.Context(), pins[0].Name)
	s.must(err)
	s.mustRunOnce()
	c.want("table shop.n; table shop.total", "3 100")

	fail()
	c.try("drop materialized view shop.n")
	s.mustRunOnce()
	if left := s.manifest().Pins; len(left) != 1 || left[0].Id != pins[0].Id {
		t.Errorf("the job has the savepoints %v, want only the restored one", left)
	}
}

func TestRebuildFromExpiredInputNeedsConsent(t *testing.T) {
	tier.Integration(t)
	s := newShop(t, takesViews+ownView)
	c := s.connectWhileStopped()
	c.createOverExpiredClicks(needsPages)
	badFile := s.write("clicks", strings.Repeat(emptyPage, 2000))
	_ = s.runOnce(nil) // it reports the failed view
	s.must(os.Remove(badFile))
	s.write("clicks", `{"page": "home"}`)

	err := s.runOnce(func(o *run.Options) { o.Rebuild = []string{"n"} })
	if err == nil || !strings.Contains(err.Error(), "add --allow-state-loss") {
		t.Fatalf("the rebuild has ended with %v, want a refusal", err)
	}
	s.must(s.runOnce(func(o *run.Options) { o.Rebuild, o.AllowStateLoss = []string{"n"}, true }))
	c.want("table shop.n", "2")
}
