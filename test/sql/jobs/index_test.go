package jobs_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// rowsOf returns the rows of a view as text. It reads them from the index unless that is nil.
func rowsOf(t *testing.T, m *view.Materialized, index *view.Index, reverse bool) (rows [][]string, err error) {
	var columns []string
	for _, f := range m.Schema.Fields() {
		columns = append(columns, f.Name)
	}
	batches := m.Scan(t.Context(), columns...)
	if index != nil {
		batches = index.Read(t.Context(), []view.IndexRange{{Reverse: reverse}}, columns...)
	}
	for batch, err := range batches {
		if err != nil {
			return nil, err
		}
		for i := range int(batch.NumRows()) {
			var row []string
			for _, column := range batch.Columns() {
				row = append(row, view.Text(column, i))
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// checkIndexes requires that each index that is ready has the rows of its view, in its order. All their
// columns must be natural numbers. It returns the names of these indexes, and of the others.
func checkIndexes(t *testing.T, state *view.View) (ready, building []string) {
	t.Helper()
	views, err := state.Materialized()
	if err != nil {
		t.Error(err)
	}
	for _, m := range views {
		for _, index := range m.Indexes() {
			if !index.Ready {
				building = append(building, index.Name)
				continue
			}
			ready = append(ready, index.Name)
			want, errView := rowsOf(t, m, nil, false)
			got, errIndex := rowsOf(t, m, index, index.By[0].Descending)
			if err := cmp.Or(errView, errIndex); sabot.KindOf(err) == sabot.Retry {
				continue // a running job has deleted the checkpoint
			} else if err != nil {
				t.Error(err)
			}
			c := m.Schema.FieldIndices(index.By[0].Column)[0]
			if !slices.IsSortedFunc(got, func(a, b []string) int { return cmp.Or(len(a[c])-len(b[c]), cmp.Compare(a[c], b[c])) }) {
				t.Errorf("index %s is not sorted: %.200v", index.Name, got)
			}
			slices.SortFunc(got, slices.Compare)
			slices.SortFunc(want, slices.Compare)
			if !slices.EqualFunc(got, want, slices.Equal) {
				t.Errorf("at checkpoint %d, index %s has %d rows that differ from the %d of its view", state.Epoch(),
					index.Name, len(got), len(want))
			}
		}
	}
	slices.Sort(ready)
	return ready, building
}

// operatorOfIndex returns the operator of the only index, and the first object with its rows.
func operatorOfIndex(t *testing.T) (operator, object string) {
	manifest := open(t).Manifest()
	i := slices.IndexFunc(manifest.Tables, func(t *pb.Table) bool { return t.Kind == checkpoint.IndexKind })
	if i < 0 {
		return "", ""
	}
	for _, r := range checkpoint.References(manifest) {
		if r.Table == manifest.Tables[i].Name {
			return r.Table, manifest.Objects[r.Object].Key
		}
	}
	t.Fatal("the index has no rows")
	return "", ""
}

func TestEditsOfIndexesLoseNothing(t *testing.T) {
	withExpiredInput(t, sales+sums)
	edit := func(script, wantIndexes string) {
		t.Helper()
		play(t, sales+script)
		if ready, _ := checkIndexes(t, open(t)); strings.Join(ready, " ") != wantIndexes {
			t.Fatalf("%s: the indexes %q are ready, want %q", script, ready, wantIndexes)
		}
	}
	edit("create index on sums (s);"+sums, "sums_s_idx")
	expect(t, "sums", "k s", "a,101 b,50")

	operator, object := operatorOfIndex(t)
	renamed := strings.NewReplacer("sums", "totals", "sum(v) s", "sum(v) total").Replace(sums)
	edit(renamed+"create index other on totals (total)", "other")
	if sameOperator, sameObject := operatorOfIndex(t); sameOperator != operator || sameObject != object {
		t.Errorf("new names have moved the index from %s in %s to %s in %s", operator, object, sameOperator, sameObject)
	}

	edit(sums+"create index on sums (s)", "sums_s_idx")

	// The start computes the view from the state of its aggregation.
	derived := strings.Replace(sums, "count(*) n", "count(*) + 7 n", 1)
	edit(derived+"create index on sums (s); create index on sums (s); create index sums_s_idx on sums (n desc);"+
		"create index if not exists sums_s_idx on sums (k)", "sums_s_idx sums_s_idx1 sums_s_idx2")
	expect(t, "sums", "k s n", "a,101,9 b,50,8")

	edit(derived, "")
	expect(t, "sums", "k s n", "a,101,9 b,50,8")
	if operator, _ := operatorOfIndex(t); operator != "" {
		t.Errorf("the table %s is left", operator)
	}
}

func TestIndexesThatAJobCannotKeep(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\na,1\n")
	const views = sales + sums + "create materialized view j as select 1 y; create view plain as table t;\n"
	for text, want := range map[string]string{
		"create index on t (k)":                                  `a.sql:4:1: "t" is not a materialized view`,
		"create index on plain (k)":                              "not a materialized view",
		"create index on sum (k)":                                `did you mean "sums"`,
		"create index on sums (k, ss)":                           `a.sql:4:26: there is no column "ss"`,
		"create index on sums (k) include (v)":                   `there is no column "v"`,
		"create index on sums (lower(k))":                        "a.sql:4:23: an index takes only the names of columns",
		`create index on sums (k collate "C")`:                   "an index takes only the names of columns",
		"create index on sums (k) where s > 0":                   "a partial index is not supported",
		"create index t on sums (k)":                             `already a table, view or index "t"`,
		"create index i on j (y); create index i on j (y)":       `already a table, view or index "i"`,
		"create index on j (y" + strings.Repeat(", y", 32) + ")": "at most 32 columns",
	} {
		err := start(t, sqljob.Parse("a.sql", views+text, nil, postgres.Connector()), false)
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}

// checkedStart runs a job until it is idle, and checks the indexes before each conditional write.
type checkedStart struct {
	*testing.T
	bucket objstore.Bucket
	job    func() *sabot.Job // takes the place of the script; may be nil

	builds, tasks atomic.Int64 // the commits with an index that was not ready, and the tasks of invocations
}

// check returns the indexes that are ready in the last commit.
func (s *checkedStart) check() []string {
	state, err := view.Open(s.Context(), s.bucket, "shop")
	if err != nil { // the job is new
		return nil
	}
	defer state.Close()
	ready, building := checkIndexes(s.T, state)
	s.builds.Add(int64(len(building)))
	return ready
}

// run crashes at the given write unless that is 0. With several workers, it runs the job as an invocation.
func (s *checkedStart) run(script string, lanes, workers, crashAt int) {
	abort, writes := make(chan struct{}), 0
	faulty := fault.Wrap(s.bucket, func(c fault.Call) fault.Fault {
		if c.Op != fault.PutIf {
			return fault.Fault{}
		}
		s.check()
		writes++
		if writes != crashAt {
			return fault.Fault{}
		}
		close(abort)
		return fault.Fault{After: errors.New("crashed"), Kill: true}
	})
	job := func() *sabot.Job { return sqljob.Parse("shop.sql", script, nil, postgres.Connector()) }
	if s.job != nil {
		job = s.job
	}
	o := run.Options{Store: faulty, Lanes: lanes, Partitions: 8, Rate: 200, Checkpoint: 400 * time.Millisecond,
		TakeOver: true, Abort: abort}
	var err error
	if workers == 1 {
		o.UntilIdle = true
		_, err = run.Run(s.Context(), job(), o)
	} else {
		o.MaxWorkers, o.CatchUp, o.Rate = workers, time.Second, 50
		invocation := o
		invocation.InvokeTask = func(ctx context.Context, payload []byte) ([]byte, error) {
			s.tasks.Add(1)
			return run.Task(ctx, job(), o, payload)
		}
		_, err = run.Invoke(s.Context(), job(), invocation)
	}
	if err != nil && (crashAt == 0 || writes < crashAt) {
		s.Fatal(err)
	}
}

// Each start has more input, and other indexes, views, lanes or workers. Half of them crash.
func TestIndexesEqualTheirViewsAtEveryCommit(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	indexes := []string{"create index a on sums (s, k);", "create index b on sums (n desc);",
		"create index c on counts (n);", "create index d on sums (k desc) include (s);"}
	synctest.Test(t, func(t *testing.T) {
		s, r := &checkedStart{T: t, bucket: mem.New()}, rand.New(rand.NewPCG(1, 1))
		totals, factor := map[int]int{}, 1
		for start := range 12 {
			rows := []byte("k,v\n")
			for range 300 {
				k, v := r.IntN(500), r.IntN(9)
				totals[k] += v
				rows = fmt.Appendf(rows, "%d,%d\n", k, v)
			}
			write(t, fmt.Sprint("t", start, ".csv"), string(rows))
			if start == 2 || start == 5 { // the views are built again
				factor++
			}
			script := sales + fmt.Sprintf(`create materialized view sums as select k, sum(v * %d) s, count(*) n from t group by k;
				create materialized view counts as select n, s %% 2 _all from sums where s %% 4 > 0;`, factor)
			var names []string
			for _, index := range indexes {
				if r.IntN(4) > 0 || start == 11 {
					script, names = script+index, append(names, strings.Fields(index)[2])
				}
			}
			switch start % 4 {
			case 0, 2:
				s.run(script, 1+r.IntN(3), 1, 2+r.IntN(6))
				continue
			case 1:
				s.run(script, 1+r.IntN(3), 1, 0)
			case 3:
				s.run(script, 1, 3, 0)
			}
			if ready := s.check(); !slices.Equal(ready, names) {
				t.Fatalf("after start %d, the indexes %q are ready, want %q", start, ready, names)
			}
		}
		if s.builds.Load() == 0 || s.tasks.Load() == 0 {
			t.Errorf("there were %d commits in a build, and %d tasks", s.builds.Load(), s.tasks.Load())
		}

		want := 0
		for _, total := range totals {
			if total*factor >= 90 {
				want += total * factor
			}
		}
		db := session.Open(session.Options{Bucket: s.bucket})
		defer db.Close()
		var got strings.Builder
		err := db.Session().Run(t.Context(), "test", "select sum(s) from shop.sums where s >= 90", session.CSV(&got))
		if err != nil || got.String() != fmt.Sprintf("sum\n%d\n", want) {
			t.Errorf("got %q, %v, want %d", got.String(), err, want)
		}
	})
}

// serve starts a server for the bucket, and returns its URL.
func serve(t *testing.T) string {
	bucket, err := bucketurl.OpenExisting(t.Context(), "state")
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	db, done := session.Open(session.Options{Bucket: bucket}), make(chan error)
	go func() {
		done <- server.Serve(t.Context(), l, db, server.Options{Connections: 4, Log: slog.New(slog.DiscardHandler)})
	}()
	t.Cleanup(func() {
		if err := errors.Join(<-done, db.Close(), bucket.Close()); err != nil {
			t.Error(err)
		}
	})
	return "postgres://ann@" + l.Addr().String() + "/shop?sslmode=disable"
}

func TestAnIndexAnswersLikePostgres(t *testing.T) {
	db, script := withOrders(t, "300")
	script += "create materialized view copy as select id, cents, units from orders;"
	play(t, script)
	db.Exec("create table places (id int primary key, at point)")
	places := "create table places with (connector = 'postgres', url = '" + db.URL + "', table = 'places', create = true);" +
		"create materialized view p as table places; create index on p (at)"
	if err := start(t, sqljob.Parse("shop.sql", script+places, nil, postgres.Connector()), false); !strings.Contains(fmt.Sprint(err), "cannot be indexed") {
		t.Errorf("an index of a type without an order gives the error %v", err)
	}
	db.Exec("create schema shop; create view shop.copy as select id, cents, units from orders")
	ours, theirs := connect(t, serve(t)), connect(t, db.URL)

	// Checkpoints fall inside these transactions, while the index is added and afterwards.
	stop := launch(t, script+"create index on copy (units, cents desc)", 2000)
	defer stop()
	for round := range 3 {
		db.Exec(fmt.Sprintf(`begin; update orders set cents = nullif(id * %d %% 50, 7), units = id %% 3;
			delete from orders where id %% 10 = %[1]d; commit`, round+1))
		want := fmt.Sprint(db.Int("select sum(cents) from orders"))
		tier.Wait(t, "the index to have the transaction", func() bool {
			state := open(t)
			ready, _ := checkIndexes(t, state)
			got, _ := read(t, "total", "s")
			return len(ready) == 1 && got == want
		})
		for _, q := range []struct {
			text string
			args []any
		}{
			{"where units = $1 and cents = $2 order by id", []any{1, 12}},
			{"where units = any ($1) and cents between $2 and $3 order by id", []any{[]int{0, 2}, 10, 14}},
			{"where units = $1 order by cents desc, id limit $2", []any{2, 9}},
			{"where units = $1 order by cents, id limit 5 offset $2", []any{0, 5}},
			{"where (units, cents) > ($1, $2) order by units, cents, id limit 30", []any{1, 40}},
		} {
			query := "select concat(id, ' ', cents, ' ', units) from shop.copy " + q.text
			if got, want := ask(t, ours, query, q.args), ask(t, theirs, query, q.args); !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", query, got, want)
			}
		}
	}

	plan := ask(t, ours, "explain select * from shop.copy where units = 1", nil)
	if !strings.Contains(fmt.Sprint(plan), "index copy_units_cents_idx") {
		t.Errorf("the plan is %q", plan)
	}
	out, err := exec.CommandContext(t.Context(), "psql", "-X", ours.Config().ConnString(), "-c", `\d shop.copy`,
		"-c", `\di shop.*`, "-c", `\d shop.copy_units_cents_idx`).CombinedOutput()
	for _, want := range []string{`"copy_units_cents_idx" btree (units, cents DESC)`, "| copy_units_cents_idx | index |",
		`btree, for table "shop.copy"`} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("psql prints %s, %v, want %s", out, err, want)
		}
	}
}

func connect(t *testing.T, url string) *pgx.Conn {
	c, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(context.Background()) })
	return c
}

func ask(t *testing.T, c *pgx.Conn, query string, args []any) []string {
	t.Helper()
	rows, _ := c.Query(t.Context(), query, args...) // CollectRows reports the error
	lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return lines
}
