package protobuf_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/protobuf"
)

const benchRows = 8192

// BenchmarkDecode compares the decoder with Protobuf's own, which also needs no generated code.
func BenchmarkDecode(b *testing.B) {
	file := `name: "bid.proto" syntax: "proto3" message_type { name: "Bid"`
	for i, name := range []string{"auction", "bidder", "price", "channel", "url", "date_time", "extra"} {
		kind := "TYPE_INT64"
		if name == "channel" || name == "url" || name == "extra" {
			kind = "TYPE_STRING"
		}
		file += fmt.Sprintf(" field { name: %q number: %d type: %s label: LABEL_OPTIONAL }", name, i+1, kind)
	}
	d, err := protodesc.NewFile(fileOf(b, file+"}"), protoregistry.GlobalFiles)
	if err != nil {
		b.Fatal(err)
	}
	bid := d.Messages().Get(0)
	messages := make([][]byte, benchRows)
	for i := range messages {
		m := dynamicpb.NewMessage(bid)
		for k, v := range []any{int64(1000 + i), int64(100_000 + i), int64(i * 997), "Facebook",
			"https://www.nexmark.com/abc123/def4567/item.htm?query=1", int64(1_700_000_000_000 + i),
			"qwertyuiop asdfghjkl zxcvbnm 1"} {
			m.Set(bid.Fields().Get(k), protoreflect.ValueOf(v))
		}
		if messages[i], err = proto.Marshal(m); err != nil {
			b.Fatal(err)
		}
	}
	f := protobuf.Format{Type: bid}
	schema, err := f.Describe(b.Context(), formats.Topic{})
	if err != nil {
		b.Fatal(err)
	}
	decoder, err := f.NewDecoder(b.Context(), formats.Topic{}, formats.Columns(schema))
	if err != nil {
		b.Fatal(err)
	}
	ctx := b.Context()
	b.Run("format", func(b *testing.B) {
		measure(b, schema, func(to *batch.Builder, i int) error { return decoder.Decode(ctx, to, messages[i]) })
	})
	b.Run("dynamicpb", func(b *testing.B) {
		measure(b, schema, func(to *batch.Builder, i int) error {
			m := dynamicpb.NewMessage(bid)
			err := proto.Unmarshal(messages[i], m)
			for k := range schema.NumFields() {
				v := m.Get(bid.Fields().Get(k))
				if schema.Field(k).Type.ID() == arrow.INT64 {
					to.AppendInt(k, v.Int())
				} else {
					to.AppendString(k, v.String())
				}
			}
			return err
		})
	})
}

// measure reports the least CPU time per row, which other processes hardly change.
func measure(b *testing.B, schema *arrow.Schema, appendRow func(*batch.Builder, int) error) {
	to := batch.NewBuilder(schema)
	least := time.Hour
	b.ReportAllocs()
	for b.Loop() {
		began := cpuTime()
		for i := range benchRows {
			if err := appendRow(to, i); err != nil {
				b.Fatal(err)
			}
		}
		for _, c := range to.Build() {
			c.Release()
		}
		least = min(least, cpuTime()-began)
	}
	b.ReportMetric(float64(least.Nanoseconds())/benchRows, "cpu-ns/row")
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
