// Package schemaformats lets SQL name the message formats that have schemas: Avro,
// Protobuf, and JSON with a schema registry.
//
//	script := sqljob.New(job, kafka.Connector().WithFormats(schemaformats.Formats()))
//
// It is a package of its own so that importing a connector links neither Avro nor Protobuf.
package schemaformats

import (
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/jsonschema"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry"
	glueschemas "github.com/sabot-stream/sabot/formats/registry/glue"
)

// Formats returns the formats json, avro and protobuf.
func Formats() option.Formats {
	return option.Formats{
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
