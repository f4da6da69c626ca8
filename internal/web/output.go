package web

import (
	"net/http"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// output replies with each sink's latest rows. It reads the bucket, because status replies omit them.
func (s *Server) output(r *http.Request) (any, error) {
	j, err := s.readStored(r.Context(), r.PathValue("job"), r.FormValue("at"))
	if err != nil {
		return nil, err
	}
	p, err := s.planOf(r.Context(), j)
	if err != nil {
		return nil, err
	}
	out := Output{Checkpoint: j.manifest.Epoch, Sinks: []SinkRows{}}
	for _, n := range p.Nodes {
		if n.Sink == nil {
			continue
		}
		sink := SinkRows{Name: n.Name, Location: locationOf(j.manifest, n.Name, n.Sink.Identity),
			Columns: []Column{}, Strings: [][]string{}}
		for _, l := range j.manifest.Latest {
			if l.Sink == n.Name {
				sink.add(l)
			}
		}
		out.Sinks = append(out.Sinks, sink)
	}
	return out, nil
}

func (s *SinkRows) add(l *pb.LatestRows) {
	s.At = checkpoint.Instant(l.AtUs)
	for i := range min(len(l.Names), len(l.Types)) {
		s.Columns = append(s.Columns, Column{l.Names[i], l.Types[i]})
	}
	for _, row := range slices.Backward(l.Rows) {
		s.Strings, s.Retractions = append(s.Strings, row.Cells), append(s.Retractions, row.Retraction)
	}
}
