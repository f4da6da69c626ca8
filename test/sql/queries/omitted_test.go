package queries_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// ratio makes a row of the view totals fail while the sales of its shop add up to zero.
const ratio = "shop, 100 / sum(cents) as cents"

// follow runs a job whose view totals copies that of another job.
func (s *till) follow(job, producer string) {
	s.t.Helper()
	script := "create materialized view totals with (history = '1h') as table " + producer + ".totals"
	o := run.Options{Store: s.bucket, UntilIdle: true, Lanes: 1, Partitions: 1}
	if _, err := run.Run(s.t.Context(), sqljob.Parse(job+".sql", script, nil), o); err != nil {
		s.t.Fatal(err)
	}
}

// warns checks the warnings of a query.
func (s *till) warns(query, want string) {
	s.t.Helper()
	db := session.Open(session.Options{Bucket: s.bucket})
	defer db.Close()
	sess, got := db.Session(), ""
	sess.Warn = func(message string) { got += message }
	if err := sess.Run(s.t.Context(), "test", query, session.CSV(&strings.Builder{})); err != nil || got != want {
		s.t.Errorf("%s: got the warnings %q and %v, want %q", query, got, err, want)
	}
}

func (s *subscriber) isWarned(want string) {
	s.t.Helper()
	select {
	case got := <-s.warnings:
		if !strings.Contains(got, want) {
			s.t.Fatalf("got the warning %q, want %q", got, want)
		}
	case <-time.After(tier.Timeout):
		s.t.Fatalf("got no warning, want %q", want)
	}
}

func TestOmissionsReachFollowers(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		shop := newTill(t)
		shop.columns = ratio
		const (
			missing   = "view g.totals omits 1 row that its job could not process: already missing from view f.totals"
			uncertain = "view g.totals may omit rows that could not be processed at the time"
		)
		var pasts []string
		for _, step := range []struct {
			sale    string
			failing int
		}{
			{"a,1", 0},
			{"b,0", 1}, // no row of any view changes
			{"b,2", 0},
			{"c,4", 0},
		} {
			shop.sell(run.Options{}, step.sale)
			shop.follow("f", "shop")
			shop.follow("g", "f")
			shop.warns("table g.totals", strings.Repeat(missing, step.failing))
			got, err := askBucket(t, shop.bucket, "select distinct failing_rows from sabot_views where name = 'totals'")
			if want := fmt.Sprint("failing_rows ", step.failing); err != nil || got != want {
				t.Errorf("after %s: got %q, %v, want %q", step.sale, got, err, want)
			}
			now := time.Now().Format(time.RFC3339Nano)
			pasts = append(pasts, "select * from g.totals for system_time as of timestamptz '"+now+"'")
			time.Sleep(time.Second)
		}
		shop.warns(pasts[1], uncertain)
		shop.warns(pasts[2], "")
	})
}

func TestOmissionsReachSubscribers(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		shop := newTill(t)
		shop.columns = ratio
		db := session.Open(session.Options{Bucket: shop.bucket})
		t.Cleanup(func() { db.Close() })
		shop.sell(run.Options{}, "a,1")
		totals, plain := subscribe(t, db, "subscribe shop.totals"), subscribe(t, db, "subscribe shop.plain")
		first := totals.next("insert,a,100")
		plain.next("insert,a,100")
		for _, step := range []struct{ sale, warning string }{
			{"a,-1", "omits 1 row that its job could not process: division by zero"},
			{"b,0", "omits 2 rows"}, // no row of the view changes
			{"a,1\nb,1", "has all of its rows again"},
		} {
			shop.sell(run.Options{}, step.sale)
			totals.isWarned(step.warning)
			plain.isWarned(step.warning)
		}
		resumed := subscribe(t, db, "subscribe shop.totals after "+first)
		resumed.isWarned("may omit rows")
		resumed.isWarned("has all of its rows again")
	})
}

func TestUnreadableFileIsAnOmission(t *testing.T) {
	tier.Integration(t)
	shop := newTill(t)
	shop.sell(run.Options{}, "a,1")
	file := filepath.Join(shop.folder, "other.csv")
	if err := os.WriteFile(file, []byte("x,y\n1,2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	shop.sell(run.Options{}, "a,1")
	shop.follow("f", "shop")
	shop.warns("table f.totals", "view f.totals omits 1 part of its input that could not be read")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	shop.sell(run.Options{}, "a,1")
	shop.follow("f", "shop")
	shop.warns("table f.totals", "")
}
