package queries_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// edit lets the job process one more file with some other views, each given as "name as query".
func (s *till) edit(o run.Options, rows string, views ...string) error {
	s.t.Helper()
	o.Store, o.UntilIdle, o.Lanes, o.Partitions = s.bucket, true, 1, 2
	_, err := run.Run(s.t.Context(), s.jobWith(rows, views...), o)
	return err
}

// jobWith adds a file with some rows, and returns a job with some views.
func (s *till) jobWith(rows string, views ...string) *sabot.Job {
	s.t.Helper()
	s.files++
	path := filepath.Join(s.folder, fmt.Sprint(s.files, ".csv"))
	if err := os.WriteFile(path, []byte("shop,cents\n"+rows+"\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	script := "create table sales (shop text, cents int) with (connector = 'file', url = '${IN}/*.csv', watch = '1s');"
	for _, v := range views {
		script += "\ncreate materialized view " + strings.Replace(v, " as ", " with (history = '1h') as ", 1) + ";"
	}
	return sqljob.Parse("shop.sql", script, map[string]string{"IN": s.folder})
}

func (s *till) mustEdit(rows string, views ...string) {
	s.t.Helper()
	if err := s.edit(run.Options{}, rows, views...); err != nil {
		s.t.Fatal(err)
	}
}

// hear returns the rows, the warnings and the error of a query. Without grants, it may read
// everything.
func (s *till) hear(query string, grants ...string) string {
	db := session.Open(session.Options{Bucket: s.bucket})
	defer db.Close()
	sess := db.Session()
	if grants != nil {
		sess.Restrict(grants)
	}
	var out, warnings strings.Builder
	sess.Warn = func(text string) { warnings.WriteString(" WARNING " + text) }
	if err := sess.Run(s.t.Context(), "test", query, session.CSV(&out)); err != nil {
		return "ERROR " + err.Error()
	}
	return strings.Join(strings.Fields(out.String()), " ") + warnings.String()
}

func TestASubscriptionResumesOnlyInItsOwnView(t *testing.T) {
	const sum, count = " as select sum(cents) n from sales", " as select count(*) n from sales"
	shop := newTill(t)
	shop.mustEdit("a,5", "v"+sum, "v_next"+count, "other"+sum+" where cents > 0")
	db := session.Open(session.Options{Bucket: shop.bucket})
	last := subscribe(t, db, "subscribe shop.v").next("insert,5")
	shop.mustEdit("a,0", "v_next"+count, "other"+sum+" where cents > 0")
	shop.mustEdit("a,1", "v"+count, "other"+sum+" where cents > 0")

	db = session.Open(session.Options{Bucket: shop.bucket})
	subscribe(t, db, "subscribe shop.v after "+last).fails("55000", "without AFTER")
	resumed := subscribe(t, db, "subscribe shop.other after "+last)
	<-resumed.commits // the header
	resumed.next("delete,5", "insert,6")
}

func TestASubscriptionResumesAfterItsFirstCommit(t *testing.T) {
	const sum, count = " as select sum(cents) n from sales", "other as select count(*) from sales"
	for name, change := range map[string]func(*till){
		"a new view": func(shop *till) {
			shop.mustEdit("a,5", count)
			shop.mustEdit("", count, "v"+sum)
		},
		"a renamed view": func(shop *till) {
			shop.mustEdit("a,5", count, "v_next"+sum)
			shop.mustEdit("", count, "v"+sum)
		},
		"a restored view": func(shop *till) {
			shop.mustEdit("a,5", count, "v"+sum)
			offline := savepoint.Offline{Bucket: shop.bucket, Job: "shop", Clock: clock.Real()}
			if err := offline.Create(shop.t.Context(), "id", "then"); err != nil {
				shop.t.Fatal(err)
			}
			if _, _, err := offline.Restore(shop.t.Context(), "then"); err != nil {
				shop.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			shop := newTill(t)
			change(shop)
			first := subscribe(t, session.Open(session.Options{Bucket: shop.bucket}), "subscribe shop.v").next("insert,5")
			shop.mustEdit("a,1", count, "v"+sum)
			resumed := subscribe(t, session.Open(session.Options{Bucket: shop.bucket}), "subscribe shop.v after "+first)
			<-resumed.commits // the header
			resumed.next("delete,5", "insert,6")
		})
	}
}

func TestASavepointHasTheViewWithTheSameID(t *testing.T) {
	shop := newTill(t)
	shop.mustEdit("secret,5", "narrowed as table sales", "filtered as select shop from sales",
		"before as select sum(cents) n from sales")
	offline := savepoint.Offline{Bucket: shop.bucket, Job: "shop", Clock: clock.Real()}
	if err := offline.Create(t.Context(), "id", "then"); err != nil {
		t.Fatal(err)
	}
	shop.mustEdit("b,1", "narrowed as select cents from sales", "filtered as select shop from sales where cents < 5",
		"renamed as select sum(cents) n from sales")

	const refusal = "grants cover only the current one"
	for _, c := range []struct{ view, forOwner, forGrantee string }{
		{"renamed", "n 5", "n 5"},
		{"narrowed", "shop,cents secret,5", refusal},
		{"filtered", "shop secret WARNING view shop.filtered had another definition", refusal},
	} {
		query := "select * from shop." + c.view + " for system_time as of 'then'"
		if got := shop.hear(query); !strings.HasPrefix(got, c.forOwner) {
			t.Errorf("%s: the owner gets %q, want %q", c.view, got, c.forOwner)
		}
		for _, grant := range []string{"shop", "shop." + c.view} {
			if got := shop.hear(query, grant); !strings.Contains(got, c.forGrantee) || strings.Contains(got, "secret") {
				t.Errorf("%s: a user with the grant %s gets %q, want %q", c.view, grant, got, c.forGrantee)
			}
		}
	}
}
