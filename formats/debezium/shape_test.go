package debezium_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/debezium"
)

// shapeDecoder returns a decoder for a table whose columns have been sampled. The name v matches in any case,
// and unknown fields are counted.
func shapeDecoder(t *testing.T) (*debezium.Decoder, *batch.Builder) {
	t.Helper()
	topic := formats.Topic{Known: []string{"id", "v", "doc", "unread"}, Columns: arrow.NewSchema([]arrow.Field{
		formats.SQLColumn(arrow.Field{Name: "id", Type: types.Int64}, false),
		formats.SQLColumn(arrow.Field{Name: "v", Type: types.DeclaredNumeric(10, 2), Nullable: true}, true),
		formats.SQLColumn(arrow.Field{Name: "doc", Type: types.Named("json"), Nullable: true}, false),
	}, nil)}
	schema, err := events.Describe(t.Context(), connectors.DescribeRequest{}, topic, nil,
		func(observe func(debezium.Record)) error {
			observe(debezium.Record{Value: []byte(`{"op":"c","source":{"ts_ms":5},"after":{"id":1,"v":1,"doc":1}}`)})
			return nil
		})
	if err != nil {
		t.Fatal(err)
	}
	topic.Described = schema
	d, err := events.NewDecoder(t.Context(), topic, formats.Columns(formats.Marked(schema, topic.Columns)))
	if err != nil {
		t.Fatal(err)
	}
	return d, batch.NewBuilder(schema)
}

// outcome decodes a message, and describes all results apart from the copy of a bad message.
func outcome(t *testing.T, d *debezium.Decoder, to *batch.Builder, message string) string {
	value := []byte(message)
	err := d.DecodeRecord(t.Context(), to, debezium.Record{Value: value})
	changes := d.TakeChanges(d.Len())
	for _, gaps := range changes.Gaps {
		for i := range gaps.Invalid {
			gaps.Invalid[i].Raw = ""
		}
	}
	slices.SortFunc(changes.Presences, func(a, b connectors.ColumnPresence) int {
		return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b))
	})
	result := fmt.Sprintf("%v %+v %v %v", to.Build(), changes, d.UnknownFields(), err)
	clear(value) // a shape must not alias it
	return result
}

// shapeEvents mark their values with ~, so that the seeds can replace them one at a time.
var shapeEvents = []string{
	`{"before":~null~,"after":{"id":~1~,"v":~2~,"doc":~"[1]"~,"unread":~3~,"new":~4~},"source":{"txId":~5~,` +
		`"ts_ms":~6~,"snapshot":~"false"~,"table":~"t"~,"lsn":~7~},"op":~"c"~,"ts_ms":~8~,"transaction":~null~}`,
	`{"before":{"id":~1~,"v":~2~,"doc":~"long text"~},"after":{"id":~1~,"v":~3~,"doc":~4~},"op":~"u"~,"ts_ms":~8~}`,
	`{"op":~"d"~,"before":{"id":~1~},"source":{"server_id":~2~,"file":~"bin.03"~,"pos":~4~,"lsn":~5~}}`,
	`{"op":"d","before":~null~,"source":{"connector":~"mysql"~}}`,
	`{"op":~"r"~,"after":{"id":~1~,"V":~2~,"doc":3},"source":{"snapshot":~"incremental"~,"change_lsn":~"1:2:3"~}}`,
	`{"op":"c","after":{"id":1,"V":~2~,"\u0076":~3~,"V":~4~,"id":~5~,"DOC":~6~},"source":~null~}`,
	`{"op":~"d"~,"after":~{"id":1}~,"ts_ms":~2~,"op":~"c"~,"after":{"id":~3~},"ts_ms":~4~,"source":{"ts_ms":~1~}}`,
	`{ "op" : ~"c"~ , "after" : { "id" : ~1~ , "v" : ~2~ } , "source" : { "ts_ms" : ~9~ } }`,
	insert(cents, `~"BNI="~,"doc":~"{}"~`),
}

// Shapes change no result and no error. The reference gets a different amount of white space in each message,
// so it never matches a shape.
func FuzzShapes(f *testing.F) {
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	values := []string{
		`null`, `0`, `-17`, `1.5e1`, `12345678901234567890`, `"9"`, `"a\"\u00e9"`, `"c"`, `"u"`, `"d"`, `"r"`, `"t"`,
		`"incremental"`, `"mongodb"`, `"__debezium_unavailable_value"`, `{"id":2}`, ` 1`, `1,"v":7`, `1}`,
		``, `01`, `nul`, `"\x"`, "\"\xff\"", `"`, nested(299), nested(300), nested(301),
	}
	var all []string
	for _, event := range shapeEvents {
		parts := strings.Split(event, "~")
		first := strings.Join(parts, "")
		all = append(all, first, first, first[:len(first)-1], first+"}", " "+first+" ")
		for i := 1; i < len(parts); i += 2 {
			messages := []string{first}
			for _, v := range values {
				messages = append(messages, first, strings.Join(parts[:i], "")+v+strings.Join(parts[i+1:], ""))
			}
			for some := range slices.Chunk(messages, 14) { // more mismatches would turn the cache off
				f.Add(first + "\n" + strings.Join(some, "\n"))
			}
		}
	}
	f.Add(strings.Join(all, "\n"))
	var schemas strings.Builder // of the same payload
	for _, schema := range []string{cents, cents, cents, `"type":"string"`, `"type":"string"`, "", cents} {
		fmt.Fprintln(&schemas, insert(schema, `"1234","doc":"{}"`))
	}
	f.Add(schemas.String())

	f.Fuzz(func(t *testing.T, messages string) {
		d, to := shapeDecoder(t)
		reference, referenceTo := shapeDecoder(t)
		for i, m := range strings.Split(messages, "\n") {
			want := outcome(t, reference, referenceTo, padded(m, i+1))
			if got := outcome(t, d, to, m); got != want {
				t.Fatalf("message %d, %s, decodes to\n%s\nwant\n%s", i, m, got, want)
			}
		}
	})
}

// padded inserts n tabs before the brace that ends a message, if there is one.
func padded(message string, n int) string {
	if !strings.HasSuffix(strings.TrimSpace(message), "}") {
		return message
	}
	at := strings.LastIndexByte(message, '}')
	return message[:at] + strings.Repeat("\t", n) + message[at:]
}

// Only learning a shape allocates, so allocations show how often that happens.
func TestShapesAreRarelyLearned(t *testing.T) {
	allocations := func(event func(i int) string) float64 {
		d, to := shapeDecoder(t)
		messages := make([][]byte, 2000)
		for i := range messages {
			messages[i] = []byte(event(i))
		}
		return testing.AllocsPerRun(1, func() {
			for _, m := range messages {
				if err := d.Decode(t.Context(), to, m); err != nil {
					t.Fatal(err)
				}
				to.Truncate(0)
			}
		}) / float64(len(messages))
	}
	steady := allocations(func(i int) string {
		return fmt.Sprintf(`{"after":{"id":%d,"v":null,"doc":null},"source":{"lsn":%[1]d},"op":"%c"}`, i, "cur"[i%3])
	})
	if steady > 0.01 {
		t.Errorf("events that repeat their shapes take %.3f allocations each", steady)
	}
	changing := allocations(func(i int) string {
		return fmt.Sprintf(`{"after":{"id":1,"v":null,"doc":null},"source":{"server_id":%d},"op":"c"}`, i)
	})
	if changing > 1 {
		t.Errorf("events that never repeat a shape take %.3f allocations each", changing)
	}
}
