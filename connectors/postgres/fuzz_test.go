package postgres

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// Messages of any content are decoded or refused, and rows can be written again.
func FuzzMessages(f *testing.F) {
	row := tuple{[]byte{textValue, nullValue, unchangedValue}, [][]byte{[]byte("1"), nil, nil}}
	f.Add(row.append([]byte{updateMessage, 0, 0, 0, 1, 'N'}))
	f.Add(row.append(append(row.append([]byte{updateMessage, 0, 0, 0, 1, 'O'}), 'N')))
	f.Add([]byte("R\x00\x00\x00\x01public\x00t\x00d\x00\x01\x01id\x00\x00\x00\x00\x14\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, message []byte) {
		if len(message) == 0 {
			return
		}
		_, _ = parseRelation(message[1:]) // an error is fine
		var c change
		if c.parse(message) != nil || !c.hasNew {
			return
		}
		var again tuple
		w := wire{b: c.new.append(nil)}
		again.read(&w)
		if w.err() != nil || !slices.Equal(again.kinds, c.new.kinds) {
			t.Errorf("%q is read as %q and then as %q", message, c.new, again)
		}
	})
}

func FuzzPosition(f *testing.F) {
	f.Add(`[{"lsn":"1/A0","until":"0/1"},{"step":3,"after":["1"]}]`)
	f.Fuzz(func(t *testing.T, at string) {
		p, err := decodePosition(connectors.Position(at))
		if err != nil {
			return
		}
		if _, err := decodePosition(p.encode()); err != nil {
			t.Errorf("%q becomes %q, which is refused: %v", at, p.encode(), err)
		}
	})
}

// append appends the tuple in the form that read takes.
func (t *tuple) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(t.kinds)))
	for i, kind := range t.kinds {
		b = append(b, kind)
		if kind == textValue {
			b = binary.BigEndian.AppendUint32(b, uint32(len(t.values[i])))
			b = append(b, t.values[i]...)
		}
	}
	return b
}

// An array that is read can be written and read again.
func FuzzArray(f *testing.F) {
	for _, s := range []string{`{a,NULL,"\"\\n",""}`, `{{a},{b}}`, `[0:0]={a}`, `{"a\`, `{}`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, typ := range []arrow.DataType{types.Named("string[]"), types.Named("string[][]")} {
			p, to := valueParser{delimiter: ','}, batch.NewBuilder(arrow.NewSchema([]arrow.Field{{Type: typ}}, nil))
			if !p.append(to, 0, typ, []byte(text)) {
				continue
			}
			list := to.Build()[0].(*array.List)
			if shapeOf(list, 0) == nil || replacesCharacters(list, 0) {
				continue
			}
			written := unescapeCopy.Replace(string((&targetColumn{delimiter: ","}).appendList(nil, list, 0)))
			if !p.append(to, 0, typ, []byte(written)) || !array.Equal(list, to.Build()[0]) {
				t.Errorf("%q becomes %q", text, written)
			}
		}
	})
}
