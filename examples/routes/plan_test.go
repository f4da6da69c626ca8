package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var update = flag.Bool("update", false, "write the golden files anew")

// A resumed job is compared with its recorded plan, so the plan may change only if the job does.
func TestPlan(t *testing.T) {
	tier.Integration(t)
	p, err := routes(params{Input: "in.parquet", Output: "out"}).Plan()
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	got = append(got, '\n')
	const golden = "testdata/plan.json"
	if *update {
		if err := os.WriteFile(golden, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the plan differs from %s (go test -update rewrites it):\n%s", golden, got)
	}
}
