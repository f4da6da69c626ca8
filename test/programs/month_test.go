package programs

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// release is a version of the month's job.
type release struct {
	amount  string // the column's type
	window  string
	largest bool // adds an aggregate
	archive bool // adds a sink
}

func (r release) script() string {
	// No edit converts state, so without the cast, a wider amount would lose the open windows.
	aggregates, archive := "count(*) as orders, sum(amount::float8) as total", ""
	if r.largest {
		aggregates += ", max(amount) as largest"
	}
	if r.archive {
		archive = `create table archive with (connector = 'file', url = 's3://shop/archive', format = 'jsonl',
			roll_age = '1h', begin = 'now');
			insert into archive select * from orders;`
	}
	return fmt.Sprintf(`set job = 'sales';
		create table orders (id bigint, placed timestamptz, shop text, amount %s,
			watermark for placed as placed - interval '1 hour')
			with (connector = 'file', url = 's3://shop/in/', watch = '1s');
		create table totals with (connector = 'file', url = 's3://shop/totals', format = 'jsonl', roll_age = '1h');
		insert into totals select shop, window_start, %s from tumble(orders, interval '%s') group by 1, 2;
		%s`, r.amount, aggregates, r.window, archive)
}

type order struct {
	ID     int       `json:"id"`
	Placed time.Time `json:"placed"`
	Shop   string    `json:"shop"`
	Amount float64   `json:"amount"` // a multiple of 0.25, so sums are exact
}

type dailyTotal struct {
	Shop    string    `json:"shop"`
	Day     time.Time `json:"window_start"`
	Orders  int       `json:"orders"`
	Total   float64   `json:"total"`
	Largest float64   `json:"largest,omitempty"`
}

// month generates orders, and computes the output that they must produce.
type month struct {
	*stack
	random    *rand.Rand
	release   release
	fractions bool // whether the producer sends fractional amounts
	halfDays  int  // elapsed
	lastID    int

	totals   map[string]*dailyTotal
	archived []order
}

var monthStart = time.Date(2025, time.June, 1, 0, 0, 0, 0, time.UTC)

func (m *month) now() time.Time { return monthStart.Add(time.Duration(m.halfDays) * 12 * time.Hour) }

func (m *month) deploy(r release) {
	m.release = r
	m.put("job.sql", []byte(r.script()))
}

// orders returns n orders of the current half day.
func (m *month) orders(n int) (all []order) {
	for i := range n {
		m.lastID++
		o := order{
			ID:     m.lastID,
			Placed: m.now().Add(time.Duration(i) * 12 * time.Hour / time.Duration(n)),
			Shop:   []string{"Bonn", "Lyon", "Porto"}[m.random.IntN(3)],
			Amount: float64(1 + m.random.IntN(500)),
		}
		if m.fractions {
			o.Amount += float64(1+m.random.IntN(3)) / 4
		}
		all = append(all, o)
	}
	return all
}

// expect adds orders that the current release will accept to the expected output.
func (m *month) expect(orders []order) []order {
	for _, o := range orders {
		day := o.Placed.Truncate(24 * time.Hour)
		key := o.Shop + day.String()
		if m.totals[key] == nil {
			m.totals[key] = &dailyTotal{Shop: o.Shop, Day: day}
		}
		total := m.totals[key]
		total.Orders++
		total.Total += o.Amount
		// The added aggregate is null in a window that has orders from before its release.
		hasEarlierOrders := total.Orders > 1 && total.Largest == 0
		if !m.release.largest {
			total.Largest = 0 // a rollback also removes the column from the open window
		} else if !hasEarlierOrders {
			total.Largest = max(total.Largest, o.Amount)
		}
		if m.release.archive {
			m.archived = append(m.archived, o)
		}
	}
	return orders
}

// upload stores orders as an input file of the current half day.
func (m *month) upload(suffix string, orders []order) { m.put(m.fileName(suffix), m.encode(orders)) }

func (m *month) fileName(suffix string) string {
	return "in/" + m.now().Format("2006-01-02T15") + suffix + ".jsonl.gz"
}

func (m *month) encode(orders []order) []byte {
	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	for _, o := range orders {
		m.must(json.NewEncoder(w).Encode(o))
	}
	m.must(w.Close())
	return body.Bytes()
}

// runUntilNoon plays uneventful half days, up to noon of the given day.
func (m *month) runUntilNoon(day int) {
	m.t.Helper()
	for ; m.halfDays < 2*day-1; m.halfDays++ {
		m.upload("", m.expect(m.orders(200)))
		m.catchUp()
	}
}

// A function lives through a month of accidents and deployments on the local stack's servers. Each
// incident shows on the page, the output is exact, and nothing needs --fresh.
func TestMonth(t *testing.T) {
	m := &month{stack: newStack(t), random: rand.New(rand.NewPCG(1, 2)), totals: map[string]*dailyTotal{}}
	first := release{amount: "bigint", window: "1 day"}
	widened := release{amount: "float8", window: "1 day"}
	extended := release{amount: "float8", window: "1 day", largest: true}
	m.deploy(first)
	m.catchUp() // deployed before the first file

	t.Log("day 3: an upload is truncated, and is then repeated")
	m.runUntilNoon(3)
	orders := m.expect(m.orders(200))
	m.put(m.fileName("-east"), m.encode(orders)[:15])
	if reply := m.catchUp(); reply.FilesSetAside != 1 {
		t.Fatalf("the reply %+v does not report the truncated file", reply)
	}
	m.pageShows("degraded", "set_aside", m.fileName("-east"))
	m.upload("-east", orders)
	if reply := m.catchUp(); reply.FilesSetAside != 0 {
		t.Fatalf("the reply %+v still reports the repaired file", reply)
	}

	t.Log("day 8: amounts get fractions, first from one producer and then from all")
	m.runUntilNoon(8)
	m.fractions = true
	m.upload("-canary", m.expect(m.orders(5)))
	if reply := m.catchUp(); reply.NewDeadLetters != 5 {
		t.Fatalf("the reply %+v does not report 5 dead letters", reply)
	}
	m.pageShows("degraded", "dead_letters", "rejected 5 records")
	m.sabot("dead-letters", "replay", "sales", "--detach") // in vain, before the fix
	m.catchUp()
	rejected := m.expect(m.orders(2000))
	for i := range rejected { // a later replay must still find the day's window open
		rejected[i].Placed = m.now()
	}
	m.upload("-all", rejected)
	m.mustFail("amount")
	m.pageShows("failed", "failure", "amount")

	t.Log("first rollout: a wider type, and a replay")
	m.deploy(widened)
	m.sabot("dead-letters", "replay", "sales", "--detach")
	m.catchUp()

	t.Log("day 12: second rollout, with a new aggregate; the function is killed while it starts")
	m.runUntilNoon(12)
	m.deploy(extended)
	m.upload("-west", m.expect(m.orders(200)))
	m.killAtNextWrite()
	m.mustFail("")
	m.catchUp()
	m.pageShows("", "failure", "crashed")

	t.Log("day 15: the credentials expire; the second time, their issuer is down too")
	m.runUntilNoon(15)
	m.expireCredentials()
	m.runUntilNoon(16)
	m.expireCredentials()
	m.upload("-north", m.expect(m.orders(200)))
	m.duringOutage("credentials", func() { m.issuerDown.Store(true) }, func() { m.issuerDown.Store(false) })

	t.Log("day 18: third rollout, with a new sink")
	m.runUntilNoon(18)
	m.deploy(release{amount: "float8", window: "1 day", largest: true, archive: true})

	t.Log("day 21: a release that would lose state is refused, and two releases are rolled back")
	m.runUntilNoon(21)
	m.deploy(release{amount: "float8", window: "2 days", largest: true, archive: true})
	m.mustFail("--allow-state-loss")
	m.pageShows("failed", "failure", "--allow-state-loss")
	m.deploy(widened)

	t.Log("day 24: the store is down")
	m.runUntilNoon(24)
	m.upload("-south", m.expect(m.orders(200)))
	m.duringOutage("502", m.store.Stop, m.store.Resume)

	t.Log("day 27: orders arrive a week late")
	m.runUntilNoon(27)
	late := m.orders(3)
	for i := range late {
		late[i].Placed = late[i].Placed.AddDate(0, 0, -7)
	}
	m.upload("-late", late)
	if reply := m.catchUp(); reply.NewLateRows != 3 {
		t.Fatalf("the reply %+v does not report 3 late rows", reply)
	}
	m.pageShows("degraded", "late_rows", "3 late rows")

	m.runUntilNoon(31) // July's first orders close June's last window
	maps.DeleteFunc(m.totals, func(_ string, d *dailyTotal) bool { return d.Day.Month() != time.June })
	m.sabot("run", "--job-file", "s3://shop/job.sql", "--drain")
	var totals []dailyTotal
	for _, total := range m.totals {
		totals = append(totals, *total)
	}
	if len(totals) != 90 || len(m.archived) != 1200 {
		t.Fatalf("the scenario has %d totals and %d archived orders, want 90 and 1200", len(totals), len(m.archived))
	}
	// More than 60 invocations make one file for each set of columns.
	mustHaveRows(t, m.files("totals/"), totals, 4)
	mustHaveRows(t, m.files("archive/"), m.archived, 1)
	m.sabot("fsck")
	if letters := m.sabot("dead-letters", "ls", "sales", "--json"); strings.Contains(letters, "amount") {
		t.Errorf("dead letters remain after the replay:\n%s", letters)
	}
	mustContain(t, m.rendered("sales/incidents"), "set aside an input file", "rejected", "The job failed",
		"--allow-state-loss", "credentials", "502", "dropped 3 late rows")
}

// mustHaveRows compares JSON lines files with the wanted rows, in any order.
func mustHaveRows[T any](t *testing.T, files [][]byte, want []T, maxFiles int) {
	t.Helper()
	if len(files) > maxFiles {
		t.Errorf("the %T rows are in %d files, want at most %d", want[0], len(files), maxFiles)
	}
	surplus := map[string]int{}
	for line := range bytes.Lines(slices.Concat(files...)) {
		var row T
		if err := json.Unmarshal(line, &row); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		surplus[fmt.Sprint(row)]++
	}
	for _, row := range want {
		surplus[fmt.Sprint(row)]--
	}
	for _, row := range slices.Sorted(maps.Keys(surplus)) {
		if surplus[row] != 0 {
			t.Errorf("the output has %+d of %s", surplus[row], row)
		}
	}
}
