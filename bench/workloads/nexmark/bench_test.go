package nexmark

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/oracle/nexmark"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// asQuery makes the test's binary run a query, as sabot-bench query does.
const asQuery = "NEXMARK_BENCH_AS_QUERY"

func TestMain(m *testing.M) {
	if os.Getenv(asQuery) == "" {
		os.Exit(m.Run())
	}
	if err := RunMeasured(context.Background(), os.Args[1], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Generated events give the same results as their files, which the oracle reads.
func TestGeneratedEvents(t *testing.T) {
	tier.Integration(t)
	t.Setenv(asQuery, "1")
	o := Options{
		Program:    []string{os.Args[0]},
		Queries:    []string{"q4", "q20"},
		Events:     20_000,
		Cores:      1,
		Checkpoint: time.Second,
		Memory:     256,
		Generate:   true,
		Check:      true,
		Figures:    io.Discard,
	}
	if err := Bench(t.Context(), o); err != nil {
		t.Fatal(err)
	}
}

// A query with state has all figures, a right result, and input that a second call uses again.
func TestBench(t *testing.T) {
	tier.Integration(t)
	t.Setenv(asQuery, "1")
	var out bytes.Buffer
	o := Options{
		Program:    []string{os.Args[0]},
		Queries:    []string{"q3", "q18"},
		Events:     20_000,
		Cores:      1,
		Checkpoint: 10 * time.Millisecond,
		Dir:        t.TempDir(),
		JSON:       true,
		Check:      true,
		Figures:    &out,
	}
	if err := Bench(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	for _, q := range o.Queries {
		var l queryResult
		text, err := out.ReadBytes('\n')
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(text, &l); err != nil {
			t.Fatal(err)
		}
		if l.Query != q || l.Correct == nil || !*l.Correct || l.Events != 20_000 || l.Rate <= 0 || l.CPU <= 0 || l.Reading <= 0 || l.Checkpoints == 0 ||
			l.State == 0 || len(l.Requests) == 0 {
			t.Errorf("%s: a figure is missing or wrong: %s", q, text)
		}
	}
	input := filepath.Join(o.Dir, "events-20k", "bid.parquet")
	before, err := os.Stat(input)
	if err != nil {
		t.Fatal(err)
	}
	o.Queries, o.Check = []string{"q2"}, false
	if err := Bench(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	if after, err := os.Stat(input); err != nil || !after.ModTime().Equal(before.ModTime()) {
		t.Errorf("the events were generated again, or are gone: %v", err)
	}
	if strings.Contains(out.String(), "correct") {
		t.Errorf("a result that was not checked is called correct or wrong: %s", out.String())
	}
}

// A result that lacks rows is reported as wrong.
func TestWrongResult(t *testing.T) {
	tier.Integration(t)
	events := &nexmark.Events{Bids: []nexmark.Bid{{Auction: 123, Price: 7}}}
	l := queryResult{Query: "q2"}
	difference, err := l.check(events, t.TempDir())
	if err != nil || l.Correct == nil || *l.Correct || !strings.Contains(difference, "missing: auction=123 price=7") {
		t.Errorf("correct is %v, error %v, difference %q", l.Correct, err, difference)
	}
}

func TestInvalidOptions(t *testing.T) {
	tier.Integration(t)
	err := Bench(t.Context(), Options{Queries: []string{"q99"}, Events: 1, Cores: 0, Checkpoint: time.Second})
	if err == nil || !strings.Contains(err.Error(), `no query "q99"`) || !strings.Contains(err.Error(), "--cores") {
		t.Errorf("got %v, want both mistakes", err)
	}
}

// The base is a script with fixed figures, which tell the two programs apart.
func TestCompareBuilds(t *testing.T) {
	tier.Integration(t)
	t.Setenv(asQuery, "1")
	var out bytes.Buffer
	o := Options{
		Program:    []string{os.Args[0]},
		Base:       filepath.Join(t.TempDir(), "base"),
		Pairs:      2,
		Queries:    []string{"q0"},
		Events:     1000,
		Cores:      1,
		Checkpoint: time.Second,
		JSON:       true,
		Figures:    &out,
	}
	if err := os.WriteFile(o.Base, []byte("#!/bin/sh\necho '{\"seconds\": 4096}'\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Bench(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	got := map[string]comparison{}
	for line := range bytes.Lines(out.Bytes()) {
		var c comparison
		if err := json.Unmarshal(line, &c); err != nil {
			t.Fatal(err)
		}
		got[c.Figure] = c
	}
	if c := got["elapsed s"]; c.Base != 4096 || c.Ratio != c.New/c.Base || c.Lowest <= 0 || c.Highest >= 1 {
		t.Errorf("got %+v, want a base of 4096 s, and a faster run in each pair", c)
	}
}
