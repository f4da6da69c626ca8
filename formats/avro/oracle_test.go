package avro_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	oracle "github.com/twmb/avro"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Random messages are written with one version of a random schema and read with the next one. A
// reference library must decode the same rows. The encoder then writes the rows, and the library
// reads the same values from its messages.
func TestOracle(t *testing.T) {
	encoded := 0
	for seed := range tier.Pick[uint64](60, 400) {
		m := &maker{Rand: rand.New(rand.NewPCG(seed, 1))}
		written := m.record(2, 1+m.IntN(6))
		wanted := m.evolve(written)
		writer, reader := parsed(t, written), parsed(t, wanted)
		resolved, err := oracle.Resolve(writer, reader)
		if err != nil {
			t.Fatalf("seed %d: %v\n%s\n%s", seed, err, textOf(t, written), textOf(t, wanted))
		}
		s := registrytest.New(t)
		id := s.Add("t-value", registry.Schema{Type: registry.Avro, Text: textOf(t, written)})
		s.Add("t-value", registry.Schema{Type: registry.Avro, Text: textOf(t, wanted)})
		format, topic := avro.Format{Registry: s.Client()}, formats.Topic{Name: "t"}
		columns, err := format.Describe(t.Context(), topic)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if seed%4 == 0 { // as if nested columns were declared as strings
			fields := columns.Fields()
			for i, f := range fields {
				if types.IsNested(f.Type) || types.IsJSON(f.Type) || types.IsInterval(f.Type) || f.Type.ID() == arrow.TIME64 {
					fields[i].Type = types.String
				}
			}
			columns = arrow.NewSchema(fields, nil)
		}
		d, err := format.NewDecoder(t.Context(), topic, formats.Columns(columns))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		to := batch.NewBuilder(columns)
		var expected []map[string]any
		for range 20 {
			body, err := writer.Encode(m.value(written))
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			var row any
			if _, err := resolved.Decode(body, &row); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			expected = append(expected, row.(map[string]any))
			if err := d.Decode(t.Context(), to, slices.Concat(header(id), body)); err != nil {
				t.Fatalf("seed %d: %v\n%s\n%s\n%v", seed, err, textOf(t, written), textOf(t, wanted), row)
			}
		}
		cols := to.Build()
		rows := array.NewRecordBatch(columns, cols, int64(len(expected)))
		compareRows(t, fmt.Sprintf("seed %d, decoder", seed), wanted, expected, rows)
		encoded += encode(t, seed, wanted, rows)
		rows.Release()
		for _, c := range cols {
			c.Release()
		}
		if t.Failed() {
			t.Fatalf("written as %s\nread as %s", textOf(t, written), textOf(t, wanted))
		}
	}
	if encoded < tier.Pick(50, 500) {
		t.Errorf("only %d columns were encoded", encoded)
	}
}

func parsed(t *testing.T, n *node) *oracle.Schema {
	t.Helper()
	s, err := oracle.Parse(textOf(t, n))
	if err != nil {
		t.Fatalf("%v\n%s", err, textOf(t, n))
	}
	return s
}

func header(id formats.SchemaID) []byte {
	return binary.BigEndian.AppendUint32([]byte{0}, uint32(id.Number))
}

// encode writes the columns that are not JSON strings, and checks that the library decodes the
// same values. It returns the number of these columns.
func encode(t *testing.T, seed uint64, n *node, rows arrow.RecordBatch) int {
	t.Helper()
	flat := &node{kind: "record"}
	var fields []arrow.Field
	var cols []arrow.Array
	for i, f := range n.fields {
		if kind := innermost(f.t).kind; seed%4 == 0 && (kind == "array" || kind == "map" || kind == "record") {
			continue
		}
		flat.fields = append(flat.fields, f)
		fields, cols = append(fields, rows.Schema().Field(i)), append(cols, rows.Column(i))
	}
	if len(fields) == 0 {
		return 0
	}
	flat.text = recordText(n.name, flat.fields)
	part := array.NewRecordBatch(arrow.NewSchema(fields, nil), cols, rows.NumRows())
	defer part.Release()
	e, err := avro.Format{Schema: textOf(t, flat)}.NewEncoder(t.Context(), formats.Topic{}, part.Schema())
	if err != nil {
		t.Fatalf("seed %d: encode %v: %v (%s)", seed, part.Schema(), err, base.KindOf(err))
	}
	var out formats.Messages
	if err := e.Encode(t.Context(), &out, part); err != nil {
		t.Fatalf("seed %d: encode: %v", seed, err)
	}
	s := parsed(t, flat)
	var expected []map[string]any
	for i := range int(part.NumRows()) {
		var row any
		if rest, err := s.Decode(out.At(i), &row); err != nil || len(rest) > 0 {
			t.Fatalf("seed %d: the other library cannot read message %x: %v, %d bytes remain", seed, out.At(i), err, len(rest))
		}
		expected = append(expected, row.(map[string]any))
	}
	compareRows(t, fmt.Sprintf("seed %d, encoder", seed), flat, expected, part)
	return len(fields)
}

// innermost returns the type of an optional value.
func innermost(n *node) *node {
	if n.kind == "union" && len(n.branches) == 2 {
		if n.branches[0].kind == "null" {
			return n.branches[1]
		}
		return n.branches[0]
	}
	return n
}

func compareRows(t *testing.T, what string, n *node, want []map[string]any, rows arrow.RecordBatch) {
	t.Helper()
	for c, f := range n.fields {
		col := rows.Column(c)
		for i, row := range want {
			if theirs := row[f.name]; !sameCell(innermost(f.t), theirs, col, i) {
				t.Errorf("%s: column %q (%s) has %s in row %d, want %v (%T)", what, f.name, col.DataType(), col.ValueStr(i), i,
					theirs, theirs)
				break
			}
		}
	}
}

// sameCell reports whether a column has a value that the other library has read.
func sameCell(n *node, want any, col arrow.Array, i int) bool {
	if want == nil || col.IsNull(i) {
		return want == nil && col.IsNull(i)
	}
	switch c := col.(type) {
	case *array.Boolean:
		return want == c.Value(i)
	case *array.Int32:
		return want == c.Value(i)
	case *array.Int64:
		return want == c.Value(i)
	case *array.Float32:
		return want == c.Value(i)
	case *array.Float64:
		return want == c.Value(i)
	case *array.Binary:
		return bytes.Equal(want.([]byte), c.Value(i))
	case *array.Date32:
		return want.(time.Time).Equal(c.Value(i).ToTime())
	case *array.Timestamp:
		return want.(time.Time).Truncate(time.Microsecond).Equal(c.Value(i).ToTime(arrow.Microsecond))
	case *array.Decimal128:
		scale := c.DataType().(*arrow.Decimal128Type).Scale
		one := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
		return want.(*big.Rat).Cmp(new(big.Rat).SetFrac(c.Value(i).BigInt(), one)) == 0
	}
	text := types.Format(col.DataType(), vector.ValueAt(col, i))
	switch want := want.(type) {
	case string:
		if !types.IsJSON(col.DataType()) {
			return text == want
		}
	case [16]byte:
		return text == uuidText(want)
	}
	d := json.NewDecoder(bytes.NewReader([]byte(text)))
	d.UseNumber()
	var ours any
	return d.Decode(&ours) == nil && sameJSON(n, want, ours)
}

func uuidText(b [16]byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// sameJSON compares a value that the other library has read with one that was written as JSON.
func sameJSON(n *node, want, ours any) bool {
	switch want := want.(type) {
	case nil:
		return ours == nil
	case bool:
		return ours == want
	case int32, int64:
		return ours == json.Number(fmt.Sprint(want))
	case float32:
		v, err := strconv.ParseFloat(fmt.Sprint(ours), 32)
		return err == nil && float32(v) == want
	case float64:
		v, err := strconv.ParseFloat(fmt.Sprint(ours), 64)
		return err == nil && v == want
	case string:
		return ours == want
	case []byte:
		return ours == base64.StdEncoding.EncodeToString(want)
	case [16]byte:
		return ours == uuidText(want)
	case *big.Rat:
		v, ok := new(big.Rat).SetString(fmt.Sprint(ours))
		return ok && v.Cmp(want) == 0
	case time.Time:
		text, _ := ours.(string)
		if innermost(n).kind == "date" {
			return text == want.Format(time.DateOnly)
		}
		if strings.HasPrefix(innermost(n).kind, "local-") {
			text = strings.TrimSuffix(text, "Z") + "Z" // a value that is read as JSON text has the Z
		}
		v, err := time.Parse(time.RFC3339Nano, text)
		return err == nil && v.Equal(want.Truncate(time.Microsecond))
	case []any:
		list, _ := ours.([]any)
		return slices.EqualFunc(want, list, func(a, b any) bool { return sameJSON(n.items, a, b) })
	case map[string]any:
		object, ok := ours.(map[string]any)
		if !ok || len(object) != len(want) {
			return false
		}
		for name, v := range want {
			of := n.items
			for _, f := range n.fields {
				if f.name == name {
					of = innermost(f.t)
				}
			}
			if !sameJSON(of, v, object[name]) {
				return false
			}
		}
		return true
	}
	return false
}
