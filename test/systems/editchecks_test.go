package systems

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/view"
)

// observe checks what the results show, and returns that. A view that cannot be read yet is missing.
func (c *editTrial) observe() map[string]string {
	shown := map[string]string{"sink": c.db.Rows(answer("table sink"))[0]}
	for _, seen := range c.db.Rows("select answer from seen") {
		if !c.allowed["sink"][seen] {
			c.T.Fatalf("the sink has committed %q, which was never an answer", seen)
		}
	}
	state, err := view.Open(c.Ctx, c.Bucket, "meters")
	if err != nil {
		return shown // the job has not started
	}
	defer state.Close()
	views, err := state.Materialized()
	if err != nil {
		c.T.Fatal(err)
	}
	for _, v := range views {
		copies, err := c.rowsOf(v, v.Schema.Fields())
		if err == nil && v.Name == "pairs" {
			err = c.follow(state, v)
		}
		if err != nil && sabot.KindOf(err) != sabot.Retry {
			c.T.Fatal(err)
		}
		if err != nil {
			continue
		}
		rows := formatAnswer(copies)
		shown[v.Name] = rows
		c.counts["reads of views"]++
		if v.Building != "" {
			c.counts["reads of replaced views"]++
		}
		if c.settled && !c.allowed[v.Name][rows] {
			c.T.Fatalf("the view %s shows %q, but its answers were %q", v.Name, rows, slices.Sorted(maps.Keys(c.allowed[v.Name])))
		}
	}
	return shown
}

// rowsOf returns some columns of a view, in the form of runtest.ApplyStep.
func (c *editTrial) rowsOf(v *view.Materialized, columns []arrow.Field) (map[string]int, error) {
	var names []string
	for _, f := range columns {
		names = append(names, f.Name)
	}
	copies := map[string]int{}
	for batch, err := range v.Scan(c.Ctx, names...) {
		if err != nil {
			return nil, err
		}
		runtest.ApplyStep(copies, &view.Step{Rows: batch})
	}
	return copies, nil
}

// formatAnswer formats the result of rowsOf as answer does.
func formatAnswer(copies map[string]int) string {
	var rows []string
	for row, n := range copies {
		rows = append(rows, strings.Repeat("("+strings.NewReplacer(" ", ",", "null", "").Replace(row)+")", n))
	}
	slices.Sort(rows)
	return "rows" + strings.NewReplacer("(", "[", ")", "]", ",", "|").Replace(strings.Join(rows, ""))
}

// follow resumes the follower of a view, which must arrive at the view's rows.
func (c *editTrial) follow(state *view.View, v *view.Materialized) error {
	if c.followed.Name == "" {
		c.followed = view.Followed{Name: v.Name, Columns: v.Schema.Fields()}
	}
	f := view.NewFollower(state, []view.Followed{c.followed}, 16)
	defer f.Close()
	for {
		step, err := f.Next(c.Ctx)
		if change, ok := errors.AsType[*connectors.ChangeError](err); ok && change.Kind == connectors.Dropped {
			c.counts["follower: renamed columns"]++
			c.followed = view.Followed{}
			clear(c.copies)
			return nil
		}
		if err != nil && v.Building != "" && sabot.KindOf(err) == sabot.Retry {
			return nil // the replaced rows have no log
		}
		if err != nil {
			return err
		}
		if step == nil {
			break
		}
		runtest.ApplyStep(c.copies, step)
		c.followed.From = f.Cursor(0)
		if step.Gap != view.NoGap {
			c.counts["follower: gaps"]++
		} else if !step.Committed.IsZero() {
			c.counts["follower: steps from the log"]++
		}
	}
	if f.View() != state { // it has moved on to a newer checkpoint
		return nil
	}
	want, err := c.rowsOf(v, c.followed.Columns)
	if err == nil && !maps.Equal(c.copies, want) {
		c.T.Fatalf("the follower of %s has the rows %v, want %v", v.Name, c.copies, want)
	}
	c.counts["follower: comparisons"]++
	return err
}

// settle waits until the job runs the current queries, and each result has its answer.
func (c *editTrial) settle() {
	want, difference := map[string]string{}, ""
	for name, query := range c.versions {
		if query != "" {
			want[name] = c.db.Rows(answer(c.expanded(name)))[0]
		}
	}
	tier.Wait(c.T, "the results to settle", func() bool {
		c.supervise()
		manifest := c.Manifest()
		shown := c.observe()
		for name, rows := range want {
			if got, ok := shown[name]; got != rows || !ok {
				difference = fmt.Sprintf("%s has %q, want %q", name, got, rows)
				return false
			}
		}
		difference = fmt.Sprint("the job is still building ", checkpoint.SummarizeBuild(manifest))
		isUnpublished := func(o *pb.Output) bool { return o.Closed }
		return manifest.GetTerm() > c.term && manifest.Build == nil && !slices.ContainsFunc(manifest.Outputs, isUnpublished)
	}, func() string { return difference + "\n" + c.Stuck() })
	c.settled = true
	// From now on, the results show only their current definitions.
	c.observe()
	c.counts["commits of the sink"] += len(c.db.Rows("select x from seen"))
	c.db.Exec("delete from seen; drop schema earlier cascade; create schema earlier")
	c.writes = 0
	for name := range c.shown {
		c.shown[name] = nil
		if c.versions[name] != "" {
			c.shown[name] = []string{c.expanded(name)}
		}
		clear(c.allowed[name])
	}
	c.recordAnswers()
}

// compareWithFreshStart compares the size of the state with that of a new job with the same queries.
func (c *editTrial) compareWithFreshStart() {
	measure := func() int64 {
		c.settle()
		c.stop()
		manifest := c.Manifest()
		for table := range checkpoint.TableSizes(manifest) {
			if !slices.ContainsFunc(manifest.Tables, func(t *pb.Table) bool { return t.Name == table }) {
				c.T.Errorf("the job still has segments of %s", table)
			}
		}
		return checkpoint.StateBytes(manifest)
	}
	// In a small table, the headers of segments would outweigh the rows. These results have many tables.
	c.versions["joined"], c.versions["weights"], c.versions["star"] = "", "", ""
	c.deploy("process")
	c.stop()
	c.Opt.Rate, c.Opt.Memory = 0, 0
	// A lane writes one segment for all its partitions. Between their compactions, some rows would count twice.
	c.Opt.Lanes = maxEditPartitions
	c.db.Exec("insert into orders select i, i % 7, i % 9, i % 5 from generate_series(10000, 100000) i")
	c.recordAnswers()
	c.start()
	edited, editedTables := measure(), checkpoint.TableSizes(c.Manifest())
	c.Fsck()

	c.db.DropSlots()
	c.db.Exec("truncate sink, events; truncate seen")
	c.removeEvent()
	c.addEvent()
	c.settled, c.Bucket, c.term, c.Opt.Partitions = false, mem.New(), 0, 4
	c.followed, c.copies = view.Followed{}, map[string]int{}
	c.start()
	fresh := measure()
	c.T.Logf("the state has %d bytes, and %d after a fresh start", edited, fresh)
	if float64(edited) > 1.3*float64(fresh) {
		c.T.Errorf("the edits have left too much state: %v; a fresh start has %v",
			editedTables, checkpoint.TableSizes(c.Manifest()))
	}
}
