package web

import (
	"net/http"
	"slices"

	"github.com/sabot-stream/sabot/internal/control/mirrors"
)

// Mirrors is the reply of GET /v1/jobs/NAME/mirrors. Like all replies, it has no rows of the
// tables.
type Mirrors struct {
	Mirrors []mirrors.Mirror `json:"mirrors"`
}

func (s *Server) mirroredTables(r *http.Request) (any, error) {
	j, err := s.read(r.Context(), r.PathValue("job"), r.FormValue("at"))
	if err != nil {
		return nil, err
	}
	all := j.status.Mirrors
	if r.FormValue("at") == "" { // a savepoint has no verifications
		all = mirrors.WithVerifications(r.Context(), new(s.store(j.name)), j.manifest.GetRun(), all)
	}
	return Mirrors{append([]mirrors.Mirror{}, all...)}, nil
}

// withoutTables returns only the totals of the mirrors.
func withoutTables(all []mirrors.Mirror) []mirrors.Mirror {
	all = slices.Clone(all)
	for i := range all {
		all[i].Tables = nil
	}
	return all
}
