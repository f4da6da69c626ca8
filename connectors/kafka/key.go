package kafka

import (
	"bytes"
	"context"
	"errors"
	"unicode"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
)

// keyDecoder returns the decoder for KeyColumn.
func (s Source) keyDecoder(ctx context.Context, topic string, c formats.Column) (formats.Decoder, error) {
	t := formats.Topic{Name: topic, Key: true, Columns: arrow.NewSchema([]arrow.Field{c.Field}, nil), Whole: true}
	columns, width := []formats.Column{c}, formats.Binary{}.Width(c.Type)
	if s.KeyFormat != nil {
		return s.KeyFormat.NewDecoder(ctx, t, columns)
	}
	if width == 0 {
		var keys textKeys
		if values, ok := s.format().(formats.Registered); ok {
			keys.registered = values.KeyFormat()
		}
		return keys.NewDecoder(ctx, t, columns)
	}
	text, err := formats.Raw{}.NewDecoder(ctx, t, columns)
	if err != nil {
		return text, err
	}
	d := &numberKey{text: text, width: width}
	// Next to Avro or Protobuf values, a key may be a schema id and a varint that add up to 8 bytes.
	if schemaless(s.format()) {
		d.binary, err = formats.Binary{}.NewDecoder(ctx, t, columns)
	}
	return d, err
}

// checkKeyFormat returns an error if the key format cannot fill the declared KeyColumn.
func (s Source) checkKeyFormat(metadata []arrow.Field) error {
	if s.KeyFormat != nil && len(s.Key) > 0 && !arrow.NewSchema(metadata, nil).HasField(KeyColumn) {
		return s.KeyFormat.Validate()
	}
	switch s.KeyFormat.(type) {
	case nil, formats.Raw:
		return nil
	case formats.Registered:
		return s.KeyFormat.Validate()
	case formats.Binary:
		for _, f := range metadata {
			if f.Name == KeyColumn && (formats.Binary{}).Width(f.Type) == 0 {
				return errors.New("key_format binary needs an integer or float column " + KeyColumn)
			}
		}
		return nil
	}
	return errors.New("the key_format of a source must be raw, binary, avro or protobuf")
}

// textKeys is the format of keys without a configured one. They are raw, but text never starts like the
// header of a schema registry.
type textKeys struct {
	formats.Raw
	registered formats.Format // for keys with a header; nil: they are bad
}

// NewDecoder implements formats.Format.
func (f textKeys) NewDecoder(ctx context.Context, t formats.Topic, columns []formats.Column) (formats.Decoder, error) {
	raw, err := f.Raw.NewDecoder(ctx, t, columns)
	if err != nil || columns[0].Type.ID() == arrow.BINARY {
		return raw, err
	}
	d := &textKey{raw: raw}
	if f.registered != nil {
		d.registered, err = f.registered.NewDecoder(ctx, t, columns)
	}
	return d, err
}

type textKey struct{ raw, registered formats.Decoder }

// Decode implements formats.Decoder.
func (d *textKey) Decode(ctx context.Context, to *batch.Builder, key []byte) error {
	if _, hasHeader := formats.SchemaHeader(key); !hasHeader {
		return d.raw.Decode(ctx, to, key)
	}
	if d.registered == nil {
		return &formats.Bad{Reason: "its key is not text", Column: KeyColumn, Remedy: keyRemedy}
	}
	err := d.registered.Decode(ctx, to, key)
	if bad := formats.AsBad(err); bad != nil {
		return &formats.Bad{Reason: "its key: " + bad.Reason, Column: KeyColumn, Remedy: keyRemedy}
	}
	return err
}

// numberKey decodes a numeric key without a configured format. A key is text unless it cannot be.
type numberKey struct {
	text, binary formats.Decoder // binary is nil if detection would be unsafe
	width        int
	sawBinary    bool
}

const keyRemedy = "set key_format = 'binary' for Java's number serializers, 'raw' for text, or 'avro' or 'protobuf' " +
	"for the serializers of a schema registry"

// Decode implements formats.Decoder.
func (d *numberKey) Decode(ctx context.Context, to *batch.Builder, key []byte) error {
	if d.binary != nil && len(key) == d.width {
		if onlyBinary(key) {
			d.sawBinary = true
			return d.binary.Decode(ctx, to, key)
		}
		if d.sawBinary {
			return &formats.Bad{Reason: "its key could be text or binary", Column: KeyColumn, Remedy: keyRemedy}
		}
	}
	err := d.text.Decode(ctx, to, key)
	if bad := formats.AsBad(err); bad != nil && len(key) == d.width {
		return &formats.Bad{Reason: "its key is not a number in text form", Column: KeyColumn, Remedy: keyRemedy}
	}
	return err
}

// onlyBinary reports whether a key is evidently a binary number. Short numbers soon look like
// digits, so we accept only small ones. A topic with larger keys then has to name its format.
func onlyBinary(key []byte) bool {
	if len(key) < 8 {
		return key[0] == 0 || key[0] == 0xff
	}
	return !utf8.Valid(key) || bytes.ContainsFunc(key, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) })
}
