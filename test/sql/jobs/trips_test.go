package jobs_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// remoteJob is a job whose state, input and output are behind one network. It must be used in a
// synctest bubble.
type remoteJob struct {
	*testing.T
	*fault.Network
	state   objstore.Bucket
	buckets map[string]objstore.Bucket // by the host of their URLs
	script  string
}

// newRemoteJob returns a job with a view and a sink for each of its tables. It has run once.
func newRemoteJob(t *testing.T, tables int) *remoteJob {
	j := &remoteJob{T: t, Network: fault.NewNetwork(fault.Fixed(10 * time.Millisecond))}
	j.state, j.buckets = j.Bucket(mem.New()), map[string]objstore.Bucket{}
	for i := range tables {
		j.buckets[fmt.Sprint("in", i)], j.buckets[fmt.Sprint("out", i)] = j.Bucket(mem.New()), j.Bucket(mem.New())
		j.script += fmt.Sprintf(`create table t%[1]d (k int) with (connector = 'file', url = 'test://in%[1]d/*.csv', watch = '1m');
			create materialized view v%[1]d as select k, count(*) from t%[1]d group by k;
			create table s%[1]d (k int) with (connector = 'file', url = 'test://out%[1]d', format = 'csv');
			insert into s%[1]d select k from t%[1]d;`, i)
		j.add(fmt.Sprint("in", i), "1.csv")
	}
	j.run()
	return j
}

func (j *remoteJob) add(bucket, file string) {
	if err := j.buckets[bucket].Put(j.Context(), file, []byte("k\n1\n2\n")); err != nil {
		j.Fatal(err)
	}
}

func (j *remoteJob) context() context.Context {
	return bucketurl.With(j.Context(), objstore.Scheme{Name: "test",
		Open: func(_ context.Context, at objstore.Location) (objstore.Bucket, error) { return j.buckets[at.Name], nil }})
}

func (j *remoteJob) run() {
	j.Reset()
	o := run.Options{Store: j.state, UntilIdle: true, Lanes: 1, Partitions: 1, Notice: func(string) {}}
	if _, err := run.Run(j.context(), sqljob.Parse("shop.sql", j.script, nil), o); err != nil {
		j.Fatal(err)
	}
}

func (j *remoteJob) invoke() {
	j.Reset()
	o := run.Options{Store: j.state, Lanes: 1, Notice: func(string) {}}
	if _, err := run.Invoke(j.context(), sqljob.Parse("shop.sql", j.script, nil), o); err != nil {
		j.Fatal(err)
	}
}

// wantTrips checks the trips of those requests since the last Reset that count.
func (j *remoteJob) wantTrips(what string, most int, counts func(fault.Request) bool) {
	j.Helper()
	requests := slices.DeleteFunc(j.Requests(), func(r fault.Request) bool { return !counts(r) })
	if trips := fault.Trips(requests); trips > most || trips == 0 {
		var log strings.Builder
		for _, r := range requests {
			fmt.Fprintln(&log, r.Began.Sub(requests[0].Began), r.Op, r.Key)
		}
		j.Errorf("%s takes %d trips, want at most %d:\n%s", what, trips, most, &log)
	}
}

func anyRequest(fault.Request) bool { return true }

// The trips of a start do not depend on the number of sources and sinks.
func TestTripsOfStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newRemoteJob(t, 3)
		j.run()
		requests := j.Requests()
		commit := requests[slices.IndexFunc(requests, func(r fault.Request) bool {
			return r.Op == fault.PutIf && strings.HasSuffix(r.Key, "CURRENT")
		})]
		// Two for the lease, and one each for the manifest, the sinks, the listings, the owners and
		// the commit.
		j.wantTrips("a start", 7, func(r fault.Request) bool { return !r.Ended.After(commit.Ended) })

		// One each for the manifest, the plan, the sinks, the listings, the owners and the pulse.
		j.invoke()
		j.wantTrips("a cold and idle invocation", 6, anyRequest)
	})
}

// A reader waits for all requests of the invocation that it has woken.
func TestTripsOfWokenInvocations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &remoteJob{T: t, Network: fault.NewNetwork(fault.Fixed(10 * time.Millisecond))}
		j.state, j.buckets = j.Bucket(mem.New()), map[string]objstore.Bucket{"in": mem.New()}
		j.script = `create table t (k int) with (connector = 'file', url = 'test://in/*.csv', watch = '1m');
			create materialized view v as select k, count(*) from t group by k`
		j.add("in", "0.csv")
		j.run()
		o := run.Options{Store: j.state, Lanes: 1, Notice: func(string) {}, Plans: &checkpoint.Cache{}, Woken: true,
			WakeAlias: "arn:wake"}
		const invocations = 40
		var trips []int
		for i := 1; i <= invocations; i++ {
			j.add("in", fmt.Sprint(i, ".csv"))
			j.Reset()
			if _, err := run.Invoke(j.context(), sqljob.Parse("shop.sql", j.script, nil), o); err != nil {
				t.Fatal(err)
			}
			requests := j.Requests()
			var commit fault.Request
			for _, r := range requests {
				if r.Op == fault.PutIf && strings.HasSuffix(r.Key, "CURRENT") {
					commit = r
				}
			}
			j.wantTrips("the commit", 6, func(r fault.Request) bool { return !r.Ended.After(commit.Ended) })
			trips = append(trips, fault.Trips(requests))
		}
		// One each for the manifest, the check of BACKUP and the commit. Only a few also compact.
		slices.Sort(trips)
		if trips[invocations*3/4] > 3 {
			t.Errorf("the invocations take %v trips", trips)
		}
		db := session.Open(session.Options{Bucket: j.state})
		defer db.Close()
		if got := runOnce(t, db.Session(), "select count from shop.v"); got != "count\n41\n41\n" {
			t.Errorf("the query gives %q", got)
		}
	})
}

func TestTripsOfQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newRemoteJob(t, 1)
		db := session.Open(session.Options{Bucket: j.state})
		defer db.Close()
		query := func() {
			j.Reset()
			if got := runOnce(t, db.Session(), "select count from shop.v0"); got != "count\n1\n1\n" {
				t.Errorf("the query gives %q", got)
			}
		}
		query()
		j.wantTrips("the first query", 3, anyRequest) // the manifest, the plan, and the rows with the job's health
		time.Sleep(time.Minute)
		query()
		j.wantTrips("a later query", 2, anyRequest)
	})
}
