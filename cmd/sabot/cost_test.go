package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/internal/cli/cost"
	"github.com/sabot-stream/sabot/internal/control/telemetry"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestCost(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		want []string
	}{
		{"--event-rate 1000 --on lambda", 0, []string{"lambda", "CloudWatch: alarms", "S3: requests for state"}},
		{"--event-rate 1000000", 0, []string{"Lambda: 14 tasks", "S3: requests of tasks"}},
		{"--event-rate 1000000 --max-workers 1", 0, []string{"too many for a function", "ecs", "Fargate Spot: 6 workers"}},
		{"--event-rate 1000 --on ecs --json", 0, []string{`"on":"ecs"`}},
		{"--event-rate 1 --notifications --kms --secrets 5", 0, []string{"SQS", "IPv4", "KMS", "$2.80"}},
		{"--event-rate 10 --tables 50 --size 20GB", 0, []string{"commits of Iceberg", "storage of", "5 of 50 tables"}},
		{"--event-rate 10 --tables 50 --on lambda --json", 0, []string{`"first_copy_dollars"`}},
		{"--event-rate 10 --state-size 1.2GB", 0, []string{"a disk of 2400 MB", "compactions", "of the state"}},
		{"--event-rate 10 --state-size much", 2, []string{"such as 2GB"}},
		{"--event-rate 10 --disk 100", 2, []string{"between 512 and 10240"}},
		{"--event-rate 0 --sql-servers 2 --query-rate 1", 0, []string{"2 SQL servers", "requests of the SQL server"}},
		{"--event-rate 0 --subscribed --on lambda", 0, []string{"1 SQL server"}},
		{"--event-rate 10 --postgres --network endpoints", 0, []string{"0.25 vCPU", "endpoint for Secrets Manager"}},
		{"--event-rate 10 --postgres --files 5000", 0, []string{"listing the input"}},
		{"--event-rate 10M --network nat", 0, []string{"too many for a task", "NAT gateway"}},
		{"--event-rate 10 --size 20GB", 2, []string{"needs --tables"}},
		{"--event-rate 1 --list-every 0s", 1, []string{"must be positive"}},
		{"--event-rate=-1", 2, []string{"--event-rate: \"-1\" is not a number per second"}},
		{"--event-rate 1 --on mars", 2, []string{"lambda"}},
	} {
		var out bytes.Buffer
		if code := run(context.Background(), append([]string{"cost"}, strings.Fields(c.args)...), &out, &out); code != c.code {
			t.Errorf("sabot cost %s exited with %d, want %d:\n%s", c.args, code, c.code, out.String())
		}
		for _, want := range c.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("sabot cost %s does not print %q:\n%s", c.args, want, out.String())
			}
		}
	}
}

func TestCostDefaults(t *testing.T) {
	var c costCmd
	command.Parse(&c, []string{"--event-rate=0"}, t.Output(), t.Output())
	if job, err := c.job(); err != nil || !reflect.DeepEqual(job, cost.Default()) {
		t.Errorf("the flags default to %+v, %v, want %+v", job, err, cost.Default())
	}
}

func TestCostOfAJob(t *testing.T) {
	t.Chdir(t.TempDir())
	script := `CREATE TABLE t (k int) WITH (connector = 'file', url = '*.csv', watch = '1s');
		CREATE MATERIALIZED VIEW v AS SELECT k, count(*) FROM t GROUP BY k;`
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(line string, code int, want string) {
		t.Helper()
		out, got := callProgram(t, line)
		if got != code || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Fatalf("sabot %s exited with %d, want %d and %q:\n%s", line, got, code, want, out)
		}
	}
	expect("cost", 2, "expected --event-rate, or a job")
	write("shop.sql", script)
	write("1.csv", "k\n1\n2\n")
	expect("run shop.sql --until-idle", 0, "")
	expect("cost shop --event-rate 5", 0, "Job shop has")
	expect("cost shop --event-rate 5 --state-size 2GB", 0, "disk = 4000")

	// The rate comes from the history, which would take a real job too long to fill.
	store := checkpoint.Store{Paths: checkpoint.NewPaths("shop"), Clock: clock.Real()}
	var err error
	if store.Bucket, err = openBucket(t.Context(), ".sabot"); err != nil {
		t.Fatal(err)
	}
	defer store.Bucket.Close()
	for _, c := range []struct {
		samples []*pb.Sample
		code    int
		want    string
	}{
		{[]*pb.Sample{{ToUs: 1e6}}, 2, "too few checkpoints"},
		{[]*pb.Sample{{ToUs: 1e6}, {FromUs: 60e6, ToUs: 61e6, RowsIn: 600}}, 0, "10 events per second"},
	} {
		manifest, version, err := store.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		manifest.History.Samples = c.samples
		manifest.Nonce = ""
		if _, err := store.Commit(t.Context(), manifest, version); err != nil {
			t.Fatal(err)
		}
		expect("cost", c.code, c.want)
	}
}

func TestCostCountsTheShufflesOfAJob(t *testing.T) {
	tier.Integration(t)
	price := func(query string) float64 {
		t.Chdir(t.TempDir())
		script := "CREATE TABLE t (a int, b int) WITH (connector = 'file', url = 't.csv'); CREATE MATERIALIZED VIEW v AS "
		err := errors.Join(os.WriteFile("shop.sql", []byte(script+query), 0o644),
			os.WriteFile("t.csv", []byte("a,b\n1,2\n3,4\n"), 0o644))
		if out, code := callProgram(t, "run shop.sql"); err != nil || code != 0 {
			t.Fatal(err, out)
		}
		out, _ := callProgram(t, "cost shop --event-rate 500k --on ecs --json")
		var got []estimate
		if err := json.Unmarshal([]byte(out), &got); err != nil {
			t.Fatal(err, out)
		}
		isOther := func(i cost.Item) bool { return i.Name != "S3: shuffle objects" }
		return cost.Total(slices.DeleteFunc(got[0].Items, isOther))
	}
	const once = "SELECT a, max(b) b FROM t GROUP BY a"
	one, two := price(once), price("SELECT b, count(*) FROM ("+once+") GROUP BY b")
	if one == 0 || two != 2*one {
		t.Errorf("one shuffle costs $%.2f, and two cost $%.2f", one, two)
	}
}

func TestCostMeasuresRequests(t *testing.T) {
	process := telemetry.New("shop", clock.Real(), func() telemetry.State { return telemetry.State{} }, nil)
	metrics := process.Handler(false, nil)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, op := range append(slices.Clone(metered.Ops), metered.GetRange, metered.GetRange, metered.GetRange) {
			process.Observe(metered.Call{Op: op, Outcome: metered.OK})
		}
		metrics.ServeHTTP(w, r)
	}))
	defer server.Close()
	out, code := callProgram(t, "cost --event-rate 1 --on ecs --json --measure-for 1ms --metrics "+server.URL)
	var got []estimate
	if err := json.Unmarshal([]byte(out), &got); err != nil || code != 0 {
		t.Fatalf("exit code %d, %v:\n%s", code, err, out)
	}
	r := got[0].Measured
	if r == nil || r.Writes == 0 || r.Reads != 2*r.Writes || got[0].MeasuredDollars != r.Dollars() {
		t.Errorf("got %s, want the price of six reads for every three writes", out)
	}
	out, code = callProgram(t, "cost --event-rate 1 --metrics "+server.URL+"/x")
	if code != 1 || !strings.Contains(out, "404") {
		t.Errorf("a wrong address gives the exit code %d:\n%s", code, out)
	}
}
