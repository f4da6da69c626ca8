package checkpoint

import (
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Each view, sink and mirrored table has a record in the manifest. Its id stands for the rows of
// one definition, whatever their name. Changed removes the records of the results that start empty,
// and RecordResults adds the missing ones.

// RecordOf returns the record of the view or sink with an operator of the manifest's plan, or nil.
func RecordOf(manifest *pb.Manifest, operator string) *pb.Result {
	return find(manifest.GetResults(), func(r *pb.Result) bool { return r.Operator == operator && !hasFailed(r) })
}

// RecordOfView returns the record of the view with a name, which may have failed, or nil.
func RecordOfView(manifest *pb.Manifest, name string) *pb.Result {
	return find(manifest.GetResults(), func(r *pb.Result) bool { return r.Name == name && !r.Sink })
}

// RecordResults gives each result of p a record in the first manifest of a term, and removes all
// others. p must be its plan.
func RecordResults(manifest *pb.Manifest, p *plan.Plan) {
	known := map[string]*pb.Result{}
	for _, r := range manifest.Results {
		if !hasFailed(r) {
			known[r.Operator] = r
		}
	}
	names := p.ResultNames()
	manifest.Results = nil
	for _, n := range p.Nodes {
		name, isResult := names[n.Name]
		if !isResult {
			continue
		}
		r := known[n.Name]
		if r.GetId() == 0 {
			// A clone counts its terms from 1 again, but has another run.
			id := xxh3.HashString(fmt.Sprint(manifest.Run, "/", manifest.Term, "/", n.Name))
			r = &pb.Result{Id: id, Name: name, Operator: n.Name, Sink: n.Sink != nil, Rows: r.GetRows()}
		}
		if r.Name != name { // a subscriber of this name has had the rows of another view
			refuseEarlierCursors(manifest, n.Name)
			r.Name = name
		}
		manifest.Results = append(manifest.Results, r)
	}
	recordViews(manifest, p)
	for _, m := range p.Mirrors {
		for _, t := range m.Copied() {
			if !t.Dropped {
				manifest.Results = append(manifest.Results, tableRecord(m.Name, t, known[t.Sink]))
			}
		}
	}
}

// tableRecord returns the record of a mirrored table. was is its earlier record, or nil. The id
// changes with each copy, but not with the run, so that a program can supply a lost definition.
func tableRecord(mirror string, t plan.MirrorTable, was *pb.Result) *pb.Result {
	r := &pb.Result{Name: t.Source, Operator: t.Sink, Sink: true, Mirror: mirror}
	r.Id = xxh3.HashString(fmt.Sprint(t.Sink, "/", t.Copies))
	r.Failures, r.FailedUs = was.GetFailures(), was.GetFailedUs()
	if t.Problem != "" {
		r.Failure = &pb.ResultFailure{Error: storable(t.Problem)}
	}
	return r
}

// endResults removes the records of the results whose rows a new plan has not kept.
func endResults(old, next *pb.Manifest, kept map[string]bool) {
	startsEmpty := map[string]bool{}
	for _, t := range slices.Concat(old.Tables, next.Tables) {
		startsEmpty[t.Operator] = startsEmpty[t.Operator] || !kept[t.Name]
	}
	for _, operator := range next.Build.GetResults() { // a sink may have no table
		startsEmpty[operator] = startsEmpty[operator] || !Building(old, operator)
	}
	next.Results = slices.DeleteFunc(next.Results, func(r *pb.Result) bool {
		return startsEmpty[r.Operator] || hasFailed(r) // see RecordFailures
	})
}
