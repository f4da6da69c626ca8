package kinesis

import (
	"strconv"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the kinesis connector for job files.
func Connector() option.Connector {
	return option.Connector{Name: "kinesis", Source: decodeSource, Sink: decodeSink}
}

func decodeSource(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		"stream":      &s.Stream,
		"region":      &s.Region,
		"endpoint":    &s.Endpoint,
		"format":      &s.Format,
		"records":     &s.Records,
		"compression": (*string)(&s.Compression),
		"columns":     &s.Schema,
		"start":       &s.Start,
		"poll":        &s.Poll,
		"fan_out":     &s.Consumer, // true, false or the consumer's name
		"create":      &s.Create,
	})
	s.FanOut = s.Consumer != ""
	if on, err := strconv.ParseBool(s.Consumer); err == nil {
		s.FanOut, s.Consumer = on, ""
	}
	return s
}

func decodeSink(v option.Value) option.Sink {
	s := &Sink{}
	v.Decode(option.Fields{
		"stream":   &s.Stream,
		"region":   &s.Region,
		"endpoint": &s.Endpoint,
		"format":   &s.Format,
		"key":      &s.Key,
		"no_id":    &s.NoID,
		"create":   &s.Create,
	})
	return option.Sink{Committed: s}
}
