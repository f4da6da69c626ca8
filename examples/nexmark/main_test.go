package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/nexmarkgen"
	"github.com/sabot-stream/sabot/connectors/file"
	source "github.com/sabot-stream/sabot/connectors/nexmark"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/oracle/nexmark"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var kills = flag.Int("kills", 2, "how often each query is killed")

// asProgram makes the test's binary behave as the command itself, so that it can be killed.
const asProgram = "NEXMARK_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
	}
	os.Exit(m.Run())
}

// inputs are data of which one covers a few minutes around midnight, and the other all kinds of hours.
var inputs = map[string]source.Source{
	"minutes": {Events: 10_000, Seed: 1, Rate: 40, Start: time.Date(2024, 2, 28, 23, 57, 1, 0, time.UTC)},
	"hours":   {Events: 10_000, Seed: 2, Rate: 0.2, Start: time.Date(2024, 2, 28, 18, 40, 0, 0, time.UTC)},
}

// Every query publishes the rows that its oracle computes, for any number of partitions, and also if it is
// killed on the way.
func TestQueries(t *testing.T) {
	tier.Integration(t)
	names := queries.Names()
	if len(names) == 0 {
		t.Fatal("there are no queries")
	}
	tried, killed := 0, 0
	for name, from := range inputs {
		dir := t.TempDir()
		if err := nexmarkgen.Generate(t.Context(), from, dir, file.Parquet); err != nil {
			t.Fatal(err)
		}
		events, err := nexmark.Read(dir)
		if err != nil {
			t.Fatal(err)
		}
		undisturbed, disturbed := "1", "8"
		if name == "hours" {
			undisturbed, disturbed = disturbed, undisturbed
		}
		for _, q := range names {
			t.Run(name+"/"+q, func(t *testing.T) {
				if name == "hours" {
					tier.Full(t)
				}
				r := newTrial(t, q, dir, "--partitions", undisturbed)
				r.finish()
				r.check(events)
				r = newTrial(t, q, dir, "--partitions", disturbed, "--checkpoint", "20ms")
				rate := r.rows(events) / 2 // so that all of them take two seconds
				for i := range *kills {
					tried++
					if r.kill(3+4*i, rate) {
						killed++
					}
				}
				r.finish()
				r.check(events)
				before := r.published()
				r.finish() // has ended, and changes nothing
				if after := r.published(); !slices.Equal(before, after) {
					t.Errorf("another start changed the files from %v to %v", before, after)
				}
			})
		}
	}
	if killed < tried/2 {
		t.Errorf("only %d of %d times, a query was killed before it had ended", killed, tried)
	}
}

func TestUnknownQuery(t *testing.T) {
	tier.Integration(t)
	r := newTrial(t, "q99", t.TempDir())
	out, err := r.command().CombinedOutput()
	if err == nil || !strings.Contains(string(out), `no query "q99"; the queries are q0, q1,`) {
		t.Errorf("%v, and prints:\n%s", err, out)
	}
}

// trial is a query with its own bucket and output.
type trial struct {
	t     *testing.T
	query string
	dir   string
	flags []string
}

func newTrial(t *testing.T, query, events string, flags ...string) *trial {
	dir := t.TempDir()
	return &trial{t, query, dir, append(flags, "--query", query, "--events-dir", events, "--output", filepath.Join(dir, "out"),
		"--bucket", filepath.Join(dir, "bucket"))}
}

func (r *trial) command(flags ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.t.Context(), os.Args[0], append(flags, r.flags...)...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	return cmd
}

// finish runs the query to its end.
func (r *trial) finish() {
	r.t.Helper()
	if out, err := r.command().CombinedOutput(); err != nil {
		r.t.Fatalf("%s: %v\n%s", r.query, err, out)
	}
}

// rows returns the number of rows that the query reads.
func (r *trial) rows(events *nexmark.Events) int {
	p, err := queries.Job(queries.Params{Query: r.query}).Plan()
	if err != nil {
		r.t.Fatal(err)
	}
	rows := 0
	for _, n := range p.Nodes {
		rows += map[string]int{"person": len(events.Persons), "auction": len(events.Auctions), "bid": len(events.Bids)}[n.Name]
	}
	return rows
}

// kill starts the query, which reads so many rows per second, and kills it after some checkpoints. It
// reports whether the query was still running.
func (r *trial) kill(checkpoints, rate int) bool {
	r.t.Helper()
	cmd := r.command("--rate", strconv.Itoa(rate))
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // returns the kill as an error
		close(ended)
	}()
	for last := r.committed(); checkpoints > 0; {
		select {
		case <-ended:
			return false
		case <-time.After(time.Millisecond):
		}
		if now := r.committed(); !bytes.Equal(now, last) {
			last = now
			checkpoints--
		}
	}
	_ = cmd.Process.Kill() // fails if the query has just ended
	<-ended
	return !cmd.ProcessState.Exited()
}

// committed returns the job's manifest, which every checkpoint replaces.
func (r *trial) committed() []byte {
	body, err := os.ReadFile(filepath.Join(r.dir, "bucket", "nexmark-"+r.query, "CURRENT"))
	if err != nil {
		return nil // there is none yet
	}
	return body
}

// published returns the names of all files in the output folder, with their sizes and times.
func (r *trial) published() (files []string) {
	r.t.Helper()
	err := filepath.Walk(filepath.Join(r.dir, "out"), func(path string, f os.FileInfo, err error) error {
		if err == nil && !f.IsDir() {
			files = append(files, fmt.Sprint(path, f.Size(), f.ModTime()))
		}
		return err
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return files
}

func (r *trial) check(events *nexmark.Events) {
	r.t.Helper()
	difference, err := events.Check(r.query, filepath.Join(r.dir, "out"))
	if err != nil {
		r.t.Fatal(err)
	}
	if difference != "" {
		r.t.Fatalf("the result of %s is wrong:\n%s", r.query, difference)
	}
}
