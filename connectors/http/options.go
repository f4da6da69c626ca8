package http

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the http connector for job files.
func Connector() option.Connector {
	return option.Connector{Name: "http", Source: decodeSource, Sink: decodeSink}
}

func decodeSource(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		"listen":       &s.Listen,
		"path":         &s.Path,
		"format":       &s.Format,
		"records":      &s.Records,
		"compression":  (*string)(&s.Compression),
		"columns":      &s.Schema,
		"token_file":   &s.TokenFile,
		"cert_file":    &s.CertFile,
		"key_file":     &s.KeyFile,
		"id_header":    &s.IDHeader,
		"id_retention": &s.IDRetention,
		"max_body":     &s.MaxBody,
	})
	return s
}

func decodeSink(v option.Value) option.Sink {
	var s Sink
	v.Decode(option.Fields{
		"url":        &s.URL,
		"format":     &s.Format,
		"rows":       &s.Rows,
		"headers":    &s.Headers,
		"token_file": &s.TokenFile,
		"timeout":    &s.Timeout,
	})
	return option.Sink{Committed: s}
}
