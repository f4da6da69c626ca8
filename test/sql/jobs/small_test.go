package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// trickle is a job with a few views and a sink, which reads ten rows a second in virtual time.
type trickle struct {
	*testing.T
	bucket  objstore.Bucket
	options run.Options
}

const trickleRows = 2000

func newTrickle(t *testing.T) *trickle {
	t.Chdir(t.TempDir())
	input := []string{"id,shop,item"}
	for i := range trickleRows {
		input = append(input, fmt.Sprintf("%d,%d,%d", i, i%17, i*i%401))
	}
	write(t, "sales.csv", strings.Join(input, "\n")+"\n")
	bucket := mem.New()
	return &trickle{t, bucket, run.Options{Store: bucket, Lanes: 2, Rate: 10}}
}

// run runs the job until the context ends.
func (s *trickle) run(ctx context.Context) error {
	_, err := run.Run(ctx, sqljob.Parse("shop.sql", `
		create table sales (id int, shop int, item int) with (connector = 'file', url = '*.csv', watch = '1s');
		create table copy (id int) with (connector = 'file', url = 'out', format = 'csv');
		create materialized view shops with (history = '1h') as select shop, count(*) as n from sales group by shop;
		create materialized view sizes as
			select n, count(*) as items from (select item, count(*) as n from sales group by item) i group by n;
		create materialized view total as select count(*) as n, sum(id) as ids from sales;
		insert into copy select id from sales`, nil), s.options)
	return err
}

// stopAfter runs the job for some time, and then stops it cleanly.
func (s *trickle) stopAfter(d time.Duration) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), d)
	defer cancel()
	if err := s.run(ctx); !errors.Is(err, context.DeadlineExceeded) {
		s.Fatal(err)
	}
}

func (s *trickle) manifest() *pb.Manifest {
	s.Helper()
	m, _, err := checkpoint.Store{Bucket: s.bucket, Paths: checkpoint.NewPaths("shop")}.Read(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	return m
}

// check compares the views, as of a clause that may be empty, with the first rows of the input.
func (s *trickle) check(asOf string, rows int64) {
	s.Helper()
	db := session.Open(session.Options{Bucket: s.bucket})
	defer db.Close()
	sales := fmt.Sprintf("(select * from 'sales.csv' where id < %d) sales", rows)
	queries := map[string]string{"shops": "select shop, count(*) as n from " + sales + " group by shop"}
	if asOf == "" { // the others have no history
		queries["total"] = "select count(*) as n, sum(id) as ids from " + sales
		queries["sizes"] = "select n, count(*) as items from (select count(*) as n from " + sales +
			" group by item) i group by n"
	}
	for name, query := range queries {
		var got, want strings.Builder
		err := errors.Join(
			db.Session().Run(s.Context(), "view", "select * from shop."+name+asOf+" order by 1", session.CSV(&got)),
			db.Session().Run(s.Context(), "oracle", query+" order by 1", session.CSV(&want)))
		if err != nil || got.String() != want.String() {
			s.Fatalf("after %d rows, %s%s is\n%s\nwant\n%s\nerror: %v", rows, name, asOf, &got, &want, err)
		}
	}
}

func TestASmallCheckpointIsOnePut(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := newTrickle(t)
		counted := fault.Wrap(s.bucket, nil)
		s.options.Store = counted
		started := make(chan int, 1)
		time.AfterFunc(time.Second/2, func() { started <- len(counted.Calls()) })
		s.stopAfter(100 * time.Second)

		puts, byKind, largest := 0, map[string]int{}, int64(0)
		for _, c := range counted.Calls()[<-started:] {
			if c.Op == fault.Put || c.Op == fault.PutIf {
				puts++
				byKind[strings.Split(c.Key, "/")[1]]++
			}
			if c.Op == fault.PutIf {
				largest = max(largest, c.Bytes)
			}
		}
		m := s.manifest()
		t.Logf("%d checkpoints have written %v; the largest manifest has %d KiB", m.Epoch, byKind, largest>>10)
		if ratio := float64(puts) / float64(m.Epoch); ratio > 1.3 || m.Epoch < 100 || largest > 256<<10 {
			t.Errorf("a checkpoint takes %.2f PUTs, want at most 1.3 and a small manifest", ratio)
		}
		if left := checkpoint.InlineBytes(m); left > 0 {
			t.Errorf("the stopped job has %d inline bytes", left)
		}
		s.check("", checkpoint.RowsRead(m))
	})
}

// Readers, fsck and the next process find state, history and unpublished rows in the manifest.
func TestInlineObjectsSurviveKills(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := newTrickle(t)
		var earlier *pb.Manifest
		for _, seconds := range []time.Duration{3, 5, 16} {
			abort := make(chan struct{})
			time.AfterFunc(seconds*time.Second+time.Second/2, func() { close(abort) })
			s.options.Abort = abort
			if err := s.run(t.Context()); !errors.Is(err, run.ErrAborted) {
				t.Fatal(err)
			}
			m := s.manifest()
			report, err := checkpoint.Fsck(t.Context(), s.bucket, "shop")
			if err != nil || !report.OK() || checkpoint.InlineBytes(m) == 0 {
				t.Fatalf("with %d inline bytes, fsck reports %+v, %v", checkpoint.InlineBytes(m), report, err)
			}
			s.check("", checkpoint.RowsRead(m))
			if earlier != nil {
				asOf := " for system_time as of '" + checkpoint.Instant(earlier.CommittedUs) + "'"
				s.check(asOf, checkpoint.RowsRead(earlier))
			}
			earlier = m
		}

		s.options = run.Options{Store: s.bucket, Lanes: 1, UntilIdle: true}
		if err := s.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.check("", trickleRows)
		files, _ := filepath.Glob("out/*.csv")
		var ids []string
		for _, name := range files {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, strings.Fields(string(text))[1:]...)
		}
		published := len(ids)
		slices.Sort(ids)
		if distinct := len(slices.Compact(ids)); published != trickleRows || distinct != trickleRows {
			t.Errorf("the sink has %d rows, %d of them distinct, want %d", published, distinct, trickleRows)
		}
	})
}
