package jobfile

import (
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/kinesis"
)

func (r *reader) kinesisSource(n *yaml.Node) connectors.Source {
	var s kinesis.Source
	for _, e := range r.entries(n, "kinesis", "stream", "region", "endpoint", "format", "columns", "start", "poll",
		"fan_out", "create") {
		switch e.key {
		case "stream":
			s.Stream = r.scalar(e.value, "stream")
		case "region":
			s.Region = r.scalar(e.value, "region")
		case "endpoint":
			s.Endpoint = r.scalar(e.value, "endpoint")
		case "format":
			s.Format = r.format(e.value)
		case "columns":
			s.Schema = r.columns(e.value)
		case "start":
			s.Start = r.scalar(e.value, "start")
		case "poll":
			s.Poll = r.duration(e.value)
		case "fan_out":
			s.FanOut, s.Consumer = r.fanOut(e.value)
		case "create":
			s.Create = r.flag(e.value, "create")
		}
	}
	return s
}

// fanOut reads whether records are pushed to a consumer: true, false, or the name of the consumer.
func (r *reader) fanOut(n *yaml.Node) (on bool, consumer string) {
	text := r.scalar(n, "fan_out")
	if on, err := strconv.ParseBool(text); err == nil {
		return on, ""
	}
	return text != "", text
}

func (r *reader) kinesisSink(n *yaml.Node) connectors.Sink {
	s := &kinesis.Sink{}
	for _, e := range r.entries(n, "kinesis", "stream", "region", "endpoint", "format", "key", "no_id", "create") {
		switch e.key {
		case "stream":
			s.Stream = r.scalar(e.value, "stream")
		case "region":
			s.Region = r.scalar(e.value, "region")
		case "endpoint":
			s.Endpoint = r.scalar(e.value, "endpoint")
		case "format":
			s.Format = r.format(e.value)
		case "key":
			s.Key = r.list(e.value, "key")
		case "no_id":
			s.NoID = r.flag(e.value, "no_id")
		case "create":
			s.Create = r.flag(e.value, "create")
		}
	}
	return s
}
