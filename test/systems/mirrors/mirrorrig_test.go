package mirrors

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// mirrorRig runs the job meters, which consists of a mirror and any further statements.
type mirrorRig struct {
	*runtest.Cluster
	from, to *servertest.Database // from is nil for MySQL, and both are nil after newOnDemandRig
	options  string               // of the mirror, after its tables
	more     string               // further statements
	sessions *session.DB          // for ask, which opens its own if this is nil

	url   string // with which the job connects to its source; empty: from.URL
	setup string // the further options of that source; empty: create = true

	// Only newRigOn sets these fields, which describe the source.
	server  string // postgres, mysql or mariadb
	schema  string
	connect func() func(...string) // returns a function that executes statements in a new session
	exec    func(...string)
}

// define sets up the job. Each start calls mirror for the job's first statement.
func (r *mirrorRig) define(t testing.TB, mirror func() string) {
	r.Cluster = runtest.NewRealTimeCluster(t, "a database", func() *sabot.Job {
		return sqljob.Parse("meters.sql", mirror()+r.more, nil, all.Connectors()...)
	})
	r.Opt.Rate = 0
}

// newMirrorRig returns a rig whose mirror shop copies the schema app of one database to another.
func newMirrorRig(t *testing.T, server *servertest.Postgres) *mirrorRig {
	r := &mirrorRig{from: server.Database(t), to: server.Database(t)}
	r.from.Exec("create schema app")
	t.Cleanup(r.from.DropSlots)
	r.define(t, func() string {
		return fmt.Sprintf(`create mirror shop from (%s)
			to (connector = 'postgres', url = '%s', table = '{schema}.{table}')
			with (tables = array['app.*'], discover_every = '1s' %s);`, r.source(), r.to.URL, r.options)
	})
	return r
}

func (r *mirrorRig) source() string {
	return fmt.Sprintf("connector = 'postgres', url = '%s', %s", cmp.Or(r.url, r.from.URL),
		cmp.Or(r.setup, "create = true"))
}

// tryRun runs the job until it is idle.
func (r *mirrorRig) tryRun(resnapshot ...string) error {
	opt := r.Opt
	opt.Store, opt.UntilIdle, opt.Resnapshot = r.Bucket, true, resnapshot
	_, err := run.Run(r.Ctx, r.Job(), opt)
	return err
}

func (r *mirrorRig) run(resnapshot ...string) {
	r.T.Helper()
	if err := r.tryRun(resnapshot...); err != nil {
		r.T.Fatal(err)
	}
}

// background starts the job in one process, with Run or Invoke.
func (r *mirrorRig) background(start func(context.Context, *sabot.Job, run.Options) (run.Result, error)) *runtest.Process {
	p, opt := &runtest.Process{Abort: make(chan struct{}), Ended: make(chan struct{})}, r.Opt
	opt.Store, opt.Abort = r.Bucket, p.Abort
	job := r.Job()
	r.Wg.Go(func() {
		defer close(p.Ended)
		p.Res, p.Err = start(r.Ctx, job, opt)
	})
	r.T.Cleanup(p.Kill)
	return p
}

// table returns the committed entry of a table of shop, which is zero if there is none.
func (r *mirrorRig) table(name string) plan.MirrorTable {
	for _, t := range mirrorsOf(r.T, r.Manifest()).MirrorOf("shop").Tables {
		if t.Name() == name {
			return t
		}
	}
	return plan.MirrorTable{}
}

func mirrorsOf(t testing.TB, manifest *pb.Manifest) *plan.Plan {
	if manifest == nil {
		return &plan.Plan{}
	}
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func columnsOf(db *servertest.Database, table string) []string {
	return db.Rows(fmt.Sprintf(`select attname from pg_attribute where attrelid = to_regclass('%s') and attnum > 0
		and not attisdropped order by attnum`, table))
}

// rowsQuery selects the rows of a table as one text each, in SQL that PostgreSQL and DuckDB share.
func rowsQuery(table string, columns []string) string {
	var values []string
	for _, c := range columns {
		values = append(values, fmt.Sprintf("coalesce(%s::text, '~')", c))
	}
	return fmt.Sprintf("select %s from %s", strings.Join(values, " || '|' || "), table)
}

func sortedRows(db *servertest.Database, query string) []string {
	return slices.Sorted(slices.Values(db.Rows(query)))
}

// differs describes how the copy of a table differs from it, apart from some columns, or returns "".
func (r *mirrorRig) differs(table string, without ...string) string {
	columns := slices.DeleteFunc(columnsOf(r.from, table), func(c string) bool { return slices.Contains(without, c) })
	// The columns may change between two queries, so one function reads both.
	r.to.Exec(`create or replace function pg_temp.try(query text) returns setof text language plpgsql as $$
		begin return query execute query; exception when undefined_table or undefined_column or deadlock_detected
		then return next 'missing'; end $$`)
	query := rowsQuery(table, columns)
	want, got := sortedRows(r.from, query), sortedRows(r.to, "select pg_temp.try($q$"+query+"$q$)")
	if !slices.Equal(got, want) {
		return fmt.Sprintf("%s%v has the rows\n%q, want\n%q", table, columns, got, want)
	}
	return ""
}

func (r *mirrorRig) expectEqual(table string, without ...string) {
	r.T.Helper()
	if d := r.differs(table, without...); d != "" {
		r.T.Fatalf("%s\n%+v", d, r.table(table))
	}
}

// await waits until difference returns "". It fails if a process has ended other than by a kill.
func (r *mirrorRig) await(difference func() string, running ...*runtest.Process) {
	r.T.Helper()
	last, next := "", time.Now()
	tier.Wait(r.T, "the mirror to catch up", func() bool {
		for _, p := range running {
			if !p.Running() && !errors.Is(p.Err, run.ErrAborted) {
				r.T.Fatalf("a process has ended with %v", p.Err)
			}
		}
		if time.Now().Before(next) { // comparing is expensive
			return false
		}
		last = difference()
		next = time.Now().Add(500 * time.Millisecond)
		return last == ""
	}, func() string { return last })
}

// lakeDiffers is like differs for Iceberg tables, as DuckDB and pyiceberg read them. It takes a query
// of the table t, and its sorted rows, by the folder of each table.
func (r *mirrorRig) lakeDiffers(queries map[string]string, want map[string][]string) string {
	python := tier.Find("SABOT_ICEBERG_READERS", "iceberg/bin/python")
	if python == "" {
		r.T.Fatal("run make iceberg-readers, or set SABOT_ICEBERG_READERS to a Python with its packages")
	}
	testcache.Files(r.T, "test/systems/mirrors/testdata/lake.py")
	input, _ := json.Marshal(queries) // they are strings
	var stderr bytes.Buffer
	cmd := exec.CommandContext(r.Ctx, python, "testdata/lake.py")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
	out, err := cmd.Output()
	var got map[string]map[string][]string
	if err = errors.Join(err, json.Unmarshal(out, &got)); err != nil || len(got) != len(want) {
		r.T.Fatalf("read the lake: %v\n%s", err, &stderr)
	}
	for at, readings := range got {
		for reader, rows := range readings {
			if !slices.Equal(rows, want[at]) {
				return fmt.Sprintf("%s reads from %s\n%q, want\n%q", reader, at, rows, want[at])
			}
		}
	}
	return ""
}
