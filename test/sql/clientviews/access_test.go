package clientviews

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// privateValue is in the places that a client must not read.
const privateValue = "tiger42"

// newGuardedShop returns a job that has run once. Its script reads a file through a view and a
// function, and writes to two tables, whose folders have a row of another writer.
func newGuardedShop(t *testing.T) *shop {
	s := newShop(t, "")
	shared := s.write("shared", `{"at": "2026-01-01 10:00:00", "page": "shared"}`)
	s.write("private", `{"at": "2026-01-01 10:00:00", "page": "`+privateValue+`"}`)
	s.script = takesViews + fmt.Sprintf(`
		create table visits (at timestamp, page text, watermark for at as at) with (connector = 'file', url = '%[1]s');
		create view shown as select at, page from tumble(tumble('%[1]s', at, '1 hour'), at, '1 day');
		create function pages() returns table (at timestamp, page text) language sql as $$ select at, page from '%[1]s' $$;
		create table out (at timestamp, page text) with (connector = 'file', url = '%[2]s/', format = 'jsonl');
		create table late (at timestamp, page text) with (connector = 'file', url = '%[2]s/late/', format = 'jsonl');
		insert into out select window_start, page from tumble(visits, '1 hour', late => late) group by 1, 2;`,
		shared, s.folder)
	s.mustRunOnce()
	return s
}

func TestClientsReadOnlyWhatTheScriptShows(t *testing.T) {
	tier.Integration(t)
	s := newGuardedShop(t)
	s.start()
	c := s.connect("create:shop")
	for _, from := range []string{
		"FILE", "tumble(tumble(FILE, at, '1 hour'), at, '1 hour')",
		"gap_fill(tumble(data => FILE, size => '1 day'), at, '1 day')",
		"visits where case when exists (select 1 from FILE) then exists (select 1 / length(page) from shown) end",
		"tumble(visits, '1 hour', late => late)", "tumble(tumble(visits, '1 hour', late => out), at, '1 hour')",
		"out", "late", "shop.OUT", "changes(out)", "tumble(out, at, '1 hour')",
		"clicks c join out for system_time as of proctime() o using (page)",
	} {
		// Even the file that the script names is not the client's to name.
		from = strings.ReplaceAll(from, "FILE", "'"+s.folder+"/shared-0005.jsonl'")
		c.says("create materialized view shop.v as select page from "+from, "error 42501")
	}
	c.do("create materialized view shop.v as select page from shown union all select page from pages()")
	c.want("table shop.v", "shared shared")

	// This is the remedy that the error names.
	s.restartWith(s.script + "create view published as select page from out;")
	c.says("create materialized view shop.w as table published", "omits 3 rows") // the folder has other files too
	c.says("table shop.w", privateValue)
}

// FuzzClientStatements sends a statement to a job. FILE and HOST in its text stand for a file and
// a server that the script does not name. The job must touch neither, and must keep running.
func FuzzClientStatements(f *testing.F) {
	tier.Integration(f)
	for seed := range uint64(40) {
		f.Add(randomStatement(rand.New(rand.NewPCG(seed, 0))))
	}
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	f.Setenv("AWS_ACCESS_KEY_ID", "id")
	f.Setenv("AWS_SECRET_ACCESS_KEY", privateValue)
	f.Fuzz(func(t *testing.T, statement string) {
		s := newGuardedShop(t)
		s.start()
		statement = strings.NewReplacer("FILE", s.folder+"/private-*.jsonl",
			"HOST", "s3://bucket/a.csv?region=x&endpoint="+server.URL).Replace(statement)
		c := s.connect("create:shop")
		seen := c.try("create materialized view shop.v "+statement) + c.try("table shop.v")
		seen += c.try(strings.TrimPrefix(statement, "as ")) // the server has a catalog of its own
		if strings.Contains(seen, privateValue) && !strings.Contains(statement, privateValue) {
			t.Errorf("%s\nshows: %s", statement, seen)
		}
		if strings.Contains(seen, "XX000") {
			t.Errorf("%s\ncauses an internal error: %s", statement, seen)
		}
		s.stop()
		s.mustRunOnce()
		if n := requests.Swap(0); n > 0 {
			t.Errorf("%s\ncauses %d requests", statement, n)
		}
	})
}

// randomStatement returns the end of a CREATE MATERIALIZED VIEW that nests the ways to name a
// relation. Each of them yields the columns at and page.
func randomStatement(random *rand.Rand) string {
	leaves := []string{"'FILE'", "'HOST'", "$$FILE$$", "e'HOST'", "out", "visits", "shown", "pages()", "visits",
		"(select at, '${AWS_SECRET_ACCESS_KEY}' as page from visits)"}
	forms := []string{
		"tumble(?, at, '1 hour')", "hop(?, at, '1 hour', '2 hours')", "session(?, at, '1 hour')",
		"cumulate(?, at, '1 hour', '2 hours')", "gap_fill(?, at, '1 hour')", "tumble(?, at, '1 hour', late => out)",
		"tumble(size => '1 day', timecol => at, data => ?)", "tumble(?, at, '1 day', time_zone => 'FILE')",
		"(select at, page from table(tumble(table ?, descriptor(at), '1 hour')))",
		"(select at, page from rows from (tumble(?, at, '1 hour'), unnest(array[1])))",
		"(select at, (select max(page) from ? a) as page from visits)",
		"(with w as (select at, page from ? a) select at, page from tumble(w, at, '1 hour'))",
		"(select a.at, a.page from visits, lateral (select at, page from ? b) a)",
		"(select at, page from ? a union all select at, page from visits)",
		"(select at, page from ? a match_recognize (order by at measures x.at as at, x.page as page " +
			"pattern (x) define x as true))",
	}
	from := leaves[random.IntN(len(leaves))]
	for range 1 + random.IntN(3) {
		from = strings.ReplaceAll(forms[random.IntN(len(forms))], "?", from)
	}
	return "as select page from " + from + " r"
}
