package kafka

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

func TestNumericKeys(t *testing.T) {
	const seven, minusTwo = "\x00\x00\x00\x00\x00\x00\x00\x07", "\xff\xff\xff\xff\xff\xff\xff\xfe"
	for _, c := range []struct {
		format formats.Format
		typ    string
		keys   [][2]string // each with its value
	}{
		{nil, "int64", [][2]string{{"12345678", "12345678"}, {"abcdefgh", "bad"}, {"żółw1", "bad"}, {seven[4:], "bad"}}},
		{nil, "int64", [][2]string{{seven, "7"}, {minusTwo, "-2"}, {"12345678", "bad"}, {"42", "42"}}},
		{nil, "int32", [][2]string{{"1234", "1234"}, {minusTwo[4:], "-2"}, {"0\x00\x00\x00", "bad"}}},
		{nil, "float64", [][2]string{{"1.500000", "1.5"}, {"\x3f\xf8\x00\x00\x00\x00\x00\x00", "1.5"}}},
		{formats.Raw{}, "int64", [][2]string{{seven, "bad"}, {"12345678", "12345678"}}},
		{formats.Binary{}, "int64", [][2]string{{"12345678", "3544952156018063160"}, {"42", "bad"}, {minusTwo, "-2"}}},
		{formats.Binary{}, "float32", [][2]string{{"\x3f\xc0\x00\x00", "1.5"}}},
	} {
		schema := arrow.NewSchema([]arrow.Field{{Name: KeyColumn, Type: types.Named(c.typ)}}, nil)
		d, err := Source{KeyFormat: c.format}.keyDecoder(t.Context(), "t", formats.Columns(schema)[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range c.keys {
			to, got := batch.NewBuilder(schema), "bad"
			if d.Decode(t.Context(), to, []byte(k[0])) == nil {
				got = to.Build()[0].ValueStr(0)
			}
			if got != k[1] {
				t.Errorf("%T: %q as %s is %s, want %s", c.format, k[0], c.typ, got, k[1])
			}
		}
	}
}

// A binary key that is read is written back unchanged.
func FuzzBinaryKey(f *testing.F) {
	for _, key := range []string{"", "\xff\xfe", "\x80234", "12345678"} {
		f.Add([]byte(key))
	}
	f.Fuzz(func(t *testing.T, key []byte) {
		for _, name := range []string{"int16", "int32", "int64", "uint32", "float32", "float64"} {
			schema := arrow.NewSchema([]arrow.Field{{Name: KeyColumn, Type: types.Named(name)}}, nil)
			d, _ := formats.Binary{}.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
			e, _ := formats.Binary{}.NewEncoder(t.Context(), formats.Topic{}, schema)
			to := batch.NewBuilder(schema)
			if d.Decode(t.Context(), to, key) != nil {
				continue
			}
			var out formats.Messages
			row := array.NewRecordBatch(schema, to.Build(), 1)
			if err := e.Encode(t.Context(), &out, row); err != nil ||
				(string(out.At(0)) != string(key) && row.Column(0).ValueStr(0) != "NaN") {
				t.Errorf("%s: %x becomes %x (%v)", name, key, out.Data, err)
			}
		}
	})
}
