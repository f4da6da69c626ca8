package systems

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

func TestViewsAreBuiltDuringTheCopyOfATable(t *testing.T) {
	tier.Integration(t)
	w, bucket := newWorkspace(t, "", nil), mem.New()
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table t (id int primary key); insert into t select generate_series(1, 30000)")
	w.Text = fmt.Sprintf(`create table t with (connector = 'postgres', url = '%s', table = 't', create = true);
		create materialized view v with (history = '1h') as select count(*) as n from t`, db.URL)
	store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("j"), Clock: clock.Real()}
	want := func(query, text string) {
		t.Helper()
		if got, err := askOnce(t, bucket, query); !strings.Contains(fmt.Sprint(got, " ", err), text) {
			t.Fatalf("%s: got %q and the error %v, want %q", query, got, err, text)
		}
	}
	// copySlowly starts a run that would take hours, calls check while it copies, and then
	// completes the copy.
	copySlowly := func(o run.Options, check func()) {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		stopped := make(chan error)
		o.Store, o.Rate = bucket, 1
		go func() {
			_, err := run.Run(ctx, w.Job(), o)
			stopped <- err
		}()
		tier.Wait(t, "the start", func() bool {
			manifest, _, err := store.Read(t.Context())
			return err == nil && checkpoint.SummarizeBuild(manifest) != nil
		})
		check()
		cancel()
		<-stopped
		check()
		if _, err := run.Run(t.Context(), w.Job(), run.Options{Store: bucket, UntilIdle: true}); err != nil {
			t.Fatal(err)
		}
		want("select n from j.v", "n 30000")
		want("select building is null as built from sabot_views", "built t")
	}
	isUnreadable := func() {
		want("select n from j.v", "is still being built")
		want("select building is null as built from sabot_views", "built f")
		if got := firstWarning(t, bucket, "subscribe select n from j.v"); !strings.Contains(got, "is still being built") {
			t.Fatalf("a subscription got the warning %q", got)
		}
	}
	copySlowly(run.Options{}, isUnreadable)
	copySlowly(run.Options{Fresh: true}, isUnreadable)
	copySlowly(run.Options{Resnapshot: []string{"t"}}, func() {
		want("select n from j.v", "n 30000")
		for _, query := range []string{"select n from j.v", "select n from j.v for system_time as of now()"} {
			if got := firstWarning(t, bucket, query); !strings.Contains(got, "is still being built") {
				t.Fatalf("%s: got the warning %q", query, got)
			}
		}
		want("select building from sabot_views", "copying t again")
	})
}

func TestAViewWithoutInputIsBuiltAtOnce(t *testing.T) {
	w, bucket := numbersJob(t), mem.New()
	w.Text += evenView
	w.Put("in/.keep", "")
	if _, err := run.Run(t.Context(), w.Job(), run.Options{Store: bucket, UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	if got, err := askOnce(t, bucket, "select count(*) from j.even"); got != "count 0" || err != nil {
		t.Errorf("got %q and the error %v, want no rows", got, err)
	}
}

// idleOutput lets a subscription wait, and ends it at its first commit.
type idleOutput struct{ session.Output }

func (idleOutput) Idle() error   { return nil }
func (idleOutput) Commit() error { return io.EOF }

// firstWarning runs a statement until it gets a warning. It returns "" if the statement ends
// without one.
func firstWarning(t *testing.T, bucket objstore.Bucket, text string) (warning string) {
	db := session.Open(session.Options{Bucket: bucket})
	defer db.Close()
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	sess := db.Session()
	sess.Warn = func(message string) {
		warning = cmp.Or(warning, message)
		cancel()
	}
	_ = sess.Run(ctx, "test", text, idleOutput{session.CSV(io.Discard)}) // the warning has canceled it
	return warning
}

// Small tables are copied first, but a small stream must not overtake the table that it looks up.
func TestLookupsWaitForTheCopyOfALargerTable(t *testing.T) {
	tier.Integration(t)
	w, bucket := sqlWorkspace(t, ""), mem.New()
	db := servertest.StartPostgres(t).Database(t)
	// The second view is added by an edit, and therefore has a hidden build.
	for _, n := range []string{"1", "2"} {
		db.Exec(strings.ReplaceAll(`create table clicks# (id int primary key); insert into clicks# values (1), (30000);
			create table users# (id int primary key, name text);
			insert into users# select generate_series(1, 30000), 'ann'; analyze`, "#", n))
		options := fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL)
		w.Text += strings.ReplaceAll(`create table clicks# with (`+options+`, table = 'clicks#', inserts_only = true);
			create table users# with (`+options+`, table = 'users#');
			create materialized view v# as select count(name) as n
			from clicks# c left join users# for system_time as of proctime() u on u.id = c.id;`, "#", n)
		// The rate lets checkpoints fall into the copy.
		o := run.Options{Store: bucket, UntilIdle: true, Checkpoint: time.Millisecond, Rate: 20000}
		if _, err := run.Run(t.Context(), w.Job(), o); err != nil {
			t.Fatal(err)
		}
		if got, err := askOnce(t, bucket, "select n from j.v"+n); got != "n 2" {
			t.Errorf("v%s has %q, with the error %v; want two matches", n, got, err)
		}
	}
}

// unlockOnRetry is a log that releases a lock once the job has postponed a copy twice.
type unlockOnRetry struct {
	retries int
	unlock  func()
}

func (u *unlockOnRetry) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "copying a table failed") {
		if u.retries++; u.retries == 2 {
			u.unlock()
		}
	}
	return len(line), nil
}

func TestLookupsWaitForTheCopyOfALockedTable(t *testing.T) {
	tier.Integration(t)
	w, bucket := sqlWorkspace(t, ""), mem.New()
	db := servertest.StartPostgres(t).Database(t)
	db.Exec(`create table clicks (id int primary key); insert into clicks values (1), (2);
		create table users (id int primary key, name text); insert into users values (1, 'ann'), (2, 'bob');
		create table earlier (id int primary key); insert into earlier values (1)`)
	options := fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL)
	w.Text = `create table earlier with (` + options + `, table = 'earlier');
		create materialized view e as select count(*) from earlier;`
	o := run.Options{Store: bucket, UntilIdle: true, Checkpoint: time.Millisecond}
	if _, err := run.Run(t.Context(), w.Job(), o); err != nil {
		t.Fatal(err)
	}

	migration, err := pgx.Connect(t.Context(), db.URL)
	if err == nil { // The job can describe the table, but cannot publish it.
		_, err = migration.Exec(t.Context(), "begin; lock table users in share update exclusive mode")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer migration.Close(t.Context())
	log := &unlockOnRetry{unlock: func() { migration.Close(t.Context()) }}
	w.Text += `create table clicks with (` + options + `, table = 'clicks', inserts_only = true);
		create table users with (` + options + `, table = 'users');
		create materialized view v as select count(name) as n
		from clicks c left join users for system_time as of proctime() u on u.id = c.id;`
	o.Log = slog.New(slog.NewTextHandler(log, nil))
	if _, err := run.Run(t.Context(), w.Job(), o); err != nil {
		t.Fatal(err)
	}
	if got, err := askOnce(t, bucket, "select n from j.v"); got != "n 2" || log.retries < 2 {
		t.Errorf("got %q and the error %v after %d retries; want two matches after two", got, err, log.retries)
	}
}
