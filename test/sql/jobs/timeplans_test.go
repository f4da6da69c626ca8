package jobs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/sqljob"
)

const timeTables = `
	create table e (k int, v int, at timestamptz, watermark for at as at) with (connector = 'file', url = 'e/*.csv');
	create table f (k int, w int, ts timestamptz, watermark for ts as ts) with (connector = 'file', url = 'f/*.csv');
	create table plain (k int, v int, at timestamptz) with (connector = 'file', url = 'e/*.csv');
	create table names (k int, name text) with (connector = 'file', url = 'names.csv');`

// TestTimePlans prints the stateful operators that the queries in testdata/time get, or their errors:
//
//	view [zone=ZONE]    in a view, with the default emit = 'early'
//	final [zone=ZONE]   in a view with emit = 'final'
//
// To update the expected output, run go test ./test/sql/jobs -run TestTimePlans -rewrite.
func TestTimePlans(t *testing.T) {
	path, err := filepath.Abs("testdata/time")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	write(t, "names.csv", "k,name\n")
	for _, folder := range []string{"e", "f"} {
		if err := os.Mkdir(folder, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write(t, "e/1.csv", "k,v,at\n")
	write(t, "f/1.csv", "k,w,ts\n")
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		if err := os.RemoveAll("state"); err != nil {
			t.Fatal(err)
		}
		zone, emit := "UTC", map[string]string{"view": "early", "final": "final"}[d.Cmd]
		d.MaybeScanArgs(t, "zone", &zone)
		script := fmt.Sprintf("set time zone '%s'; %s create materialized view v with (emit = '%s') as %s", zone, timeTables, emit, d.Input)
		if err := start(t, sqljob.Parse("shop.sql", script, nil), false); err != nil {
			message, _, _ := strings.Cut(err.Error(), "\n")
			return message[strings.Index(message, " ")+1:]
		}
		stored, err := checkpoint.PlanOf(open(t).Manifest())
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		for _, n := range stored.Nodes {
			if n.Keeps != nil && !n.IsResult() {
				fmt.Fprintln(&out, describeState(n))
			}
		}
		return out.String()
	})
}

// describeState says whether the rows of a node change, and whether its state is bounded.
func describeState(n *plan.Node) string {
	rows, state := "final", "bounded"
	if n.Changelog {
		rows = "changing"
	}
	for _, r := range n.Keeps {
		if r.Bound == plan.Unbounded {
			state = "unbounded"
		}
	}
	text := fmt.Sprintf("%s: %s rows, %s state", n.Kind, rows, state)
	if n.Join != nil && n.Join.Within != nil {
		text += fmt.Sprintf(", within %s before and %s after", n.Join.Within.Before, n.Join.Within.After)
	}
	return text
}
