package yamljob

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/connectors/kinesis"
	"github.com/sabot-stream/sabot/formats"
)

func TestConnectorOptions(t *testing.T) {
	p, err := Parse("j.yaml", []byte(`
job: j
sources:
  a:
    kafka: {brokers: &b [x, y], tls: true, sasl: {user: u, mechanism: PLAIN}, topic: t, start: {1: 7}, format: &f raw,
      isolation: read_uncommitted, tombstones: skip, discover: 1d}
  b: {kinesis: {stream: s, fan_out: mine}}
  c: {kinesis: {stream: s, fan_out: true}}
  join: {http: {listen: ":1", max_body: 4294967296}}
operators:
  f: {from: join, filter: ok}
sinks:
  d: {from: a, kafka: {brokers: *b, tls: {ca: f}, key: k, key_format: *f, create: true, partitions: 3}}
  e: {from: b, kafka: {topic: t, tls: false, immediate: true}}
  g: {from: c, http: {url: u, rows: 2, headers: {A: b}}}
  h: {from: f, kinesis: {stream: s, no_id: true}}
`), nil, all.Connectors()...).Plan()
	if err != nil {
		t.Fatal(err)
	}
	brokers := []string{"x", "y"}
	for name, want := range map[string]any{
		"a": kafka.Source{Brokers: brokers, TLS: &kafka.TLS{}, SASL: &kafka.SASL{User: "u", Mechanism: kafka.Plain},
			Topic: "t", Start: kafka.At(map[int32]int64{1: 7}), Format: formats.Raw{}, Uncommitted: true,
			SkipTombstones: true, DiscoverEvery: 24 * time.Hour},
		"b":    kinesis.Source{Stream: "s", FanOut: true, Consumer: "mine"},
		"c":    kinesis.Source{Stream: "s", FanOut: true},
		"join": http.Source{Listen: ":1", MaxBody: 1 << 32},
		"d": &kafka.Sink{Brokers: brokers, TLS: &kafka.TLS{CA: "f"}, Key: []string{"k"}, KeyFormat: formats.Raw{},
			Create: &kafka.NewTopic{Partitions: 3}},
		"e": &kafka.Immediate{Topic: "t"},
		"g": http.Sink{URL: "u", Rows: 2, Headers: map[string]string{"A": "b"}},
		"h": &kinesis.Sink{Stream: "s", NoID: true},
	} {
		if got := p.Node(name).Impl; !reflect.DeepEqual(got, want) {
			t.Errorf("%s is %+v, want %+v", name, got, want)
		}
	}
}

func TestOptionErrors(t *testing.T) {
	const sink = "sinks:\n s:\n  from: a\n  "
	for text, want := range map[string]string{
		sink + "kafka:\n   sasl:\n    usr:\n     u":    `j.yaml:8: sasl cannot have the key "usr" (did you mean "user"?)`,
		sink + "kafka:\n   topic: a\n   topic: b":      `j.yaml:8: kafka has the key "topic" twice`,
		sink + "kafka: &k {tls: {ca: *k}}":             "j.yaml:6: ca must be a single value",
		sink + "kafka: {partitions: 2}":                "add create = true",
		sink + "kafka: {immediate: true}\n  file: out": "j.yaml:4: the sink has both file and kafka",
		sink + "http: [u]":                             "http must be a mapping",
		sink + "http: {rows: 0}":                       "rows must be a positive number",
		sink + "http: {format: {avr: {}}}":             `(did you mean "avro"?)`,
		sink + "http: {format: {json: {a: b}}}":        `json cannot have the key "a"`,
		"dead_letters: {stdout: {}}":                   "j.yaml:3: dead_letters needs a sink that stores rows",
		"operators: {j: {join: [a, a], on: []}}":       "needs the columns that must be equal",
	} {
		_, err := Parse("j.yaml", []byte("job: j\nsources: {a: {file: a.csv}}\n"+text), nil, all.Connectors()...).Plan()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
}
