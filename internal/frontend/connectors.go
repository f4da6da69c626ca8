package frontend

import (
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/connectors/iceberg"
	"github.com/sabot-stream/sabot/connectors/iceberg/glue"
	"github.com/sabot-stream/sabot/connectors/jobview"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/connectors/kinesis"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/connectors/stdout"
	"github.com/sabot-stream/sabot/connectors/tick"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/jsonschema"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry"
	glueschemas "github.com/sabot-stream/sabot/formats/registry/glue"
)

// Connectors lists the connectors that a job file or SQL can name.
var Connectors = []option.Connector{
	file.Connector(avro.Files{}),
	kafka.Connector(),
	postgres.Connector(),
	mysql.Connector(),
	iceberg.Connector(glue.Catalog{}),
	http.Connector(),
	kinesis.Connector(),
	stdout.Connector(),
	tick.Connector(),
	jobview.Connector(),
}

// Formats lists the formats by name. Connectors must not import the list, or every Go job
// would link Avro and Protobuf.
var Formats = map[string]func(option.Value) formats.Format{
	"lines":  withoutOptions(formats.Lines{}),
	"binary": withoutOptions(formats.Binary{}),
	"raw":    withoutOptions(formats.Raw{}),
	"json": func(v option.Value) formats.Format {
		var s jsonschema.Registered
		v.Decode(option.Fields{
			// A registry with Confluent's API, for JSON Schema.
			"registry": func(v option.Value) { setRegistry(v, &s.Registry, decodeRegistry(v)) },
			// AWS Glue's schema registry: its name, or the options below.
			"glue":    func(v option.Value) { setRegistry(v, &s.Registry, decodeGlue(v)) },
			"subject": &s.Subject,
			"create":  &s.Create,
		})
		if s == (jsonschema.Registered{}) {
			return formats.JSON{}
		}
		return formats.JSON{Schema: s}
	},
	"csv": func(v option.Value) formats.Format {
		var f formats.CSV
		v.Decode(option.Fields{"comma": &f.Comma, "null": &f.Null})
		return f
	},
	"avro": func(v option.Value) formats.Format {
		var f avro.Format
		v.Decode(option.Fields{
			// A schema registry with Confluent's API: its URL, or the options below.
			"registry": func(v option.Value) { setRegistry(v, &f.Registry, decodeRegistry(v)) },
			// AWS Glue's schema registry: its name, or the options below.
			"glue":    func(v option.Value) { setRegistry(v, &f.Registry, decodeGlue(v)) },
			"subject": &f.Subject,
			"create":  &f.Create,
			// The Avro schema, in JSON, of messages without a header.
			"schema":      &f.Schema,
			"schema_file": &f.SchemaFile,
		})
		return f
	},
	"protobuf": func(v option.Value) formats.Format {
		var f protobuf.Format
		v.Decode(option.Fields{
			// A schema registry with Confluent's API: its URL, or the options below.
			"registry": func(v option.Value) { setRegistry(v, &f.Registry, decodeRegistry(v)) },
			// AWS Glue's schema registry: its name, or the options below.
			"glue":        func(v option.Value) { setRegistry(v, &f.Registry, decodeGlue(v)) },
			"subject":     &f.Subject,
			"create":      &f.Create,
			"descriptors": &f.Descriptors,
			"message":     &f.Message,
		})
		return f
	},
}

func withoutOptions(f formats.Format) func(option.Value) formats.Format {
	return func(v option.Value) formats.Format {
		for key := range v.Entries() {
			key.Errorf("%s has no options: remove %q", v.Name, key.Text())
		}
		return f
	}
}

func setRegistry(v option.Value, to *registry.Registry, r registry.Registry) {
	if *to != nil {
		v.Errorf("a format has one schema registry: remove either registry or glue")
	}
	*to = r
}

func decodeGlue(v option.Value) *glueschemas.Registry {
	r := &glueschemas.Registry{}
	v.Shorthand("name").Decode(option.Fields{"name": &r.Name, "region": &r.Region, "endpoint": &r.Endpoint})
	return r
}

func decodeRegistry(v option.Value) *registry.Client {
	c := &registry.Client{}
	v.Shorthand("url").Decode(option.Fields{
		// The address of the schema registry, such as http://host:8081.
		"url": &c.URL,
		// The user name for basic authentication.
		"user":          &c.User,
		"password":      &c.Password,
		"password_file": &c.PasswordFile,
		"oauth": func(v option.Value) {
			c.OAuth = &registry.OAuth{}
			v.Decode(c.OAuth.Options())
		},
	})
	return c
}

// connectorNames returns the names of the connectors that can read, and that can write.
func connectorNames() (sources, sinks []string) {
	for _, c := range Connectors {
		if c.Source != nil {
			sources = append(sources, c.Name)
		}
		if c.Sink != nil {
			sinks = append(sinks, c.Name)
		}
	}
	return sources, sinks
}

// SourceNames and SinkNames list the connectors that can read, and that can write.
var SourceNames, SinkNames = connectorNames()
