package web

import (
	"context"
	"net/http"
	"time"

	"github.com/sabot-stream/sabot/view"
)

// The limits of queries. They are low, because the process may also run the job.
const (
	queryTimeout  = 5 * time.Second // includes the wait for other queries
	queryMemory   = 64 << 20
	queryRows     = 1000
	queryBytes    = 4 << 20
	queryLength   = 16 << 10
	queriesAtOnce = 2
)

var errNoQueries = &failure{http.StatusNotImplemented, "this program was built without SQL: open the page with " +
	"sabot ui --bucket URL, or pass querytab.Answer to run.Queries in the options of run.Main"}

// query answers ?sql=. Without it, the reply only shows that queries are available.
func (s *Server) query(r *http.Request) (any, error) {
	text := r.FormValue("sql")
	switch site := r.Header.Get("Sec-Fetch-Site"); {
	case s.opt.Query == nil:
		return nil, errNoQueries
	case site == "cross-site" || site == "same-site": // they could infer rows from the response time
		return nil, forbidden("other sites cannot send queries")
	case len(text) > queryLength:
		return nil, &failure{http.StatusBadRequest, "the query is too long for the page: use sabot sql"}
	case text == "":
		return Answer{}, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), queryTimeout)
	defer cancel()
	select {
	case s.queries <- struct{}{}:
		defer func() { <-s.queries }()
	case <-ctx.Done():
		return nil, &failure{http.StatusServiceUnavailable, "other queries are running: try again"}
	}
	a, err := s.opt.Query(ctx, view.Query{
		Bucket: s.opt.Bucket,
		Job:    r.PathValue("job"),
		Text:   text,
		Memory: queryMemory,
		Rows:   queryRows,
		Bytes:  queryBytes,
	})
	if err != nil && ctx.Err() != nil {
		err = &failure{http.StatusBadRequest, "the query took longer than " + queryTimeout.String() + ": use sabot sql"}
	}
	return Answer{columnsOf(a.Columns), a.Rows, a.More, a.Warnings}, err
}

// editTimeout bounds the wait for the build of a view. The job continues with it afterwards.
const editTimeout = time.Minute

// editViews runs statements that create or drop client views.
func (s *Server) editViews(r *http.Request) (any, error) {
	if s.opt.Query == nil {
		return nil, errNoQueries
	}
	var in struct{ SQL string }
	if err := decodeAction(r, &in); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), editTimeout)
	defer cancel()
	job := r.PathValue("job")
	a, err := s.opt.Query(ctx, view.Query{Bucket: s.opt.Bucket, Job: job, Text: in.SQL, Memory: queryMemory, Edit: true})
	s.expireView(job)
	return Answer{Warnings: a.Warnings}, err
}
