package avro

import (
	"cmp"
	"context"
	"strconv"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/debezium"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// ConnectSchema implements debezium.BinaryFormat.
func (f Format) ConnectSchema(ctx context.Context, t formats.Topic) (*debezium.Schema, error) {
	s, _, err := f.latest(ctx, t)
	if err != nil {
		return nil, err
	}
	return connectSchemas{}.of(s), nil
}

// writerSchema is the plan for the messages with one schema, and that schema in the notation of Kafka Connect.
type writerSchema struct {
	schemas.Usage
	plan    *eventPart
	connect *debezium.Schema
}

// NewParser implements debezium.BinaryFormat.
func (f Format) NewParser(t formats.Topic) debezium.Parser {
	if t.Key && f.Registry == nil {
		return nil
	}
	cache, in := schemas.Plans[*writerSchema]{}, new(input)
	return func(ctx context.Context, message []byte) (debezium.Value, *debezium.Schema, error) {
		var id formats.SchemaID
		if f.Registry != nil {
			var err error
			if id, message, err = schemas.Split(message, "schema"); err != nil {
				return debezium.Value{}, nil, err
			}
		}
		w, err := cache.Get(schemas.Writer{Schema: id}, func() (*writerSchema, error) {
			s, err := f.byID(ctx, id)
			if err != nil {
				return nil, err
			}
			return &writerSchema{plan: newEventPlan(s), connect: connectSchemas{}.of(s)}, nil
		})
		if err != nil {
			return debezium.Value{}, nil, err
		}
		*in = input{m: message, buf: in.buf[:0]}
		value := w.plan.read(in)
		if f.Registry == nil {
			in.err = schemas.Unregistered(message, in.err)
		}
		return value, w.connect, in.err
	}
}

// byID returns a registered schema, or the configured one if there is no registry.
func (f Format) byID(ctx context.Context, id formats.SchemaID) (*schema, error) {
	if f.Registry == nil {
		return f.configured()
	}
	r, err := f.Registry.ByID(ctx, id)
	if err != nil {
		return nil, err
	}
	return f.load(ctx, r)
}

// connectSchemas reverses Confluent's converter, and memoizes the results.
type connectSchemas map[*schema]*debezium.Schema

func (done connectSchemas) of(s *schema) *debezium.Schema {
	if c := done[s]; c != nil {
		return c
	}
	done[s] = &debezium.Schema{} // a recursive reference has an unknown type
	names := map[kind]string{integer: "int32", long: "int64", record: "struct", enum: "string", fixed: "bytes"}
	c := &debezium.Schema{Type: cmp.Or(names[s.kind], string(s.kind)), Name: cmp.Or(s.semantic, s.name)}
	switch {
	case s.logical == "decimal":
		c.Name, c.Parameters = debezium.DecimalName, map[string]string{
			"scale":                     strconv.Itoa(int(s.scale)),
			"connect.decimal.precision": strconv.Itoa(int(s.digits)),
		}
	case s.logical == "uuid":
		c.Type, c.Name = "string", debezium.UUIDName
	case s.logical == "date":
		c.Name = debezium.DateName
	case s.logical != "": // appendJSON formats logical times, so their units do not matter
		c.Name = debezium.TimestampName
	case s.timeUnit != 0:
		c.Name = debezium.TimeName
	case s.kind == list:
		c.Items = done.of(s.items)
	case s.kind == mapping:
		c.Keys, c.Values = &debezium.Schema{Type: "string"}, done.of(s.items)
	case s.kind == union:
		if b := s.nonNullBranches(); len(b) == 1 {
			c = done.of(b[0])
		}
	}
	for _, f := range s.fields {
		field := *done.of(f.t)
		field.Field = f.name
		c.Fields = append(c.Fields, &field)
	}
	done[s] = c
	return c
}
