package mirrors

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/internal/testutil/harm"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/test/systems/captured"
)

var (
	mirrorHistories = flag.Int("mirror-histories", 1, "number of random histories of a mirrored database")
	mirrorRounds    = flag.Int("mirror-rounds", 0, "number of rounds of migrations in each; 0 lets the tier choose")
)

func (m *deployment) rounds() int {
	if m.mode == "clients" { // These histories must be cheap enough to play a hundred.
		return cmp.Or(*mirrorRounds, 1)
	}
	return cmp.Or(*mirrorRounds, tier.Scale(2, 3))
}

// Two mirrors, to PostgreSQL and to Iceberg, follow random migrations that run while the job does and while it
// is down. Meanwhile, transfers between accounts never fail, and neither a copy nor a view of them ever shows a
// wrong total. The job does no harm to its source, as package harm judges it.
func TestMirrorsThroughRandomMigrations(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for i := range uint64(*mirrorHistories) {
		seed := uint64(*runtest.FirstSeed) + i
		for _, mode := range modes {
			t.Run(fmt.Sprint("history ", seed, " ", mode), func(t *testing.T) {
				if mode != "cluster" && mode != "clients" {
					tier.Full(t)
				}
				t.Parallel()
				newMirrorTrial(t, seed, mode).play()
			})
		}
	}
}

// mirrorTrial is one random history.
type mirrorTrial struct {
	*deployment
	migrations captured.Migrations
	lake       string   // empty in the mode clients
	clients    *clients // nil in the other modes
}

const bankTotal = "20000"

func newMirrorTrial(t *testing.T, seed uint64, mode string) *mirrorTrial {
	server := servertest.StartPostgres(t)
	m := &mirrorTrial{deployment: newDeployment(newMirrorRig(t, server), seed, mode)}
	m.url = asJob(m.from.URL)
	m.migrations = captured.Migrations{Rand: m.r, Query: m.from.Rows}
	m.from.Exec("create schema bank", "create table bank.accounts (id int primary key, balance int)",
		"insert into bank.accounts select i, 100 from generate_series(1, 200) i")
	m.more = fmt.Sprintf(`
		create mirror bank from (%[1]s) to (connector = 'postgres', url = '%[2]s', table = '{schema}.{table}')
			with (tables = array['bank.*']);
		create table total (primary key (total)) with (connector = 'postgres', url = '%[2]s', table = 'total',
			create = true);
		insert into total select sum(balance) total from bank.accounts having count(*) > 0`, m.source(), m.to.URL)
	if mode == "clients" {
		m.addClients()
	} else {
		m.lake = t.TempDir()
		m.more += fmt.Sprintf(`; create mirror lake from (%s)
			to (connector = 'iceberg', url = '%s/{schema}/{table}', roll_age = '200ms')
			with (tables = array['app.*'], discover_every = '1s')`, m.source(), m.lake)
	}
	m.Opt.Checkpoint, m.Opt.Lanes = 200*time.Millisecond, 1+m.r.IntN(2)
	m.Opt.Rate = []int{0, 2000}[m.r.IntN(2)] // small chunks split copies and transactions
	limits := harm.DefaultLimits
	if seed%4 == 3 {
		// There is no standby, so commits must not wait for one. The server still shows whom it
		// would choose.
		m.from.Exec("alter system set synchronous_commit = local", "alter system set synchronous_standby_names = '*'",
			"select pg_reload_conf()")
		limits.ReadFactor += 2 // To advance the slot, the server decodes the log again, and the job needs a new stream.
	}
	m.judge = harm.WatchPostgres(t, server, m.from, limits)
	return m
}

func (m *mirrorTrial) addClients() {
	m.from.Exec("create schema side", fmt.Sprintf(`create table side.big (id int primary key, n int, filler text);
		insert into side.big select i, i, repeat('x', 2100) from generate_series(1, %d) i`, bigRows))
	m.clients = &clients{source: m.source(), schema: "side", write: m.from.Transact, migrations: []string{
		"alter table {t} add {new} int",
		"alter table {t} alter n set default 1",
		"create index concurrently {new} on {t} (id)",
		"vacuum full {t}",
	}}
	m.clients.addTo(m.deployment)
}

func (m *mirrorTrial) play() {
	for range 3 {
		m.exec(m.migrations.Create())
	}
	m.start()
	m.converge(m.difference)
	stop := m.transfer()
	defer stop()
	for left := m.rounds(); left > 0; left-- {
		if m.r.IntN(3) == 0 {
			m.T.Log("the job is down")
			m.kill()
		}
		for range 2 + m.r.IntN(4) {
			m.exec(m.migrations.Next())
			m.exec(m.migrations.Writes())
			m.vacuum()
			m.restarts++
			m.disturb()
		}
		if m.r.IntN(2) == 0 {
			m.exec(fmt.Sprintf("alter table bank.accounts add c%d float default random()", m.r.Uint32()))
			m.restarts++
		}
		m.converge(m.difference)
		m.clients.act(left)
	}
	stop()
	m.converge(m.difference)
	if m.mode == "invocations" {
		m.processes = nil // the last one has ended
	}
	m.await(func() string { return m.differs("bank.accounts") }, m.processes...)
	m.expectNoHarm()
}

func (m *mirrorTrial) vacuum() {
	tables := append(m.migrations.Tables(), "bank.accounts")
	m.exec([]string{"vacuum ", "vacuum analyze ", "vacuum freeze "}[m.r.IntN(3)] + tables[m.r.IntN(len(tables))])
}

func (m *mirrorTrial) exec(sql string) {
	m.T.Log(sql)
	m.from.Transact(sql)
}

// transfer moves money between accounts and checks the totals at the destination, until stop is called.
func (m *mirrorTrial) transfer() (stop func()) {
	ctx, cancel := context.WithCancel(m.Ctx)
	var running sync.WaitGroup
	repeat := func(url string, step func(*pgx.Conn) error) {
		running.Go(func() {
			conn, err := pgx.Connect(m.Ctx, url)
			for ; err == nil && ctx.Err() == nil; time.Sleep(50 * time.Millisecond) { // a pace, not a wait
				err = step(conn)
			}
			if err != nil {
				m.T.Error(err)
			}
			if conn != nil {
				conn.Close(m.Ctx)
			}
		})
	}
	repeat(m.from.URL, func(conn *pgx.Conn) error {
		_, err := conn.Exec(m.Ctx, fmt.Sprintf(`update bank.accounts set balance = balance - 3 where id = %d;
			update bank.accounts set balance = balance + 3 where id = %d`, 1+rand.IntN(200), 1+rand.IntN(200)))
		return err
	})
	repeat(m.to.URL, func(conn *pgx.Conn) error {
		for _, query := range []string{"select sum(balance)::text from bank.accounts", "select string_agg(total::text, ',') from total"} {
			var total *string
			if err := conn.QueryRow(m.Ctx, query).Scan(&total); err != nil {
				return err
			}
			if total == nil || *total != bankTotal {
				return fmt.Errorf("%s returns %q", query, *cmp.Or(total, new("null")))
			}
		}
		return nil
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// difference checks that every table with a key equals both of its copies, and that the others are set
// aside, since they lack a replica identity.
func (m *mirrorTrial) difference() string {
	if len(columnsOf(m.to, "total")) == 0 || len(m.to.Rows("select 1 from total")) == 0 || !m.hasAccounts() {
		return "the accounts have not been copied"
	}
	tables := m.migrations.Tables()
	for _, table := range tables {
		entry := m.table(table)
		if m.migrations.HasKey(table) != (entry.Source != "" && entry.Active()) || (!entry.Active() && entry.Problem == "") {
			return fmt.Sprintf("%s has the entry %+v", table, entry)
		}
	}
	tables = slices.DeleteFunc(tables, func(table string) bool { return !m.migrations.HasKey(table) })
	for _, table := range tables {
		if d := m.differs(table); d != "" {
			return d
		}
	}
	if m.lake == "" {
		return ""
	}
	if !m.lakeIsIdle() { // its readers take seconds to start
		return "the lake has changes to publish"
	}
	queries, want := map[string]string{}, map[string][]string{}
	for _, table := range tables {
		at, columns := m.lake+"/"+strings.ReplaceAll(table, ".", "/"), columnsOf(m.from, table)
		queries[at], want[at] = rowsQuery("t", columns), sortedRows(m.from, rowsQuery(table, columns))
	}
	return m.lakeDiffers(queries, want)
}

func (m *mirrorTrial) hasAccounts() bool {
	return len(columnsOf(m.to, "bank.accounts")) > 0 && m.to.Int("select count(*) from bank.accounts") > 0
}
