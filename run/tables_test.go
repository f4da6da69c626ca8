package run

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
)

// A cluster looks rows up in a table whose file gets a column and a row while the job runs. Neither is a change of
// the job, so the next coordinator and a new worker continue it.
func TestTableGrowsWhileClusterRuns(t *testing.T) {
	path := filepath.Join(t.TempDir(), "meters.csv")
	write := func(head, more string) {
		var text strings.Builder
		text.WriteString("id,name" + head + "\n")
		for m := range meters {
			fmt.Fprintf(&text, "%d,m%02d%s\n", m, m, more)
		}
		if err := os.WriteFile(path, []byte(text.String()), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	write("", "")
	l := newLedger(t)
	c := newCluster(t, func() *sabot.Job {
		job := sabot.NewJob("meters")
		named := measuresOf(job, metering{}).
			Lookup("names", sabot.TableOf(file.Source{URL: path}), sabot.On("meter", "name"),
				sabot.Columns(sabot.Col("at"), sabot.Col("names.name").As("meter"), sabot.Col("value")))
		sumMeters(l, named)
		return job
	})
	c.worker("first")
	co := c.coordinator()
	c.wait(co, "three checkpoints", func(m *pb.Manifest) bool { return m.Epoch >= 3 })
	write(",area", ",hall")
	co.kill()
	c.worker("second")
	co = c.coordinator()
	<-co.ended
	if co.err != nil || !co.res.Finished || co.res.RowsRead != meterSplits*meterRows {
		t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
	}
	c.wg.Wait()
	l.check()
	c.fsck()
}

// The command plan shows a job with a table, whose columns it has to find first.
func TestPlanWithTable(t *testing.T) {
	path := filepath.Join(t.TempDir(), "meters.csv")
	if err := os.WriteFile(path, []byte("name,area\nm01,hall\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	job := sabot.NewJob("meters")
	measuresOf(job, metering{}).Lookup("areas", sabot.TableOf(file.Source{URL: path}), sabot.On("meter", "name"),
		sabot.Columns(sabot.Col("area"))).Sink("out", ignored[struct{ Area string }]())
	var out strings.Builder
	if _, err := showPlan(t.Context(), jobcmd.Plan{}, Options{Bucket: t.TempDir()}, &out, job); err != nil {
		t.Fatal(err)
	}
	if want := "  lookup    areas -> area utf8\n"; !strings.Contains(out.String(), want) {
		t.Errorf("the plan is\n%s\nand should contain\n%s", out.String(), want)
	}
}
