package web

import (
	"net/http"
)

// New returns a server.
func New(o Options) *Server {
	s := &Server{opt: o, mux: http.NewServeMux(), views: map[string]*openView{}, plans: map[string]cachedPlan{}}
	s.queries = make(chan struct{}, queriesAtOnce)
	for pattern, reply := range map[string]func(*http.Request) (any, error){
		"GET /v1/jobs":                            s.jobs,
		"GET /v1/jobs/{job}":                      s.job,
		"GET /v1/jobs/{job}/relations":            s.relations,
		"GET /v1/jobs/{job}/relations/{id}":       s.details,
		"GET /v1/jobs/{job}/views":                s.viewColumns,
		"GET /v1/jobs/{job}/views/{view}/changes": s.changes,
		"GET /v1/jobs/{job}/mirrors":              s.mirroredTables,
		"GET /v1/jobs/{job}/shares":               s.assignments,
		"GET /v1/jobs/{job}/dead-letters":         s.deadLetters,
		"GET /v1/jobs/{job}/output":               s.output,
		"GET /v1/jobs/{job}/state":                s.tables,
		"GET /v1/jobs/{job}/state/{table}":        s.rows,
		"GET /v1/jobs/{job}/query":                s.query,
		"POST /v1/jobs/{job}/views":               s.editViews,
		"POST /v1/jobs/{job}/savepoint":           s.savepoint,
		"POST /v1/jobs/{job}/rescale":             s.rescale,
		"POST /v1/jobs/{job}/drain":               s.drain,
		"POST /v1/jobs/{job}/stop":                s.stop,
	} {
		s.mux.Handle(pattern, s.checked(reply))
	}
	s.mux.Handle("GET /", page())
	return s
}
