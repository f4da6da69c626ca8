package view

import "github.com/sabot-stream/sabot/checkpoint"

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
		m := &Materialized{Name: r.Name, view: v, snap: s}
		m.Failure = checkpoint.FailureForReaders(s.manifest, r)
		m.Query, m.Comments = job.Script.QueryOf(r.Name), job.Script.CommentsOn(r.Name)
		if err := m.chooseRows(r, nil); err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}
