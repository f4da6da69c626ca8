package file

import (
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/formats"
)

// Connector declares the options of the file connector for SQL. See Source.Avro for avro.
func Connector(avro formats.Container) option.Connector {
	return option.Connector{
		Name:     "file",
		Source:   Source{Avro: avro}.decode,
		Sink:     Sink{Avro: avro}.decode,
		Metadata: metadataColumns.Names(),
	}
}

func (s Source) decode(v option.Value) connectors.Source {
	v.Decode(option.Fields{
		"url":     &s.URL,
		"format":  (*string)(&s.Format),
		"records": &s.Records,
		// The columns of CSV and JSON files. By default, they are inferred from a sample.
		"columns": &s.Schema,
		// Reads change events, one file at a time. The job sees the table's current rows.
		"debezium": &s.Debezium,
		"key":      &s.Key,
		// With `debezium`: the encodings of columns in JSON without schemas, such as
		// `encodings.at = 'us', encodings.price = 'base64'`.
		"encodings":  &s.Encodings,
		"partitions": &s.Partitions,
		// Adds the columns _file and _row. Declaring one of them adds it too.
		"metadata": &s.Metadata,
		// The interval between polls for new and changed files. A watched source never ends.
		// Without it, the source reads the files that exist at each start.
		"watch":  positiveDuration(&s.Watch),
		"settle": positiveDuration(&s.Settle),
		// With `watch`: the reading order of new files. Use name if new files sort after all
		// others. If it is set, large Parquet files are not divided.
		"order": func(v option.Value) { s.Order = Order(v.OneOf(string(ByTime), string(ByName))) },
		// The dialect of CSV files.
		"csv": option.Fields{
			// The field separator. Defaults to a comma.
			"comma": &s.CSV.Comma,
			// Additional spellings of null.
			"null": &s.CSV.Null,
			// Whether the first line has the names of the columns. Defaults to true.
			"header": func(v option.Value) { s.CSV.Header, s.CSV.NoHeader = v.Bool(), !v.Bool() },
		},
	})
	if s.URL == "" {
		v.Errorf("the file has no url")
	}
	if s.Metadata && s.Schema != nil && s.Schema.NumFields() > 0 && formats.IsSQL(s.Schema.Field(0)) {
		// A SQL table has exactly the columns in its list, so the option would have no effect.
		v.Errorf("the table has a list of columns: remove the option metadata, and declare _file text and _row bigint")
	}
	for _, name := range []string{"settle", "order"} {
		if v.Has(name) && !v.Has("watch") {
			v.Errorf("%s applies to watched files only: set watch = '10s'", name)
		}
	}
	return s
}

func positiveDuration(to *time.Duration) func(option.Value) {
	return func(v option.Value) {
		if *to = v.Duration(); *to <= 0 {
			v.Errorf("%s is %s: it must be a positive duration, such as 10s", v.Name, v.Text())
		}
	}
}

func (s Sink) decode(v option.Value) option.Sink {
	v.Decode(option.Fields{
		"url":    &s.URL,
		"format": (*string)(&s.Format),
		// The columns that are stored in folder names, such as region=eu, instead of in the files.
		"partition_by": &s.PartitionBy,
		"roll_bytes":   &s.RollBytes,
		"roll_age":     &s.RollAge,
	})
	return option.Sink{Committed: s}
}
