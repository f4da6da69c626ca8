package formats_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

func topicOf(typeName string) formats.Topic {
	return formats.Topic{Columns: schemaOf(column("a", types.Named(typeName)))}
}

var nestedTopic = topicOf("struct(l struct(n int64, s string)[], m map(int64, bool[]), j json)")

var nestedMessages = []string{
	`{"a":{"l":[{"s":{"x": 1},"n":1},null,{}],"m":{"2":[true],"1":null,"2":[]},"j":{"b":1.0, "a":"\u0078"}}}`,
	`{"a":{"j":1,"l":[{"n":1},{"s":"x","n":"two"}]}}`,
	`{"a":{"m":{"1":[true,0]}}}`,
	`{"a":{"m":{"x":[]}}}`,
	`{"a":{"l":[{},]}}`,
	`{"a":{"j":` + strings.Repeat("[", 400) + strings.Repeat("]", 400) + `}}`,
	`{"a":{"l":[ ],"m":{ },"j":"1"}}`,
	`{"a":null}`,
}

// encoded releases the rows, and returns them as messages.
func encoded(t *testing.T, f formats.Format, rows arrow.RecordBatch) (out []string) {
	defer rows.Release()
	var messages formats.Messages
	e, _ := f.NewEncoder(t.Context(), formats.Topic{}, rows.Schema())
	if err := e.Encode(t.Context(), &messages, rows); err != nil {
		t.Fatal(err)
	}
	for i := range messages.Len() {
		out = append(out, string(messages.At(i)))
	}
	return out
}

func TestNestedJSON(t *testing.T) {
	rows, bad := decode(t, formats.JSON{}, nestedTopic, nestedMessages...)
	rows, _ = decode(t, formats.CSV{}, nestedTopic, encoded(t, formats.CSV{}, rows)...)
	wantLines(t, "rows", encoded(t, formats.JSON{}, rows),
		`{"a":{"l":[{"n":1,"s":"{\"x\":1}"},null,{"n":null,"s":null}],"m":{"1":null,"2":[true]},"j":{"b":1.0, "a":"\u0078"}}}`,
		`{"a":{"l":[],"m":{},"j":"1"}}`,
		`{"a":null}`)
	wantLines(t, "bad messages", bad,
		`column "a.l[2].n": "two" is not a valid bigint`,
		`column "a.m['1'][2]": "0" is not a valid boolean`,
		`column "a.m": the key "x" is not a valid bigint`,
		`it is not valid JSON: unexpected "]}}" at byte 14`,
		`it is nested more than 300 levels deep at byte 309`)
}

func TestAmplificationIsBounded(t *testing.T) {
	wide := "struct(last bool"
	for i := range 500 {
		wide += fmt.Sprintf(", f%d bool", i)
	}
	for typeName, element := range map[string]string{wide + ")[]": "{},", "json": "1e300,"} {
		list := "[" + strings.Repeat(element, 300_000) + "null]"
		_, fromJSON := decode(t, formats.JSON{}, topicOf(typeName), `{"a":`+list+`}`)
		_, fromText := decode(t, formats.Raw{}, topicOf(typeName), list)
		const want = `column "a" is too large: a row may have 4194304 nested values, including nulls`
		wantLines(t, "bad messages", append(fromJSON, fromText...), want, want)
	}
}

func TestUnknownNestedFields(t *testing.T) {
	pruned := topicOf("struct(l struct(n int64)[])").Columns
	topic := formats.Topic{Known: []string{"a"}, Described: nestedTopic.Columns}
	d, _ := formats.JSON{}.NewDecoder(t.Context(), topic, formats.Columns(pruned))
	message := `{"a":{"j":{"y":1},"x":1,"l":[{"s":"","z":1},{"z":2}]},"b":1}`
	if err := d.Decode(t.Context(), batch.NewBuilder(pruned), []byte(message)); err != nil {
		t.Fatal(err)
	}
	if got, want := formats.TakeUnknown(d), (map[string]int64{"a.x": 1, "a.l[].z": 1, "b": 1}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// FuzzNestedJSON checks that only valid JSON is accepted, and that no message affects the next row.
func FuzzNestedJSON(f *testing.F) {
	for _, m := range nestedMessages {
		f.Add(m)
	}
	for i := range nestedMessages[0] {
		f.Add(nestedMessages[0][:i] + nestedMessages[0][i+1:])
	}
	f.Fuzz(func(t *testing.T, m string) {
		rows, bad := decode(t, formats.JSON{}, nestedTopic, nestedMessages[0], " "+m, nestedMessages[0])
		if _, valid := jsontext.Valid([]byte(m)); !valid && bad == nil {
			t.Fatalf("%q is accepted", m)
		}
		if got := encoded(t, formats.JSON{}, rows); got[0] != got[len(got)-1] {
			t.Fatalf("%q: rows %q", m, got)
		}
	})
}
