package main

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	jobrun "github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestRemoval(t *testing.T) {
	server := servertest.StartPostgres(t)
	for name, test := range map[string]func(project){
		"a function in a private network": removeFunction,
		"a container and its standby":     removeContainers,
		"a function without its state":    removeFunctionWithoutState,
		"a deleted bucket":                removeOrphans,
		"a moved bucket":                  keepSlotOfMovedJob,
		"a publication of another user":   keepForeignPublication,
	} {
		t.Run(name, func(t *testing.T) { test(newProject(t, server)) })
	}
}

const (
	mirrorOnDemand = "create mirror m from (connector = 'postgres', url = '${PG}', create = true);" +
		"create materialized view v as select count(*) as n from m.orders;"
	unreachableURL = "postgres://127.0.0.1:1/none"
)

// backgroundCommand is a command that runs until it ends, is stopped, or the test ends.
type backgroundCommand struct {
	project
	cancel   context.CancelFunc
	hasEnded atomic.Bool

	mu  sync.Mutex
	out strings.Builder
}

func (p project) inBackground(line string) *backgroundCommand {
	ctx, cancel := context.WithCancel(context.Background())
	c := &backgroundCommand{project: p, cancel: cancel}
	go func() {
		defer c.hasEnded.Store(true)
		run(ctx, strings.Fields(line), c, c)
	}()
	p.Cleanup(c.stop)
	return c
}

func (c *backgroundCommand) Write(text []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.Write(text)
}

func (c *backgroundCommand) output() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(strings.Fields(c.out.String()), " ")
}

func (c *backgroundCommand) says(phrase string) *backgroundCommand {
	c.Helper()
	tier.Wait(c, phrase, func() bool { return c.hasEnded.Load() || strings.Contains(c.output(), phrase) }, c.output)
	if !strings.Contains(c.output(), phrase) {
		c.Fatalf("the command has ended without saying %q: %s", phrase, c.output())
	}
	return c
}

func (c *backgroundCommand) stop() {
	c.cancel()
	tier.Wait(c, "the command to end", c.hasEnded.Load, c.output)
}

// invoke runs the job as a function. Afterwards, commands cannot reach the database.
func (p project) invoke(want jobrun.InvocationEnd) {
	p.Helper()
	p.Setenv("PG", p.db.URL)
	defer p.Setenv("PG", unreachableURL)
	job := sqljob.Load("j.sql", nil, nil, all.Connectors()...)
	if res, err := jobrun.Invoke(p.Context(), job, jobrun.Options{Bucket: ".sabot"}); res.End != want {
		p.Fatalf("the invocation ends with %q and %v, want %q", res.End, err, want)
	}
}

func (p project) wantOnlyTheRequest() {
	p.Helper()
	bucket, err := openBucket(p.Context(), ".sabot")
	if err != nil {
		p.Fatal(err)
	}
	defer bucket.Close()
	var keys []string
	for o := range bucket.List(p.Context(), "") {
		keys = append(keys, o.Key)
	}
	if !slices.Equal(keys, []string{"j/REQUESTS"}) {
		p.Fatalf("the bucket has %q, want only the log of requests", keys)
	}
}

// awaitIdleSlots waits until the server has noticed that the job's connections are closed.
func (p project) awaitIdleSlots() {
	p.Helper()
	tier.Wait(p, "the server to release the slots", func() bool {
		return p.db.Int("select count(*) from pg_replication_slots where database = current_database() and active") == 0
	})
}

func (p project) moveBucket() {
	p.awaitIdleSlots()
	if err := os.Rename(".sabot", "moved"); err != nil {
		p.Fatal(err)
	}
}

func removeFunction(p project) {
	p.script(mirrorOnDemand, folder, toTable)
	p.invoke(jobrun.InvocationIdle)
	p.expect("rm j", 2, "replication slot sabot_j_", "Add --yes")
	p.expect("rm j --yes --deployed=no", 2, "cannot reach", "add --deployed=yes")
	rm := p.inBackground("rm j --yes --deployed=yes").says("Waiting for the job")
	rm.stop()
	rm.says("withdraw the request with sabot repair --cancel")
	p.expect("repair j --cancel", 0)
	p.invoke(jobrun.InvocationIdle)
	p.wantObjects("outputs", "publication", "schema", "slot", "trigger", "trigger")

	p.put(".sabot/j/DEPLOYED", "")
	p.inBackground("rm j --yes").says("Waiting for the job").stop()
	p.invoke(jobrun.InvocationRemoved)
	p.expect("repair j --claim", 2, "the job is being removed")
	p.expect("rm j --yes", 0, "Deleted: replication slot sabot_j_", "run: sabot repair j --cancel")
	p.invoke(jobrun.InvocationRemoved)
	p.script("a mistake")
	p.invoke("")
	p.expect("rm j --yes", 0, "Removed job")
	p.wantObjects()

	p.invoke("")
	p.wantOnlyTheRequest()
	p.script(mirrorOnDemand)
	p.expect("repair j --cancel", 0, "begins a new job")
	p.invoke(jobrun.InvocationIdle)
	p.wantCount(".sabot", 1)
}

func removeContainers(p project) {
	const container = "run j.sql --wait --lease 10m"
	p.script(mirrorOnDemand)
	p.turn("")
	leader := p.inBackground(container).says("Resuming")
	standby := p.inBackground(container).says("Waiting")
	p.expect("rm j --yes", 0, "asked to remove itself", "Deleted: replication slot sabot_j_")
	leader.says("This process is idle").stop()
	standby.says("This process is idle").stop()
	p.inBackground(container).says("This process is idle").stop()
	p.refused("", "start it with --fresh")
	p.wantObjects()
	p.wantOnlyTheRequest()

	p.turn("--fresh")
	p.turn("", "Resuming")
	p.wantCount(".sabot", 1)
	p.expect("rm j --yes", 0)
	p.wantMissing(".sabot/j")
}

func removeFunctionWithoutState(p project) {
	p.script(mirrorOnDemand)
	p.invoke(jobrun.InvocationIdle)
	p.moveBucket()
	p.invoke("") // It finds the slot of an earlier job.
	rm := p.inBackground("rm j --yes --deployed=yes").says("Waiting for the job")
	p.invoke("")
	rm.says("add --claim to remove them").stop()
	p.wantObjects("publication", "schema", "slot", "trigger", "trigger")
	rm = p.inBackground("rm j --yes --claim").says("Waiting for the job")
	p.invoke(jobrun.InvocationRemoved)
	rm.says("Removed job").stop()
	p.wantObjects()
	p.wantOnlyTheRequest()
}

func removeOrphans(p project) {
	p.script(captured(", create = true"), countOrders)
	p.turn("--bucket prod")
	other := p.db.Rows("select slot_name from pg_replication_slots where database = current_database()")[0]
	p.turn("")
	p.moveBucket()
	p.expect("rm j --yes", 2, "select pg_drop_replication_slot", "add --claim to remove them")
	p.expect("rm j --claim", 2, "Add --yes")
	p.wantObjects("publication", "publication", "slot", "slot")
	p.expect("rm j --claim --yes", 0, "It keeps: replication slot "+other)
	p.wantObjects("publication", "slot")
	p.turn("--bucket prod")
}

func keepSlotOfMovedJob(p project) {
	p.script(captured(", create = true"), countOrders)
	p.turn("")
	p.moveBucket()
	p.inBackground("run j.sql --bucket moved --claim")
	p.db.Exec("insert into orders values (2)")
	tier.Wait(p, "the job to follow its slot", func() bool {
		var out strings.Builder
		run(p.Context(), []string{"sql", "--bucket", "moved", "--csv", "-c", "table j.v"}, &out, &out)
		return strings.Contains(out.String(), "n\n2\n")
	})
	p.expect("rm j --claim --yes", 0, "which a running job uses")
	p.wantObjects("publication", "slot")
}

func keepForeignPublication(p project) {
	user := "reader_" + p.db.Name
	p.db.Exec("create role " + user + " login replication")
	p.script(mirrorOnDemand)
	for _, deployed := range []string{"no", "yes"} {
		p.Setenv("PG", p.db.URL)
		p.turn("")
		p.awaitIdleSlots()
		p.Setenv("PG", strings.Replace(p.db.URL, "//postgres@", "//"+user+"@", 1))
		out := p.expect("rm j --yes --deployed="+deployed, 0, "may not remove")
		p.wantObjects("publication", "schema", "trigger", "trigger")
		for _, advice := range regexp.MustCompile(`If no job needs it, run: (.*)`).FindAllStringSubmatch(out, -1) {
			p.db.Exec(advice[1])
		}
		p.wantObjects("schema")
	}
}
