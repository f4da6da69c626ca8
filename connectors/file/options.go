package file

import (
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/formats"
)

// Connector declares the options of the file connector for job files. See Source.Avro for avro.
func Connector(avro formats.Container) option.Connector {
	return option.Connector{Name: "file", Source: Source{Avro: avro}.decode, Sink: Sink{Avro: avro}.decode}
}

func (s Source) decode(v option.Value) connectors.Source {
	v.Shorthand("url").Decode(option.Fields{
		"url":        &s.URL,
		"format":     (*string)(&s.Format),
		"records":    &s.Records,
		"columns":    &s.Schema,
		"debezium":   &s.Debezium,
		"key":        &s.Key,
		"encodings":  &s.Encodings,
		"partitions": &s.Partitions,
		"watch":      positiveDuration(&s.Watch),
		"settle":     positiveDuration(&s.Settle),
		"order":      func(v option.Value) { s.Order = Order(v.OneOf(string(ByTime), string(ByName))) },
		"csv": option.Fields{
			"comma":  &s.CSV.Comma,
			"null":   &s.CSV.Null,
			"header": func(v option.Value) { s.CSV.NoHeader = !v.Bool() },
		},
	})
	if s.URL == "" {
		v.Errorf("the file has no url")
	}
	for _, name := range []string{"settle", "order"} {
		if v.Has(name) && !v.Has("watch") {
			v.Errorf("%s applies to watched files only: add watch, such as watch: 10s", name)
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
	v.Shorthand("url").Decode(option.Fields{
		"url":          &s.URL,
		"format":       (*string)(&s.Format),
		"partition_by": &s.PartitionBy,
		"roll_bytes":   &s.RollBytes,
		"roll_age":     &s.RollAge,
	})
	return option.Sink{Committed: s}
}
