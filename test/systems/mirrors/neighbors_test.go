package mirrors

import (
	"cmp"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// neighborTables declares the input besides the mirror. The verbs are a folder, the URL of a
// service, and one of eventTimes.
const neighborTables = `set client_views = true; set max_bad = '60%%';
	create table events (at timestamp, who int, cents int, zip int, code int, size struct(kg int, cm int),
		%[3]s - interval '2 days') with (connector = 'file', url = '%[1]s/*.jsonl.gz', watch = '500ms');
	create table hasty (at timestamp, cents int, watermark for at as at)
		with (connector = 'file', url = '%[1]s/*.jsonl.gz', watch = '500ms', event_time.late = 'drop');
	create function ask(x jsonb) returns jsonb language http with (url = '%[2]s');`

// All views of events share the operator that computes the second of these.
var eventTimes = []string{"watermark for at as at", "seen as at + interval '1 hour', watermark for seen as seen"}

const (
	growingState = "growing_state"

	joinWith  = "as select o.id, e.%s from orders o join events e using (who)"
	sumOfEach = "as select who, sum(cents) from events group by 1"
	sumPerDay = "as select window_start, sum(cents) from tumble(%s, interval '1 day') group by 1"
	askAbout  = "as select id, ask(to_jsonb('NAME ' || cents)) from orders"
)

// residents are the views that are compared. A client creates the last one.
var residents = []struct{ name, definition string }{
	{"counted", "as select count(*) from events"},
	{"weights", "as select who, sum((size).kg) from events group by 1"},
	{"daily", fmt.Sprintf(sumPerDay, "events")},
	{"totals", "as select who, sum(cents), count(*) from orders group by 1"},
	{"joined", "as select o.id, sum(e.cents) from orders o join events e using (who) group by 1"},
	{"paired", fmt.Sprintf(joinWith, "cents")},
	{"remembers", "with (state_ttl = '300 days') " + sumOfEach},
}

// neighborKind is a view that might harm others. In its definition, NAME stands for its name.
type neighborKind struct {
	name, definition string
	// prepare corrects the rows that would fail a client's first build. The next input has more of them.
	prepare string
	// obstruct runs before the view is created, and keeps its build from ending. It may be nil.
	obstruct func(h *neighborhood, view string) (release func())
	// misbehave runs once the view has been built. It may be nil.
	misbehave func(h *neighborhood, view string)
	failure   string // part of the error with which the job must then set it aside
	isSlow    bool   // only every fifth round of the full tier has it
}

var neighborKinds = []neighborKind{
	{name: "bad_column", definition: "as select zip, count(*) from events group by 1"},
	{name: "bad_field", definition: "as select max((size).cm) from events"},
	{name: "bad_join", definition: fmt.Sprintf(joinWith, "zip")},
	{name: "bad_expression", definition: "as select id, 1 / (cents % 2) from orders",
		prepare: "update orders set cents = cents | 1"},
	{name: "other_ttl", definition: "with (state_ttl = '1 hour') " + sumOfEach},
	{name: "other_watermark", definition: fmt.Sprintf(sumPerDay, "hasty")},
	{name: growingState, isSlow: true, definition: fmt.Sprintf(`as select id, n, repeat(md5(cents::text), 32)
		from orders, generate_series(1, %d) n`, 5*smallMemory/1024/firstOrders)},
	{name: "mostly_bad", definition: "as select sum(code) from events", failure: "are bad",
		misbehave: func(h *neighborhood, _ string) { h.floodWithBadCodes() }},
	{name: "refusing_service", definition: askAbout, failure: "403", misbehave: answerWith(http.StatusForbidden)},
	{name: "dead_service", definition: askAbout, failure: "its calls keep failing", isSlow: true,
		misbehave: answerWith(http.StatusServiceUnavailable)},
	{name: "silent_service", definition: askAbout, failure: "has held up", isSlow: true, misbehave: answerWith(noAnswer)},
	{name: "endless_build", definition: "as select sum(ask(to_jsonb('NAME ' || id))::int) from stock", isSlow: true,
		obstruct: func(h *neighborhood, view string) func() {
			h.crowded.from.Exec("insert into stock select generate_series(1, 100000)")
			h.statuses.Store(view, slowAnswer)
			return func() {}
		}},
	{name: "waiting_copy", definition: "as table shops", obstruct: inTransaction("insert into shops values (1)")},
	{name: "locked_table", definition: "as table staff", obstruct: inTransaction("lock table staff")},
	{name: "copied_column", definition: "as select max(note) from orders"},
	{name: "retyped_column", definition: "as select sum(items) from orders",
		misbehave: migrate("alter table orders alter items type bigint")},
	{name: "dropped_column", definition: "as select sum(tip) from orders", failure: "tip",
		misbehave: migrate("alter table orders drop tip")},
}

func inTransaction(statement string) func(*neighborhood, string) func() {
	return func(h *neighborhood, _ string) func() {
		other := h.crowded.from.For(h.T)
		other.Exec("begin", statement)
		return func() { other.Exec("commit") }
	}
}

func migrate(statement string) func(*neighborhood, string) {
	return func(h *neighborhood, _ string) { h.crowded.from.Exec(statement) }
}

func answerWith(status int) func(*neighborhood, string) {
	return func(h *neighborhood, view string) { h.statuses.Store(view, status) }
}

// The sixth round is the first with little memory.
var neighborRounds = flag.Int("neighbor-rounds", 0,
	"number of histories among neighbors, for each deployment; 0 lets the tier choose")

// kindsOfRound returns the kinds for a round, which has one history for each deployment.
func kindsOfRound(round int) (kinds []neighborKind) {
	for _, k := range neighborKinds {
		if !k.isSlow || (tier.IsFull() && round%5 == 0) {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// isPassive reports whether the kind needs nothing but its view.
func (k neighborKind) isPassive() bool { return k.obstruct == nil && k.misbehave == nil }

func (k neighborKind) create(view string) string {
	return "create materialized view " + view + " " + strings.ReplaceAll(k.definition, "NAME", view) + ";"
}

// A result has the same rows and warnings, and keeps advancing and answering, whatever happens to
// other views. Two jobs get the same input. One has only the residents, and in the other,
// neighbors come and go.
func TestResultsAreTheSameAmongNeighbors(t *testing.T) {
	tier.Integration(t)
	if tier.IsFull() { // The test keeps all cores busy, so it runs alone.
		defer debug.SetGCPercent(debug.SetGCPercent(400))
	} else {
		t.Parallel()
	}
	// A history mostly waits, so more of them run at once than -parallel would allow.
	var histories sync.WaitGroup
	slots := make(chan struct{}, 4*runtime.GOMAXPROCS(0))
	for i := range cmp.Or(*neighborRounds, tier.Scale(1, 6)) * len(deployments) {
		seed := int(*runtest.FirstSeed) + i
		deployment := deployments[seed%len(deployments)]
		slots <- struct{}{}
		histories.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(seed, " ", deployment), func(t *testing.T) { playHistory(t, seed, deployment) })
		})
	}
	histories.Wait()
}

func playHistory(t *testing.T, seed int, deployment string) {
	// An open transaction delays the snapshots of its whole server.
	h := newNeighborhood(t, servertest.StartPostgres(t), seed, deployment)
	kinds := kindsOfRound(h.round)
	if !tier.IsFull() { // The script has these kinds too.
		kinds = slices.DeleteFunc(kinds, neighborKind.isPassive)
	}
	// The histories of a round take turns through one permutation, so each round has all kinds.
	for turn, k := range newRandom(h.round).Perm(len(kinds)) {
		if turn%len(deployments) != seed%len(deployments) {
			continue
		}
		h.moveIn(kinds[k])
		switch h.random.IntN(4) {
		case 0, 1:
			h.moveOut()
		case 2:
			h.restartWithOtherScript()
		}
	}
	if h.hasSmallMemory() {
		h.checkStateExceedsMemory()
	}
}

// The second and fourth rows of each source have a bad price.
func TestBadValueOfANeighborKeepsTheOrderOfRows(t *testing.T) {
	tier.Integration(t)
	const rows = `{"id": 1, "price": 1}|{"id": 2, "price": "x"}|{"id": 3, "price": 3} {"id": 4, "price": "x"} {"id": 5}`
	for name, options := range map[string]func(*runtest.Workspace) string{
		"file": func(w *runtest.Workspace) string {
			w.Put("in.jsonl", strings.NewReplacer("|", "\n", "} ", "}\n").Replace(rows))
			return "connector = 'file', url = 'DIR/in.jsonl'"
		},
		"kafka": func(w *runtest.Workspace) string {
			broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
			w.Check(err)
			w.Cleanup(broker.Close)
			client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("t"))
			w.Check(err)
			defer client.Close()
			for message := range strings.SplitSeq(rows, "|") {
				w.Check(client.ProduceSync(w.Context(), kgo.StringRecord(message)).FirstErr())
			}
			return fmt.Sprintf("connector = 'kafka', brokers = '%s', topic = 't'", broker.ListenAddrs()[0])
		},
		"postgres": func(w *runtest.Workspace) string {
			db := servertest.StartPostgres(w.T).Database(w.T)
			w.Cleanup(db.DropSlots)
			db.Exec("create table t (id int primary key, price numeric(5, 2))",
				"insert into t values (1, 1), (2, 'NaN'), (3, 3), (4, 'NaN'), (5, null)")
			return fmt.Sprintf("connector = 'postgres', url = '%s', table = 't', create = true, inserts_only = true", db.URL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := runtest.NewWorkspace(t, "", nil)
			w.Connectors = all.Connectors()
			w.Text = "create table t (id int, price numeric(5, 2)) with (" + options(w) + `);
				create materialized view prices as select sum(price) from t;
				create materialized view counted as select count(*) from t;
				create table out with (connector = 'file', url = 'DIR/out', format = 'csv');
				insert into out select id from t`
			w.Expect("run --until-idle --lanes 1", 0)
			if letters := w.Expect("dead-letters ls --json", 0); strings.Count(letters, "\n") != 2 {
				t.Errorf("got the dead letters %s, want two of prices", letters)
			}
			var got string
			files, _ := filepath.Glob(w.Dir + "/out/*.csv") // the pattern is valid
			for _, file := range files {
				text, err := os.ReadFile(file)
				w.Check(err)
				got += strings.TrimPrefix(string(text), "id\n")
			}
			if got != "1\n2\n3\n4\n5\n" {
				t.Errorf("the sink has %q", got)
			}
		})
	}
}
