package http

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the http connector for SQL.
func Connector() option.Connector {
	return option.Connector{Name: "http", Source: decodeSource, Sink: decodeSink, Metadata: metadataColumns.Names(),
		BatchID: IDColumn}
}

func decodeSource(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		// The listen address, such as 127.0.0.1:8080 or :8080. Ignored on Lambda.
		"listen": &s.Listen,
		// The path that accepts requests. Defaults to /.
		"path":        &s.Path,
		"format":      &s.Format,
		"records":     &s.Records,
		"compression": (*string)(&s.Compression),
		// The columns of the messages. Defaults to the format's schema.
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
		// The endpoint that receives the requests.
		"url": &s.URL,
		// The body format. Defaults to JSON.
		"format": &s.Format,
		// The maximum number of rows per request. JSON defaults to 500 and sends an array, or a
		// bare object if this is 1. Other formats send one row per request.
		"rows": &s.Rows,
		// Headers to send with every request.
		"headers":    &s.Headers,
		"token_file": &s.TokenFile,
		// How long a request may make no progress. Defaults to 30s.
		"timeout": &s.Timeout,
	})
	return option.Sink{Committed: s}
}
