package view

import (
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// failedViews returns the views that the job has set aside. Its plan lacks their operators.
func (v *View) failedViews(s *version) (all []*Materialized, _ error) {
	if !checkpoint.HasFailedResults(s.manifest) {
		return nil, nil
	}
	job, err := checkpoint.PlanOf(s.manifest)
	if err != nil {
		return nil, err
	}
	for _, r := range checkpoint.FailedResults(s.manifest) {
		if r.Sink {
			continue
		}
		rows := r.Failure.Rows
		t, err := replacedTable(rows)
		if err != nil {
			return nil, err
		}
		m := &Materialized{Name: r.Name, ID: rows.Id, view: v, snap: s}
		m.Failure = checkpoint.FailureForReaders(s.manifest, r.Failure)
		m.Query, m.Comments = job.Script.QueryOf(r.Name), job.Script.CommentsOn(r.Name)
		if rows.Stage != nil {
			m.Earlier = &Earlier{rows.Epoch, time.UnixMicro(rows.CommittedUs), rows.Id != r.Id}
			size := checkpoint.TableSizes(&pb.Manifest{Stages: []*pb.Stage{rows.Stage}})[t.holder]
			m.Rows, m.Bytes = size.Rows, size.Bytes
		}
		m.use(t)
		all = append(all, m)
	}
	return all, nil
}
