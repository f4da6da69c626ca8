package formats_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
)

var fuzzedJSON = []string{
	`{}`, `{"id":1,"name":"x","share":0.5,"open":true}`, `{"open" : false , "id" : -12345678901 }`,
	`{"id":1,"id":2}`, `{"\u0069d":7,"name":"\ud83d\ude00\ud800\n"}`, `{"name":{"a":[1, 2, {}],"b":"\" \\"}}`,
	`{"name":["\u00fc\n\/"]}`, `{"name":null}`, `{"id":9223372036854775807,"name":12.50}`, `{"id":9223372036854775808}`, `{"share":1e400}`,
	`{"share":-0}`, `{"id":012}`, `{"x":1,}`, `{"x":}`, `{"name":"` + "\x01\xff" + `"}`, `[]`, `{"id":1}{`,
	` {"id":123456789012345678} `, `{"share":"NaN"}`, `{"id":-}`, `{"a":"b\"c","d":[true,false,null]}`, `{"id":00000001}`,
	`{"name":` + strings.Repeat("[", 400) + strings.Repeat("]", 400) + "}",
}

// FuzzJSON compares the decoder with encoding/json.
func FuzzJSON(f *testing.F) {
	for _, m := range fuzzedJSON {
		f.Add([]byte(m), []byte(fuzzedJSON[1]))
	}
	schema := schemaOf(column("id", i64), column("name", text), column("share", f64), column("open", boolean))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		d, err := formats.JSON{}.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range [][]byte{first, second, first} { // remembered members must not change the result
			if m == nil {
				m = []byte{}
			}
			b := batch.NewBuilder(schema)
			err := d.Decode(t.Context(), b, m)
			if err != nil && formats.AsBad(err) == nil {
				t.Fatalf("%q: the error %v is not a *Bad", m, err)
			}
			want, ok := standardJSON(m)
			switch {
			case err == nil && !json.Valid(m) && !lenient(m):
				t.Fatalf("%q is accepted, but it is not valid JSON", m)
			case err != nil && ok:
				t.Fatalf("%q: %v, want %q", m, err, want)
			}
			if err != nil || !ok {
				continue
			}
			cols := b.Build()
			got := make([]string, len(cols))
			for i, c := range cols {
				got[i] = c.ValueStr(0)
				c.Release()
			}
			got[1], want[1] = sameJSON(got[1]), sameJSON(want[1])
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%q is decoded as %q, want %q", m, got, want)
			}
		}
	})
}

// sameJSON returns an object or a list as encoding/json writes it, and other strings as they are.
func sameJSON(text string) string {
	var v any
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if text == "" || (text[0] != '{' && text[0] != '[') || d.Decode(&v) != nil {
		return text
	}
	b, _ := json.Marshal(v) // which has just been decoded
	return string(b)
}

// lenient reports whether m may contain syntax that we accept and encoding/json rejects.
func lenient(m []byte) bool {
	return bytes.ContainsFunc(m, func(r rune) bool { return r < ' ' }) || bytes.Contains(m, []byte("NaN")) ||
		bytes.Contains(m, []byte("Infinity"))
}

// standardJSON returns the values of a message's columns. Ok is false if encoding/json cannot read
// the message, a value does not fit its column, or both libraries differ on purpose.
func standardJSON(m []byte) (values []string, ok bool) {
	var object map[string]json.RawMessage
	nested := bytes.Count(m, []byte("[")) + bytes.Count(m, []byte("{"))
	if json.Unmarshal(m, &object) != nil || object == nil || !utf8.Valid(m) || nested > 300 {
		return nil, false
	}
	d := json.NewDecoder(bytes.NewReader(m)) // finds members that occur twice, of which we take the first
	_, _ = d.Token()
	for seen := map[string]bool{}; d.More(); {
		name, _ := d.Token()
		var v json.RawMessage
		if d.Decode(&v) != nil || seen[name.(string)] {
			return nil, false
		}
		seen[name.(string)] = true
	}
	for _, name := range []string{"id", "name", "share", "open"} {
		raw, ok := object[name]
		value := string(raw)
		if !ok || value == "null" {
			values = append(values, "(null)")
			continue
		}
		var err error
		switch name {
		case "id":
			_, err = strconv.ParseInt(value, 10, 64)
			if value == "-0" {
				value = "0"
			}
		case "name":
			var compact bytes.Buffer
			if raw[0] == '"' {
				err = json.Unmarshal(raw, &value)
			} else if err = json.Compact(&compact, raw); err == nil {
				value = compact.String()
			}
		case "share":
			var v float64
			if err = json.Unmarshal(raw, &v); err == nil {
				value = strconv.FormatFloat(v, 'g', -1, 64)
			}
		case "open":
			var v bool
			err = json.Unmarshal(raw, &v)
		}
		if err != nil {
			return nil, false
		}
		values = append(values, value)
	}
	return values, true
}

func TestJSONWithManyNames(t *testing.T) {
	topic := formats.Topic{Columns: schemaOf(column("id", i64))}
	messages := make([]string, 10_000)
	for i := range messages {
		messages[i] = fmt.Sprintf(`{"user-%d":{"a":1},"id":%d}`, i, i)
	}
	rows, bad := decode(t, formats.JSON{}, topic, messages...)
	defer rows.Release()
	if got := rowsOf(rows); len(bad) > 0 || len(got) != len(messages) || got[9999] != "9999" {
		t.Errorf("%d rows, the last one %s, and bad messages %q", len(got), got[len(got)-1], bad)
	}
}
