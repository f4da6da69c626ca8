package option

import (
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

// Formats maps the names of message formats to the functions that decode their options.
type Formats map[string]func(Value) formats.Format

// schemaFormatsHint follows the errors that a program avoids with package schemaformats.
const schemaFormatsHint = " (this program does not include schema formats: use all.Connectors, or pass " +
	"schemaformats.Formats() to the connector's WithFormats)"

// PlainFormats returns the formats that every connector of messages accepts. They need no library.
func PlainFormats() Formats {
	return Formats{
		"lines":  withoutOptions(formats.Lines{}),
		"binary": withoutOptions(formats.Binary{}),
		"raw":    withoutOptions(formats.Raw{}),
		"json": func(v Value) formats.Format {
			for key := range v.Entries() {
				key.Errorf("json cannot have the option %q%s", key.Text(), schemaFormatsHint)
			}
			return formats.JSON{}
		},
		"csv": func(v Value) formats.Format {
			var f formats.CSV
			v.Decode(Fields{"comma": &f.Comma, "null": &f.Null})
			return f
		},
	}
}

func withoutOptions(f formats.Format) func(Value) formats.Format {
	return func(v Value) formats.Format {
		for key := range v.Entries() {
			key.Errorf("%s has no options: remove %q", v.Name, key.Text())
		}
		return f
	}
}

// WithFormats returns a connector that also accepts the given formats. They take precedence over
// plain formats of the same name.
func (c Connector) WithFormats(more Formats) Connector {
	extend := func(v Value) Value {
		v.formats = maps.Clone(v.formats)
		maps.Copy(v.formats, more)
		return v
	}
	if decode := c.Source; decode != nil {
		c.Source = func(v Value) connectors.Source { return decode(extend(v)) }
	}
	if decode := c.Sink; decode != nil {
		c.Sink = func(v Value) Sink { return decode(extend(v)) }
	}
	return c
}

// Format decodes and validates a message format, which is a name that may have options below it. It
// returns nil after an error.
func (v Value) Format() formats.Format {
	names := slices.Sorted(maps.Keys(v.formats))
	name, options := v.node.Text, &Node{Pos: v.node.Pos}
	if entries := v.node.Entries; len(entries) == 1 {
		name, options = entries[0].Key.Text, entries[0].Value
	} else if v.node.Kind != Scalar {
		v.Errorf("%s needs one of %s", v.Name, strings.Join(names, ", "))
		return nil
	}
	decode := v.formats[name]
	if decode == nil {
		hint := base.DidYouMean(name, names)
		if name == "avro" || name == "protobuf" {
			hint = schemaFormatsHint
		}
		v.Errorf("unknown format %q%s; use one of %s", name, hint, strings.Join(names, ", "))
		return nil
	}
	before := v.decoder.errors
	f := decode(v.child(name, options))
	if v.decoder.errors > before {
		return nil
	}
	if err := f.Validate(); err != nil {
		v.Errorf("%w", err)
		return nil
	}
	return f
}
