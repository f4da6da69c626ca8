package jobs_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

var joinSeeds = flag.Int("joins", 3, "number of seeds in TestRandomSharedJoins")

// warehouse is a job over tables of change events, with a model of their rows. All tables have the same columns.
type warehouse struct {
	*testing.T
	bucket  objstore.Bucket
	options run.Options
	views   map[string]string         // queries by name
	rows    map[string]map[int]string // JSON objects by table and id
	files   int
	facts   int // the number of ids in the table f
}

const warehouseColumns = "(id int primary key, a int, b bigint, c int, v int, s text)"

// warehouseTables has the names of the tables. Those that begin with timed also have a watermark.
var warehouseTables = []string{"f", "d", "e", "g", "log", "timed", "timed_log"}

func isAppendOnly(table string) bool { return strings.HasSuffix(table, "log") }

func newWarehouse(t *testing.T) *warehouse {
	t.Chdir(t.TempDir())
	w := &warehouse{T: t, bucket: mem.New(), views: map[string]string{}, rows: map[string]map[int]string{}, facts: 40}
	w.options = run.Options{Store: w.bucket, Partitions: 4, UntilIdle: true, Log: slog.New(slog.DiscardHandler)}
	for _, table := range warehouseTables {
		w.rows[table] = map[int]string{}
	}
	return w
}

// change writes a file with an event for each row. A row has the JSON values of the columns after the id, or is
// empty if it is deleted.
func (w *warehouse) change(table string, ids []int, rows ...string) {
	var events strings.Builder
	for i, id := range ids {
		if rows[i] == "" {
			fmt.Fprintf(&events, `{"op":"d","before":{"id":%d}}`+"\n", id)
			delete(w.rows[table], id)
			continue
		}
		row := fmt.Sprintf(`{"id":%d`, id)
		for k, value := range strings.Fields(rows[i]) {
			row += fmt.Sprintf(`,"%c":%s`, "abcvs"[k], value)
		}
		w.rows[table][id] = row + "}\n"
		if isAppendOnly(table) {
			events.WriteString(row + "}\n")
		} else {
			events.WriteString(`{"op":"u","after":` + row + "}}\n")
		}
	}
	w.files++
	write(w.T, "next", events.String()) // a running job must not see a part of it
	if err := os.Rename("next", fmt.Sprintf("%s-%04d.jsonl", table, w.files)); err != nil {
		w.Fatal(err)
	}
}

// declare returns the tables, with the given options. %s stands for the name of a table.
func declare(options string) (text string) {
	for _, table := range warehouseTables {
		columns, own := warehouseColumns, strings.ReplaceAll(options, "%s", table)
		if isAppendOnly(table) {
			columns, own = strings.Replace(columns, " primary key", "", 1), strings.Replace(own, ", debezium = true", "", 1)
		}
		if strings.HasPrefix(table, "timed") { // many rows are behind the watermark
			columns = strings.Replace(columns, ")", ", at as to_timestamp(id + id * 7 % 10), watermark for at as at)", 1)
		}
		text += fmt.Sprintf("create table %s %s with (connector = 'file', %s);\n", table, columns, own)
	}
	return text
}

func (w *warehouse) script() string {
	text := declare("url = '%s-*.jsonl', watch = '1s', order = 'name', debezium = true")
	for _, name := range slices.Sorted(maps.Keys(w.views)) {
		text += fmt.Sprintf("create materialized view %s as %s;\n", name, w.views[name])
	}
	return text
}

// play runs the job until it has caught up. It allows a loss of state only for a source without readers.
func (w *warehouse) play() {
	w.Helper()
	options := w.options
	_, err := run.Run(w.Context(), sqljob.Parse("shop.sql", w.script(), nil), options)
	text := fmt.Sprint(err)
	if n := strings.Count(text, "dropped:"); n > 0 && n == strings.Count(text, "cannot tell whether its input") {
		options.AllowStateLoss = true
		_, err = run.Run(w.Context(), sqljob.Parse("shop.sql", w.script(), nil), options)
	}
	if err != nil {
		w.Fatalf("%s\n%v", w.script(), err)
	}
}

// ask returns the rows of the last statement, sorted.
func (w *warehouse) ask(statements string) string {
	w.Helper()
	db := session.Open(session.Options{Bucket: w.bucket})
	defer db.Close()
	var out strings.Builder
	if err := db.Session().Run(w.Context(), "query", statements, session.CSV(&out)); err != nil {
		w.Fatalf("%s: %v", statements, err)
	}
	return strings.Join(slices.Sorted(slices.Values(strings.Fields(out.String())[1:])), " ")
}

// check compares each view with its query over the model, which runs once and so has only ordinary joins.
func (w *warehouse) check() {
	w.Helper()
	if difference := w.difference(); difference != "" {
		w.Fatalf("%s\n%s", w.script(), difference)
	}
}

// difference describes the first view for which check fails, or returns "".
func (w *warehouse) difference() string {
	w.Helper()
	for table, rows := range w.rows {
		write(w.T, table+".jsonl", strings.Join(slices.Collect(maps.Values(rows)), ""))
	}
	model := declare("url = '%s.jsonl'")
	for _, name := range slices.Sorted(maps.Keys(w.views)) {
		model += fmt.Sprintf("create view %s as %s;\n", name, w.views[name])
		if got, want := w.ask("select * from shop."+name), w.ask(model+"select * from "+name); got != want {
			return fmt.Sprintf("the view %s has\n%s\nwant\n%s", name, got, want)
		}
	}
	return ""
}

// epoch returns the number of the last checkpoint, or 0 if there is none.
func (w *warehouse) epoch() uint64 {
	manifest, _, _ := checkpoint.Store{Bucket: w.bucket, Paths: checkpoint.NewPaths("shop")}.ReadBare(w.Context())
	return manifest.GetEpoch()
}

func (w *warehouse) manifest() *pb.Manifest {
	w.Helper()
	manifest, _, err := checkpoint.Store{Bucket: w.bucket, Paths: checkpoint.NewPaths("shop")}.Read(w.Context())
	if err != nil {
		w.Fatal(err)
	}
	return manifest
}

// describe returns the text of the plan command for the last checkpoint.
func (w *warehouse) describe() string {
	w.Helper()
	return describeManifest(w.T, w.manifest(), w.script())
}

func describeManifest(t *testing.T, manifest *pb.Manifest, script string) string {
	t.Helper()
	stored, errPlan := checkpoint.PlanOf(manifest)
	schemas, errSchemas := startup.CommittedSchemas(manifest)
	if err := errors.Join(errPlan, errSchemas); err != nil {
		t.Fatal(err)
	}
	attached, err := (*outline.Job)(sqljob.Parse("shop.sql", script, nil)).Attach(stored)
	if err != nil {
		t.Fatal(err)
	}
	graph, err := planner.Open(attached, schemas)
	if err != nil {
		t.Fatal(err)
	}
	return graph.Describe()
}

// tables returns the names of the state tables that belong to a kind of operator, sorted.
func (w *warehouse) tables(kind plan.NodeKind) (names []string) {
	w.Helper()
	for _, table := range w.manifest().Tables {
		if table.Kind == string(kind) {
			names = append(names, table.Name)
		}
	}
	slices.Sort(names)
	return names
}

// changeRandomly changes some rows of most tables. A row may change several times.
func (w *warehouse) changeRandomly(r *rand.Rand, changes int) {
	for _, table := range warehouseTables {
		var ids []int
		var rows []string
		for range changes {
			id, row := r.IntN(8), ""
			if table == "f" {
				id = r.IntN(w.facts)
			} else if isAppendOnly(table) {
				id = len(w.rows[table]) + len(ids)
			}
			for range 4 {
				row += cmp.Or(strings.TrimPrefix(fmt.Sprint(r.IntN(9)), "8"), "null") + " "
			}
			row += []string{`"x"`, `"y"`, `"long"`, "null"}[r.IntN(4)]
			if !isAppendOnly(table) && r.IntN(5) == 0 {
				row = ""
			}
			ids, rows = append(ids, id), append(rows, row)
		}
		if len(w.rows[table]) == 0 || r.IntN(3) > 0 {
			w.change(table, ids, rows...)
		}
	}
}

// computedKeys lists conditions on two tables whose keys are not columns.
var computedKeys = []string{
	"%s.id = %s.a + 1", "%s.id = %s.b %% 4", "%s.id = %s.a::numeric", "%s.a is not distinct from %s.a",
	"upper(%s.s) = upper(%s.s) and %[1]s.id = %[2]s.a",
}

// randomJoin returns a query that joins a few tables, mostly in the same ways. It may also read the view base.
func randomJoin(r *rand.Rand) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	from, aliases := pick("f", "f", "f", "f", "log", "d", "timed", "timed_log")+" t0", []string{"t0"}
	if r.IntN(4) == 0 {
		from = "base t0"
	}
	var conditions []string
	for i := range 1 + r.IntN(4) {
		alias, table := fmt.Sprint("t", i+1), []string{"d", "e", "g", "d"}[i]
		on := fmt.Sprintf("%s.id = t0.%c", alias, "abcv"[i])
		if r.IntN(5) == 0 {
			table = pick(warehouseTables...)
		}
		if r.IntN(5) == 0 {
			on = fmt.Sprintf(pick("%s.id = %s.a", "%s.a = %s.id", "%s.a = %s.a and %[1]s.s = %[2]s.s"), alias, pick(aliases...))
		}
		if r.IntN(5) == 0 {
			on = fmt.Sprintf(pick(computedKeys...), alias, pick(aliases...))
		}
		if i == 0 && r.IntN(6) == 0 {
			table, on = strings.Fields(from)[0], "t1.a = t0.a"
		}
		if r.IntN(6) == 0 {
			on += " and " + alias + pick(".v > 2", ".v < t0.v", ".v between t0.c and t0.v")
		}
		kind := pick("join", "join", "join", "join", "left join", "left join", "full join", "exists", "not exists")
		if strings.HasSuffix(kind, "exists") {
			if r.IntN(3) == 0 { // the facts refer to the tested row
				table, on = "f", fmt.Sprintf("%s.a = t0.id and %[1]s.v < t0.v", alias)
			}
			conditions = append(conditions, fmt.Sprintf("%s (select from %s %s where %s)", kind, table, alias, on))
		} else {
			from, aliases = fmt.Sprintf("%s %s %s %s on %s", from, kind, table, alias, on), append(aliases, alias)
		}
	}
	if r.IntN(3) == 0 {
		conditions = append(conditions, pick(aliases...)+pick(".v * 2 > 3", ".s <> 'x'", ".c is null"))
	}
	if conditions != nil {
		from += " where " + strings.Join(conditions, " and ")
	}
	x, y := pick(aliases...), aliases[len(aliases)-1]
	return fmt.Sprintf(pick(
		"select t0.id, %s.s, %s.v from %s",
		"select 1 one, %s.c, %s.s from %s",
		"select %[2]s.s, count(*) n, sum(t0.v) v from %[3]s group by 1",
		"select %s.a, max(%s.v) v from %s group by 1",
	), x, y, from)
}

// Views with similar joins come and go while their tables change, so stages merge and split. The job restarts
// with other resources and rules.
func TestRandomSharedJoins(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(*joinSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(seed, 0))
			w.views["base"] = "select f.id, f.a, f.b, d.c, d.v, f.s from f join d on d.id = f.a"
			w.changeRandomly(r, 60)
			for range 6 {
				for range r.IntN(4) {
					q := randomJoin(r)
					if other := w.views[fmt.Sprint("v", r.IntN(6))]; other != "" && r.IntN(2) == 0 {
						q = "select * from (" + other + ") x" // only equal joins share some shapes
					}
					w.views[fmt.Sprint("v", r.IntN(6))] = q
				}
				if r.IntN(3) == 0 {
					delete(w.views, fmt.Sprint("v", r.IntN(6)))
				}
				w.options.Lanes, w.options.Memory, w.options.DisableRules = 1+r.IntN(3), int64(r.IntN(4)/3*2), nil
				if r.IntN(3) == 0 {
					w.options.DisableRules = []string{plan.SQLRules()[r.IntN(len(plan.SQLRules()))]}
				}
				w.play()
				w.check()
				runtest.CheckBindings(t, sqljob.Parse("shop.sql", w.script(), nil), w.bucket)
				w.changeRandomly(r, 1+r.IntN(6))
			}
			t.Log(len(w.tables(plan.KindArrange)), "arrangements")
		})
	}
}

func TestJoinsOnTheSameKeyShareAnArrangement(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(1, 0))
	step := func(arrangements int) []string {
		t.Helper()
		w.changeRandomly(r, 30)
		w.play()
		w.check()
		names := w.tables(plan.KindArrange)
		if len(names) != arrangements || len(w.tables(plan.KindJoin)) > 0 {
			t.Fatalf("the job has the arrangements %q and the joins %q, want %d and none", names, w.tables(plan.KindJoin),
				arrangements)
		}
		return names
	}
	w.views["low"] = "select f.v, d.s from f join d on d.id = f.a where f.v < 4"
	w.views["high"] = "select f.s, d.v from d, f where f.a = d.id and f.v > 4 and d.v <> 1"
	w.views["other"] = "select f.v, e.s from f left join e on e.id = f.a"
	first := step(1)
	const line = "rule shared-index: serves high, low, other"
	if described := w.describe(); !strings.Contains(described, line) {
		t.Errorf("the plan lacks %q:\n%s", line, described)
	}

	// The added views join stored tables with each other, with the stored arrangement, and with a new one.
	w.views["unused"] = "select s from d where not exists (select from g where g.a = d.id)"
	w.views["added"] = "select f.s, count(*) n from f join d on d.id = f.a where d.s = 'x' group by 1"
	w.views["again"] = "select f.s, e.s t from f left join e on e.id = f.a"
	second := step(2)

	// The views that the arrangements were made for are gone.
	for _, name := range []string{"low", "high", "other", "unused"} {
		delete(w.views, name)
	}
	if last := step(1); !slices.Equal(first, last) {
		t.Errorf("the arrangements were %q and %q, and are %q", first, second, last)
	}
}

func TestAnInvalidValueConcernsOnlyTheViewsThatUseIt(t *testing.T) {
	w := newWarehouse(t)
	w.options.MaxBad = 1
	const from = " from f join d on d.id = f.a join e on e.id = f.b"
	w.views["ids"] = "select f.id" + from
	w.views["facts"] = "select f.id, f.v" + from
	w.views["dimensions"] = "select f.id, d.v" + from
	w.views["padded"] = "select f.id, d.v from f left join d on d.id = f.a"
	expect := func(want map[string]string) {
		t.Helper()
		w.play()
		for name, rows := range want {
			if got := w.ask("select * from shop." + name); got != rows {
				t.Errorf("the view %s has %q, want %q", name, got, rows)
			}
		}
		if joins := w.tables(plan.KindJoin); len(joins) > 0 {
			t.Errorf("the job has the private joins %q", joins)
		}
	}
	w.change("f", []int{1, 2, 3, 4}, "1 1 0 10", `1 1 0 "ten"`, "2 1 0 30", `"two" 1 0 40`)
	w.change("d", []int{1, 2}, "0 0 0 7", `0 0 0 "eight"`)
	w.change("e", []int{1}, "0 0 0 0")
	expect(map[string]string{"ids": "1 2 3", "facts": "1,10 3,30", "dimensions": "1,7 2,7", "padded": "1,7 2,7 3,"})

	w.views["added"] = "select f.id, f.v + d.v n" + from
	expect(map[string]string{"added": "1,17"})

	w.change("f", []int{1, 2, 4}, `1 1 0 "one"`, "1 1 0 20", "2 1 0 40")
	w.change("d", []int{2}, "0 0 0 8")
	expect(map[string]string{"ids": "1 2 3 4", "facts": "2,20 3,30 4,40", "added": "2,27 3,38 4,48"})

	// The arrangements forget the invalid value of the first row, along with its column.
	w.change("f", []int{1}, "1 1 0 10")
	w.play()
	delete(w.views, "added")
	w.views["facts"] = "select f.id, f.v" + from + " where f.id > 1"
	w.play()
	w.change("f", []int{1}, `1 1 0 "one"`)
	w.play()
	delete(w.views, "facts")
	w.play()
	w.change("f", []int{1}, "")
	expect(map[string]string{"ids": "2 3 4", "padded": "2,7 3,8 4,8"})
}

func TestAColumnThatOnlyARemovedViewReadCanBeDropped(t *testing.T) {
	db, script := withOrders(t, "100")
	db.Exec("update orders set units = 1 + id % 2, note = id")
	const joined = " from orders o join shops on shops.id = o.units join orders first on first.id = shops.id;"
	script += "create materialized view kept as select count(*) n, sum(o.cents + first.cents) s" + joined
	play(t, script+"create materialized view notes as select o.note, first.note first"+joined)
	play(t, script)
	isArranged := func(table *pb.Table) bool { return table.Kind == string(plan.KindArrange) }
	if !slices.ContainsFunc(open(t).Manifest().Tables, isArranged) {
		t.Error("the job has no arrangements")
	}
	db.Exec("alter table orders drop note; delete from orders where id > 90; update orders set cents = 2 where id = 1")
	play(t, script) // the view leaves the arrangements that still store the column
	expect(t, "kept", "n s", "90,226")
}

// Only one arrangement of each join starts empty, so the other one has rows to replay.
func TestSharedJoinsAfterATableIsReadAgain(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(3, 0))
	w.views["inner_join"] = "select log.id, d.s from log join d on d.id = log.a"
	w.views["left_join"] = "select log.id, d.s from log left join d on d.id = log.a"
	w.views["reversed"] = "select log.id, d.s from d left join log on d.id = log.a"
	w.views["captured"] = "select f.id, d.s from f left join d on d.id = f.a"
	for _, again := range [][]string{nil, {"d", "f"}, nil, {"d", "f"}, nil} {
		w.changeRandomly(r, 20)
		w.options.Resnapshot, w.options.AllowStateLoss = again, again != nil
		w.play()
		w.check()
	}
}
