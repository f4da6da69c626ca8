package file

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// Redecode implements connectors.Redecoder.
func (s Source) Redecode(ctx context.Context, req connectors.OpenRequest) (
	connectors.RedecodeFunc, error) {
	path := string(wholeOf(req.Split.ID))
	if _, err := s.partitionsOf(path, req.Schema, 1); err != nil {
		return nil, err
	}
	s = s.forReading(req)
	table, err := s.tableColumns()
	if err != nil {
		return nil, err
	}
	all := formats.Columns(formats.Marked(req.Schema, table))
	stored := slices.DeleteFunc(slices.Clone(all), func(c formats.Column) bool { return s.isVirtual(c.Name) })
	decoders := map[string]formats.Decoder{} // by context, since a file may have been replaced
	return func(to *batch.Builder, raw, saved []byte) (err error) {
		var numbered numberedContext
		if json.Unmarshal(saved, &numbered) == nil && numbered.Row > 0 {
			saved = numbered.Format
		}
		d := decoders[string(saved)]
		if d == nil {
			if d, err = s.decoderOf(ctx, req, path, saved, stored); err != nil {
				return err
			}
			decoders[string(saved)] = d
		}
		for i, c := range all {
			if !s.isVirtual(c.Name) {
				continue
			}
			if c.Name == RowColumn && s.hasMetadata(c.Name) {
				if numbered.Row == 0 {
					return connectors.ErrNoContext
				}
				to.AppendInt(c.At, numbered.Row)
			} else if s.hasMetadata(c.Name) {
				to.AppendString(c.At, path)
			} else if value, _ := partitionValue(path, c.Name); value == nil {
				to.AppendNull(c.At)
			} else if err := formats.AppendText(to, &all[i], value); err != nil {
				return err
			}
		}
		return d.Decode(ctx, to, raw)
	}, nil
}

// decoderOf returns a decoder for the bad records of a file that have the given context.
func (s Source) decoderOf(ctx context.Context, req connectors.OpenRequest, path string, saved []byte,
	columns []formats.Column) (formats.Decoder, error) {
	f, formatErr := formatOf(path, s.Format)
	declared, err := s.declared()
	if err = cmp.Or(formatErr, err); err != nil {
		return nil, err
	}
	topic := formats.Topic{Columns: declared}
	if declared == nil {
		topic.Described = req.Described
	}
	var was textContext
	known := json.Unmarshal(saved, &was) == nil
	switch {
	case f == Avro && s.Avro != nil:
		return s.Avro.NewDecoder(ctx, saved, avroTopic(declared, req), columns)
	case f.isJSON() && (known || s.Records == ""):
		topic.TimeZone = s.timeZone
		topic.Columns, _ = s.tableColumns() // the declaration is valid
		return formats.JSON{}.NewDecoder(ctx, topic, columns)
	case f == Lines && known:
		return formats.Lines{}.NewDecoder(ctx, topic, columns)
	case was.Header == nil:
		return nil, connectors.ErrNoContext
	}
	if s.CSV.NoHeader && declared != nil {
		was.Header = append(columnNames(declared), was.Header[min(len(was.Header), declared.NumFields()):]...)
	}
	if err := s.respell(path, was.Header); err != nil {
		return nil, err
	}
	return s.newCSVDecoder(ctx, path, was.Header, columns)
}
