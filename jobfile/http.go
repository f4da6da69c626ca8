package jobfile

import (
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/http"
)

func (r *reader) httpSource(n *yaml.Node) connectors.Source {
	var s http.Source
	for _, e := range r.entries(n, "http", "listen", "path", "format", "columns", "token_file", "cert_file", "key_file",
		"id_header", "id_retention", "max_body") {
		switch e.key {
		case "listen":
			s.Listen = r.scalar(e.value, "listen")
		case "path":
			s.Path = r.scalar(e.value, "path")
		case "format":
			s.Format = r.format(e.value)
		case "columns":
			s.Schema = r.columns(e.value)
		case "token_file":
			s.TokenFile = r.scalar(e.value, "token_file")
		case "cert_file":
			s.CertFile = r.scalar(e.value, "cert_file")
		case "key_file":
			s.KeyFile = r.scalar(e.value, "key_file")
		case "id_header":
			s.IDHeader = r.scalar(e.value, "id_header")
		case "id_retention":
			s.IDRetention = r.duration(e.value)
		case "max_body":
			s.MaxBody = int64(r.positive(e.value, "max_body"))
		}
	}
	return s
}

func (r *reader) httpSink(n *yaml.Node) connectors.Sink {
	var s http.Sink
	for _, e := range r.entries(n, "http", "url", "format", "rows", "headers", "token_file", "timeout") {
		switch e.key {
		case "url":
			s.URL = r.scalar(e.value, "url")
		case "format":
			s.Format = r.format(e.value)
		case "rows":
			s.Rows = r.positive(e.value, "rows")
		case "headers":
			s.Headers = map[string]string{}
			for _, h := range r.entries(e.value, "headers") {
				s.Headers[h.key] = r.scalar(h.value, "a header")
			}
		case "token_file":
			s.TokenFile = r.scalar(e.value, "token_file")
		case "timeout":
			s.Timeout = r.duration(e.value)
		}
	}
	return s
}

// positive returns a whole number above 0.
func (r *reader) positive(n *yaml.Node, name string) int {
	v, err := strconv.Atoi(r.scalar(n, name))
	if err != nil || v < 1 {
		r.problem(n, "%s must be a positive number", name)
	}
	return v
}
