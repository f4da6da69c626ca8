package clientviews

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestClientsCannotComputeWithSecrets(t *testing.T) {
	tier.Integration(t)
	s := newShop(t, takesViews+`
		create function salted(x text) returns text language sql return x || '${SALT}';
		create function nested(x text) returns text language sql as $$ select upper(salted(x)) $$;
		create function padded(x text, pad text default '${SALT}') returns text language sql return x || pad;
		create function salts() returns table (salt text) language sql as $$ select '${SALT}' $$;
		create function signed(x text) returns text language sql return x || '${API_TOKEN}';
		create function joined(a text, b text) returns text language sql return a || b;
		create aggregate seeded(text) (sfunc = joined, stype = text, initcond = '${SALT}');
		create aggregate stepped(text) (sfunc = padded, stype = text);
		create aggregate finished(text) (sfunc = joined, stype = text, finalfunc = salted);
		create domain guess as text check (value < '${SALT}');
		create domain inherited as guess;
		create function checked(x guess) returns text language sql return x;
		create view plain as select page from clicks where page < '${SALT}';
		create view calling as select salted(page) from clicks;
		create view above as table plain;
		create table computed (page text, id as md5(page || '${SALT}')) with (connector = 'file', url = '${CLICKS}');
		create table unread (page text, id as salted(page)) with (connector = 'file', url = '${CLICKS}');
		create table shared (page text, id as salted(page)) with (connector = 'file', url = '${CLICKS}');
		create materialized view lengths as select length(nested(id)) from shared;

		create table located (page text) with (connector = 'file', url = '${CLICKS}');
		create view named as select page from '${CLICKS}';`)
	t.Setenv("SALT", privateValue)
	t.Setenv("CLICKS", s.folder+"/clicks-*.jsonl")
	s.params = map[string]string{"API_TOKEN": privateValue}
	s.start()
	c := s.connect("create:shop")
	refuses := func(query string) {
		t.Helper()
		c.says("create materialized view shop.v as "+query, "permission denied", "computes with the secret ${")
	}
	for _, value := range []string{
		"salted(page)", "nested(page)", "padded(page)", "salts()", "signed(page)", "seeded(page)", "stepped(page)",
		"finished(page)", "page::guess", "array[page]::inherited[]", "checked(page)",
	} {
		refuses("select " + value + " from clicks")
	}
	for _, from := range []string{"salts()", "salted('a')", "plain", "calling", "above", "computed", "unread", "shared"} {
		refuses("select * from " + from)
	}
	c.do("create materialized view shop.pages as table located union all table named")
	c.want("table shop.pages", "home home")

	// These are the remedies that the error names.
	c.do("create materialized view shop.v as table lengths")
	c.want("table shop.v", "18")
	s.stop()
	s.params["SALT"] = privateValue
	s.start()
	c.do("create materialized view shop.w as select salted(page) from clicks")
	c.want("table shop.w", "home"+privateValue)
}

// After --fresh, the script and its clients share one revision, and so the table that the script has bound.
func TestAStoredClientViewCannotGainASecret(t *testing.T) {
	tier.Integration(t)
	t.Setenv("SALT", privateValue)
	s := newShop(t, "")
	s.script = takesViews + `
		create function salted(x text) returns text language sql return x || 'none';
		create table t (page text, id as salted(page)) with (connector = 'file', url = '` + s.folder + `/clicks-*.jsonl');
		create materialized view own as select page from t;`
	s.start()
	s.connect().do("create materialized view shop.v as select id from t")
	s.stop()
	s.script = strings.Replace(s.script, "none", "${SALT}", 1)
	if err := s.runOnce(func(o *run.Options) { o.Fresh = true }); err == nil {
		t.Fatal("the run has not reported the failed view")
	}
	s.connect().says("set max_staleness = -1; table shop.v", `the table "t" computes with the secret ${SALT}`)
}

func TestReadersGetNoCausesFromAJobWithSecrets(t *testing.T) {
	tier.Integration(t)
	t.Setenv("SALT", privateValue)
	const reversed = "24regit"
	s := startShop(t, takesViews+ownView)
	s.connect().want("table shop.total", "60")
	s.restartWith(s.script + `
		create materialized view changing as select reverse(who || '${SALT}')::int as n from orders;
		create materialized view appended as select reverse(page || '${SALT}')::int as n from clicks;`)
	c := s.connect("create:shop")
	withholds := func(script string) {
		t.Helper()
		if got := c.try(script); strings.Contains(got, reversed) || !strings.Contains(got, "may reveal a secret") {
			t.Errorf("%s\nshows: %s", script, got)
		}
	}
	withholds("table shop.changing")
	withholds("table shop.appended")
	withholds("create materialized view shop.v as table changing")
	c.do("drop materialized view shop.v")
	if !strings.Contains(s.manifest().String(), reversed) {
		t.Error("the manifest lacks the cause, which sabot status shows")
	}

	// The stored causes outlive the statement that has marked the job.
	s.stop()
	s.script = strings.ReplaceAll(s.script, "${SALT}", privateValue)
	s.mustRunOnce()
	c.do("set max_staleness = -1")
	withholds("table shop.changing")

	fails := func() {
		t.Helper()
		err := s.runOnce(func(o *run.Options) { o.FailOnBadRecord, o.NoSelfHealing = true, true })
		if err == nil || !strings.Contains(err.Error(), reversed) {
			t.Fatalf("the operator gets the error %v, want the cause", err)
		}
		withholds("select error from sabot_views")
	}
	s.script += "create materialized view added as select reverse(page || '${SALT}')::date as day from clicks;"
	fails() // this sets the view aside
	withholds("table shop.added")

	s.write("clicks", `{"page": "cart"}`)
	fails() // this stops the job

	// The first server still remembers the job's last leader.
	s.db.Close()
	s.db = session.Open(session.Options{Bucket: s.store.Bucket})
	c = s.connect("create:shop")
	withholds("refresh materialized view shop.appended")
}
