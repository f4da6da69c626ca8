package mirrors

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/cli/verification"
	"github.com/sabot-stream/sabot/internal/control/verify"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/harm"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// bigRows times the width of a row exceeds the buffers between the server and a client that has
// stalled.
const bigRows = 16_384

// clients extends a random history with the statements and commands of a job's users. They use two
// tables of their own: beat, which the job's script reads, and big.
type clients struct {
	*deployment
	source string       // the options of the connector
	schema string       // of the two tables
	write  func(string) // executes a statement as the application
	// migrations has statements of the application that need a lock on a table, or wait for its
	// readers. Their arguments are the table and a new name.
	migrations []string

	agenda []func()
	beats  int
}

// addTo creates the table beat, and extends the job's script. The table big must exist.
func (c *clients) addTo(d *deployment) {
	c.deployment = d
	c.write("create table " + c.schema + ".beat (id int primary key, n int, filler text, spare int)")
	c.write("insert into " + c.schema + ".beat values (1, 0, '', 0)")
	c.more += ";" + c.mirrorOfClients() + `set client_views = true;
		create materialized view beats as select sum(n) as n from db.beat;`
	c.agenda = []func(){c.copySlowly, c.failView, c.readSlowly, c.verifySlowly, c.preview}
	c.r.Shuffle(len(c.agenda), func(i, k int) { c.agenda[i], c.agenda[k] = c.agenda[k], c.agenda[i] })
}

func (c *clients) mirrorOfClients() string {
	return fmt.Sprintf("create mirror db from (%s) with (tables = array['%s.beat', '%[2]s.big']);", c.source, c.schema)
}

// act performs the share of the agenda that is due in one of the remaining rounds. The job must be
// running. It does nothing if c is nil.
func (c *clients) act(roundsLeft int) {
	if c == nil {
		return
	}
	for range len(c.agenda) / roundsLeft {
		c.beat()
		c.agenda[0]()
		c.agenda = c.agenda[1:]
	}
}

// beat writes to the log, and waits for a checkpoint that has the write.
func (c *clients) beat() {
	c.beats++
	var filler strings.Builder // The server cannot compress it.
	for filler.Len() < 16<<10 {
		fmt.Fprintf(&filler, "%x", c.r.Uint64())
	}
	c.write(fmt.Sprintf("update %s.beat set n = %d, filler = '%s'", c.schema, c.beats, &filler))
	c.await(func() string {
		return mismatch(c.ask("set max_staleness = 0; table meters.beats"), fmt.Sprint(c.beats))
	}, c.processes...)
}

func (c *clients) migrate(table string) {
	c.restarts++
	statement := strings.NewReplacer("{t}", c.schema+"."+table, "{new}", fmt.Sprint("x", c.restarts)).
		Replace(c.migrations[c.r.IntN(len(c.migrations))])
	c.T.Log(statement)
	c.write(statement)
}

// during starts an activity, and calls interfere. It then cancels the activity, and waits for its
// end.
func (c *clients) during(activity func(context.Context), interfere func(hasEnded func() bool)) {
	ctx, cancel := context.WithCancel(c.Ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		activity(ctx)
	}()
	defer func() {
		cancel()
		<-ended
	}()
	interfere(func() bool {
		select {
		case <-ended:
			return true
		default:
			return false
		}
	})
}

func (c *clients) restartAt(rate int) {
	c.kill()
	c.Opt.Rate = rate
	c.start()
	c.beat()
}

func (c *clients) hasBegunToCopyBig() bool {
	for source, split := range checkpoint.Splits(c.Manifest()) {
		if strings.Contains(source.Name, "big") && split.Position != "" {
			return true
		}
	}
	return false
}

// copySlowly creates a view whose copy would take a minute, and lets it finish at full speed in the
// end.
func (c *clients) copySlowly() {
	c.T.Log("a client creates a view")
	c.restartAt(300)
	sessions := session.Open(session.Options{Bucket: c.Bucket})
	defer sessions.Close()
	c.during(func(ctx context.Context) {
		const create = "create materialized view meters.counted as select count(*) from big"
		if err := sessions.ClientSession().Run(ctx, "client", create, session.CSV(io.Discard)); err != nil {
			c.T.Errorf("%s: %v", create, err)
		}
	}, func(hasEnded func() bool) {
		tier.Wait(c.T, "the copy to begin", func() bool { return hasEnded() || c.hasBegunToCopyBig() }, c.Stuck)
		c.judge.Steadily(c.beat)
		c.migrate("big")
		c.restartAt(0)
		tier.Wait(c.T, "the statement to end", hasEnded, c.Stuck)
	})
	c.await(func() string { return mismatch(c.ask("table meters.counted"), fmt.Sprint(bigRows)) }, c.processes...)
	c.send("drop materialized view meters.counted")
}

// failView drops a column that a view reads.
func (c *clients) failView() {
	c.T.Log("a view fails")
	c.send("create materialized view meters.doomed as select sum(spare) from beat")
	c.restarts++
	c.write("alter table " + c.schema + ".beat drop spare")
	c.beat()
	c.Wait(c.processes[0], "the view to fail", func(m *pb.Manifest) bool {
		return checkpoint.RecordOfView(m, "doomed").GetFailure() != nil
	})
	c.judge.Steadily(c.beat)
}

// stalledClient takes no rows until it is released.
type stalledClient struct {
	stall    func()
	released <-chan struct{}
	lines    int
}

func (s *stalledClient) Write(text []byte) (int, error) {
	s.stall()
	<-s.released
	s.lines += strings.Count(string(text), "\n")
	return len(text), nil
}

// readSlowly reads a table from the database, and stalls until a migration has passed. The read
// must then return all rows, or ask the client to try again.
func (c *clients) readSlowly() {
	c.T.Log("a client reads a table")
	sessions := session.Open(session.Options{Bucket: c.Bucket, Connectors: all.Connectors()})
	defer sessions.Close()
	if err := sessions.Session().Run(c.Ctx, "server", c.mirrorOfClients(), session.CSV(io.Discard)); err != nil {
		c.T.Fatal(err)
	}
	stalled := make(chan struct{})
	c.during(func(ctx context.Context) {
		client := &stalledClient{stall: sync.OnceFunc(func() { close(stalled) }), released: ctx.Done()}
		defer client.stall()
		err := sessions.ClientSession().Run(c.Ctx, "client", "select id, filler from big", session.CSV(client))
		failure, _ := errors.AsType[*session.Error](err)
		mayRetry := failure != nil && failure.State == sqlstate.SerializationFailure
		if err == nil && client.lines != 1+bigRows {
			c.T.Errorf("the read has returned %d lines, want %d", client.lines, 1+bigRows)
		} else if err != nil && !mayRetry {
			c.T.Errorf("the read has failed: %v", err)
		}
	}, func(func() bool) {
		<-stalled
		c.migrate("big")
	})
}

// migrateUnder migrates a table once a command holds a lock on it, or has ended.
func (c *clients) migrateUnder(table string, command func(context.Context)) {
	c.during(command, func(hasEnded func() bool) {
		tier.Wait(c.T, "the command to read", func() bool {
			return hasEnded() || c.judge.Locked(table) >= 200*time.Millisecond
		})
		c.migrate(table)
	})
}

// verifySlowly verifies all tables and views. For the view that it adds, PostgreSQL needs quadratic
// time.
func (c *clients) verifySlowly() {
	c.T.Log("a user verifies the job")
	c.send(`create materialized view meters.slow as
		select sum((select count(*) from big b where b.n = a.n)) from big a`)
	outline, err := c.Job().Plan()
	if err != nil {
		c.T.Fatal(err)
	}
	c.migrateUnder("big", func(ctx context.Context) {
		var out strings.Builder
		command := verification.Command{Job: verify.Job{Store: c.store(), Outline: outline, Log: c.Opt.Log}, Out: &out}
		command.Timeout = tier.Timeout
		if code, err := command.Run(ctx); code == verification.ExitDifferent || (err != nil && ctx.Err() == nil) {
			c.T.Errorf("verify has ended with the exit code %d and the error %v:\n%s", code, err, &out)
		}
	})
	c.send("drop materialized view meters.slow")
}

// preview previews the job with a further view, whose sample is the whole table big.
func (c *clients) preview() {
	c.T.Log("a user previews the job")
	script := c.mirrorOfClients() + "create materialized view wide as select max(length(filler)) from db.big"
	c.migrateUnder("big", func(ctx context.Context) {
		var out strings.Builder
		args := []string{"meters", "preview", "--sample", fmt.Sprint(bigRows), "--timeout", tier.Timeout.String()}
		job := func(struct{}) *sabot.Job { return sqljob.Parse("meters.sql", script, nil, all.Connectors()...) }
		if code := run.Command(ctx, args, &out, &out, job); code != 0 && ctx.Err() == nil {
			c.T.Logf("the preview has ended with the exit code %d:\n%s", code, &out) // It may have given way.
		}
	})
}

// asJob returns the URL with which the job connects to a judged server.
func asJob(url string) string {
	scheme, rest, _ := strings.Cut(url, "://")
	_, address, _ := strings.Cut(rest, "@")
	return scheme + "://" + harm.User + "@" + address
}
