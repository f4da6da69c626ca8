package file

import (
	"context"
	"io"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/debezium"
)

func (s Source) changes() debezium.Options {
	return debezium.Options{Format: formats.JSON{}, Key: s.Key, Encodings: s.Encodings}
}

// container returns the format of Avro files.
func (s Source) container() formats.Container {
	if c, ok := s.Avro.(debezium.Container); ok && s.Debezium {
		return c.Changes(s.changes())
	}
	return s.Avro
}

// describeChanges is Describe for Debezium events.
func (s Source) describeChanges(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	declared, err := s.declared()
	switch {
	case err != nil:
		return nil, nil, err
	case !s.Debezium:
		return nil, nil, invalidf("key and encodings apply only to change events: add debezium = true, or remove them")
	case s.hasMetadata(FileColumn) || s.hasMetadata(RowColumn):
		return nil, nil, invalidf("the rows of Debezium events cannot have the columns %s and %s", FileColumn,
			RowColumn)
	case s.Partitions != nil:
		return nil, nil, invalidf("the rows of Debezium events cannot have partition columns: remove partitions")
	}
	// Any declared column makes the plain source list its files without inferring their types.
	plain := s
	plain.Debezium, plain.Key, plain.Encodings = false, nil, nil
	plain.Schema = arrow.NewSchema([]arrow.Field{{Name: "op", Type: arrow.BinaryTypes.String, Nullable: true}}, nil)
	_, splits, err := plain.Describe(ctx, req)
	if err == nil && declared == nil && req.Known == nil && len(splits) > 0 {
		newest := string(splits[len(splits)-1].ID)
		if f, _ := formatOf(newest, s.Format); f == Avro {
			declared, err = s.schemaOf(ctx, newest, f)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	name := describeSample([]*textFile{{path: withoutQuery(s.URL)}})
	schema, err := s.changes().Describe(ctx, req, formats.Topic{Name: name, Columns: declared}, nil,
		func(observe func(debezium.Record)) error {
			if declared != nil && isStream(s.URL) {
				return debezium.ErrNoSample // do not wait for a slow pipe
			}
			s.observe = func(record []byte) { observe(debezium.Record{Value: record}) }
			return s.sampleChanges(ctx, splits)
		})
	return schema, splits, err
}

// sampleChanges passes records to s.observe. It skips watched files that cannot be read yet.
func (s Source) sampleChanges(ctx context.Context, splits []connectors.Split) error {
	var files []*textFile
	for i, split := range splits {
		if split.Ended || (i%(1+len(splits)/maxSchemaFiles) != 0 && i < len(splits)-1) {
			continue
		}
		f := &textFile{path: string(split.ID), format: JSON, size: split.Bytes}
		if format, err := formatOf(f.path, s.Format); err == nil { // a pipe has no extension
			f.format = format
		}
		if f.format == Avro {
			if err := s.sampleAvro(ctx, f.path); err != nil && s.Watch <= 0 {
				return err
			}
			continue
		}
		err := s.checkChanges(f.path, f.format)
		if err == nil {
			err = s.inspectHeader(ctx, f)
		}
		if err == nil {
			files = append(files, f)
		} else if s.Watch <= 0 {
			return err
		}
	}
	if len(files) == 0 {
		return nil
	}
	for _, part := range sample(files) {
		if _, err := s.inferRange(ctx, part); err != nil && s.Watch <= 0 {
			return err
		}
	}
	return nil
}

// sampleAvro passes some events of an Avro file to s.observe.
func (s Source) sampleAvro(ctx context.Context, path string) error {
	c, ok := s.Avro.(debezium.Container)
	if !ok {
		return errNoAvro
	}
	in, err := s.openInput(ctx, path)
	if err != nil {
		return err
	}
	defer in.Close()
	return readError(path, c.Sample(io.NewSectionReader(in, 0, in.Size()), func(r debezium.Record) { s.observe(r.Value) }))
}

// checkChanges refuses a file whose format cannot hold the source's events.
func (s Source) checkChanges(path string, f Format) error {
	if s.Debezium && !f.isJSON() && f != Avro {
		return invalidf("%s has the format %s, but files of Debezium events must be JSON or Avro", path, f)
	}
	return nil
}
