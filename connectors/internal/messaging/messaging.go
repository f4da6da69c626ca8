// Package messaging holds the code common to connectors that carry rows in messages: Kafka,
// Kinesis and HTTP.
package messaging

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/metadata"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

// OrJSON returns f, or JSON if f is nil.
func OrJSON(f formats.Format) formats.Format { return cmp.Or[formats.Format](f, formats.JSON{}) }

// Declared returns schema, or else the columns of the struct like. It returns nil if both are nil.
func Declared(schema *arrow.Schema, like any) (*arrow.Schema, error) {
	if schema != nil || like == nil {
		return schema, nil
	}
	t := reflect.TypeOf(like)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	schema, err := structs.Schema(t)
	return schema, base.WithKind(base.Invalid, err)
}

// Input describes a source's columns: the payload's fields, followed by all metadata columns. If
// the format's schema has a field with the name of a metadata column that is not declared, the
// field wins.
type Input struct {
	Name     string
	Format   formats.Format
	Schema   *arrow.Schema
	Like     any
	Metadata metadata.Columns
}

// topic describes the payload to its format, and returns the declared metadata columns.
func (in Input) topic(recorded *arrow.Schema) (formats.Topic, metadata.Columns, error) {
	all, err := Declared(in.Schema, in.Like)
	payload, declared := in.Metadata.Split(all)
	t := formats.Topic{Name: in.Name, Columns: payload, Described: recorded}
	return t, declared, cmp.Or(err, in.Metadata.Check(all), in.Format.Validate())
}

// Describe returns the source's schema. known is nil at the first start of a run.
func (in Input) Describe(ctx context.Context, known *connectors.Known) (*arrow.Schema, error) {
	t, declared, err := in.topic(Recorded(known))
	if err != nil {
		return nil, err
	}
	payload, err := in.Format.Describe(ctx, t)
	if err != nil {
		return nil, err
	}
	fields := slices.DeleteFunc(payload.Fields(), func(f arrow.Field) bool { return declared.Has(f.Name) })
	fields = known.KeepTypes(fields, t.Columns)
	for _, f := range in.Metadata {
		if declared.Has(f.Name) || !payload.HasField(f.Name) {
			fields = append(fields, f)
		}
	}
	return connectors.KeepAnnotations(batch.NormalizeSchema(arrow.NewSchema(fields, nil)), payload), nil
}

// Recorded returns the schema that a run has recorded, or nil at its first start.
func Recorded(known *connectors.Known) *arrow.Schema {
	if known == nil {
		return nil
	}
	return known.Schema
}

// NewDecoder returns a decoder for the payload columns of schema, and the metadata columns that the
// caller must fill. A column stays a payload column if the newest registered schema has dropped it.
func (in Input) NewDecoder(ctx context.Context, req connectors.OpenRequest, schema *arrow.Schema) (
	d formats.Decoder, toFill []formats.Column, err error) {
	t, declared, err := in.topic(req.Described)
	payload := t.Columns
	if err == nil && payload == nil {
		payload, err = in.Format.Describe(ctx, t)
	}
	if err != nil {
		return nil, nil, err
	}
	var columns []formats.Column
	for _, c := range formats.Columns(formats.Marked(schema, t.Columns)) {
		if declared.Has(c.Name) || (in.Metadata.Has(c.Name) && !payload.HasField(c.Name)) {
			toFill = append(toFill, c)
		} else {
			columns = append(columns, c)
		}
	}
	t.Known, t.TimeZone = req.Columns, req.TimeZone
	d, err = in.Format.NewDecoder(ctx, t, columns)
	return d, toFill, err
}

// Record empties a builder into a record batch, which the caller must release.
func Record(schema *arrow.Schema, b *batch.Builder, rows int) arrow.RecordBatch {
	columns := b.Build()
	for _, c := range columns {
		defer c.Release()
	}
	return array.NewRecordBatch(schema, columns, int64(rows))
}
