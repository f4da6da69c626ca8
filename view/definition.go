package view

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// definition holds everything about a job's tables that only an edit can change. It is immutable,
// and successive checkpoints share it.
type definition struct {
	digest []byte // as in pb.DefinitionRef
	plan   *plan.Plan
	tables []*table
	timed  map[*plan.Node]bool // the sources that have a watermark
}

// definitionOf returns the definition of a checkpoint. earlier is that of any other, or nil.
func definitionOf(manifest *pb.Manifest, earlier *definition) (*definition, error) {
	digest := manifest.Definition.GetDigest()
	if earlier != nil && digest != nil && bytes.Equal(digest, earlier.digest) {
		return earlier, nil
	}
	job, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return nil, err
	}
	d := &definition{digest: digest, plan: job, timed: map[*plan.Node]bool{}}
	nodes := make(map[string]*plan.Node, len(job.Nodes))
	for _, n := range job.Nodes {
		nodes[n.Name] = n
		if n.Source != nil && job.WatermarksOf(n).Timed() {
			d.timed[n] = true
		}
	}
	for _, t := range manifest.Tables {
		n := nodes[t.Operator]
		if n == nil {
			return nil, base.WithKind(base.Corrupt,
				fmt.Errorf("table %q of job %s belongs to operator %q, which is not in the job's plan", t.Name,
					manifest.Job, t.Operator))
		}
		x, err := newTable(t, n, job.Layouts)
		if err != nil {
			return nil, fmt.Errorf("table %q of job %s: %w", t.Name, manifest.Job, err)
		}
		if x.published != nil {
			x.node = n
			x.query = job.Script.QueryOf(x.View)
			x.comments = job.Script.CommentsOn(x.View)
			x.warnings = job.StateWarningsOf(n)
			x.relation = relationOf(job, x.View)
		}
		if n.Index != nil {
			_, of := job.IndexInputs(n)
			x.index, x.indexed = n.Index, of.Name
			x.unique = job.UniqueCheckOf(n)
		}
		d.tables = append(d.tables, x)
	}
	return d, nil
}

// tablesAt returns the tables as of a checkpoint with this definition, in the checkpoint's order.
func (d *definition) tablesAt(manifest *pb.Manifest) []*table {
	var labels []*pb.EnumLabel
	for _, o := range manifest.Operators {
		labels = append(labels, o.Labels...)
	}
	omissions := checkpoint.OmissionsOf(manifest, d.plan)
	tables := slices.Clone(d.tables)
	for i, t := range tables {
		if t.published == nil {
			continue
		}
		t = new(*t)
		t.Omitted, t.repaired = omissions.From(t.node)
		t.watermark = d.watermarkOf(manifest, t)
		t.labels = slices.Concat(checkpoint.OperatorOf(manifest, t.Operator).GetLabels(), labels)
		tables[i] = t
	}
	return tables
}
