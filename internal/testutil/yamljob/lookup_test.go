package yamljob_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var tradeInput = map[string]string{
	"trades.csv":    "id,at,symbol\n1,2026-01-05T10:00:05Z,A\n2,2026-01-05T10:00:10Z,A\n3,2026-01-05T10:00:10Z,B\n4,2026-01-05T10:09:00Z,A\n",
	"quotes.csv":    "symbol,at,price\nA,2026-01-05T10:00:06Z,7\nA,2026-01-05T10:00:00Z,5\nB,2026-01-05T10:00:11Z,9\n",
	"companies.csv": "code,name\nA,Ace\nA,Ace again\nC,Cab\n",
}

const tradeJob = `
job: j
sources:
  trades: {file: {url: DIR/trades.csv}, event_time: {column: at, max_delay: 1h}}
  quotes: {file: {url: DIR/quotes.csv}, event_time: {column: at, max_delay: 1h}}
  companies: {file: {url: DIR/companies.csv}}
operators:
  found: SPEC
sinks:
  out: {from: found, file: {url: DIR/out, format: csv}}
  quotes-out: {from: quotes, file: {url: DIR/quotes, format: csv}}
  trades-out: {from: trades, file: {url: DIR/trades, format: csv}}
`

// tradeJobWith returns the job with an operator. It has the table only if the operator uses it.
func tradeJobWith(spec string) string {
	job := strings.Replace(tradeJob, "SPEC", spec, 1)
	if !strings.Contains(spec, "companies") {
		job = strings.Replace(job, "  companies: {file: {url: DIR/companies.csv}}\n", "", 1)
	}
	return job
}

func TestAsOfJoinsAndLookups(t *testing.T) {
	for spec, want := range map[string][]string{
		"{join: [trades, quotes], type: asof, on: symbol, select: {id: id, price: price}}":                  {"1,5", "2,7", "4,7"},
		"{join: [trades, quotes], type: left asof, within: 1m, on: symbol, select: {id: id, price: price}}": {"1,5", "2,7", "3,", "4,"},
		"{join: [trades, companies], type: lookup, on: {symbol: code}, where: id < 4, select: {id: id, name: name}}": {
			"1,Ace", "1,Ace again", "2,Ace", "2,Ace again"},
		"{join: {t: trades, c: companies}, type: left lookup, on: {t.symbol: c.code}, where: id = 1, select: {id: t.id, name: c.name}}": {
			"1,Ace", "1,Ace again", "2,", "3,", "4,"},
	} {
		t.Run("", func(t *testing.T) {
			t.Log(spec)
			f := newFolder(t, tradeInput)
			if _, err := f.run(tradeJobWith(spec)); err != nil {
				t.Fatal(err)
			}
			got := slices.DeleteFunc(f.lines("out/[^.]*"), func(line string) bool { return strings.HasPrefix(line, "id,") })
			if d := cmp.Diff(want, got); d != "" {
				t.Errorf("output (-want +got):\n%s", d)
			}
		})
	}
}

// A source may be a table of one operator and a stream of another.
func TestTableThatIsAlsoAStream(t *testing.T) {
	f := newFolder(t, tradeInput)
	job := tradeJobWith("{join: [companies, companies], type: lookup, on: code, select: {id: companies.code}}")
	if _, err := f.run(job); err == nil || !strings.Contains(err.Error(), "give them different names") {
		t.Errorf("the job ended with %v", err)
	}
	job = strings.Replace(job, "[companies, companies]", "{a: companies, companies: companies}", 1)
	if _, err := f.run(job); err != nil {
		t.Fatal(err)
	}
	if got := f.lines("out/[^.]*"); len(got) != 6 { // with the names of the columns
		t.Errorf("the output is %q", got)
	}
}

func TestLookupMistakes(t *testing.T) {
	for spec, want := range map[string]string{
		"{join: [trades, nothing], type: lookup, on: {symbol: code}}":               `there is no source "nothing"`,
		"{join: [nothing, companies], type: lookup, on: {symbol: code}}":            `no source or operator "nothing"`,
		"{join: [trades, companies], type: lookup}":                                 "add on: {COLUMN: COLUMN}",
		"{join: [trades, companies], type: lookup, on: symbol}":                     `there is no column "symbol" among code, name`,
		"{join: [trades, companies], type: lookup, on: {symbol: code}, within: 1h}": "does not support time bounds",
		"{join: [trades, companies], type: lookup, on: {at: code}}":                 "cast one of them",
		"{join: [trades, quotes], type: asof, on: symbol, keep: 1h}":                "limit the age of a match with Within",
	} {
		t.Run("", func(t *testing.T) {
			t.Log(spec)
			f := newFolder(t, tradeInput)
			_, err := f.run(tradeJobWith(spec))
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "job.yaml:") {
				t.Errorf("got %v, want a line of job.yaml and %q", err, want)
			}
		})
	}
}

// The name of a table may be an alias of YAML.
func TestTableByAlias(t *testing.T) {
	f := newFolder(t, tradeInput)
	job := tradeJobWith("{join: [trades, *table], type: lookup, on: {symbol: code}, select: {id: id, name: name}} # companies")
	if _, err := f.run(strings.Replace(job, "job: j", "job: &table companies", 1)); err != nil {
		t.Fatal(err)
	}
	if got := f.lines("out/[^.]*"); len(got) != 7 { // with the names of the columns
		t.Errorf("the output is %q", got)
	}
}
