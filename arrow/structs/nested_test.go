package structs

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

type hexID [2]byte

func (h hexID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

func (h *hexID) UnmarshalText(text []byte) error {
	_, err := hex.Decode(h[:], text)
	return err
}

type lineItem struct {
	SKU      string `json:"sku"`
	Quantity *int32 `json:"ignored" sabot:"n"`
}

type document struct {
	*Inner
	ID     hexID `json:"docId"`
	Hash   [2]byte
	Items  []lineItem
	Grid   [2][]*bool
	ByDay  map[int]map[string]*lineItem
	Wait   calendar.Interval
	Raw    json.RawMessage
	Extra  any
	Secret func() `json:"-"`
}

// decodeText decodes values of a column "c" of the named type.
func decodeText[T any](t *testing.T, typeName string, values ...string) (rows []T, _ error) {
	t.Helper()
	typ := types.Named(typeName)
	schema := arrow.NewSchema([]arrow.Field{{Name: "c", Type: typ, Nullable: true}}, nil)
	b := vector.NewBuilder(schema)
	for _, text := range values {
		v, ok := types.Parse(typ, text)
		if !ok {
			t.Fatalf("%s is not a %s", text, typeName)
		}
		b.Append(0, v)
	}
	d, err := NewDecoder[struct{ C T }](schema)
	if err != nil {
		return nil, err
	}
	err = d.Reset(b.Build())
	var row struct{ C T } // reused, as in a lane
	for i := range values {
		if bad := d.Decode(i, &row); bad == nil {
			rows = append(rows, row.C)
		} else {
			err = bad
		}
	}
	return rows, err
}

func TestNestedRows(t *testing.T) {
	want := []document{{
		Inner: &Inner{1, 2}, ID: hexID{1, 255}, Hash: [2]byte{3, 4},
		Items: []lineItem{{"tea", new(int32(2))}, {}},
		Grid:  [2][]*bool{{}, {nil, new(true)}},
		ByDay: map[int]map[string]*lineItem{9: nil, -1: {}, 3: {"b": nil, "a": {SKU: "cup"}}},
		Wait:  calendar.Interval{Days: 2},
		Raw:   json.RawMessage(`{"a":[1]}`),
		Extra: map[string]any{"x": []any{1.5, "y", nil, json.Number("9007199254740993")}},
	}, {}}
	e, err := NewEncoder[struct{ C document }]()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range want {
		if err := e.Append(&struct{ C document }{d}); err != nil {
			t.Fatal(err)
		}
	}
	c := vector.Of(e.Flush()[0])
	full, zero := types.Format(c.Type, c.Value(0)), types.Format(c.Type, c.Value(1))
	const text = `{"a":1,"b":2,"docId":"01ff","hash":"AwQ=","items":[{"sku":"tea","n":2},{"sku":"","n":null}],` +
		`"grid":[[],[null,true]],"by_day":{"-1":{},"3":{"a":{"sku":"cup","n":null},"b":null},"9":null},` +
		`"wait":"2 days","raw":{"a":[1]},"extra":{"x":[1.5,"y",null,9007199254740993]}}`
	if full != text {
		t.Errorf("encoded\n%s, want\n%s", full, text)
	}
	for _, typ := range []string{types.Name(c.Type), "json"} {
		got, err := decodeText[document](t, typ, full, zero)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("from %s: %v (-want +got):\n%s", typ, err, diff)
		}
	}
	for _, bad := range []document{{Raw: json.RawMessage("{")}, {Extra: math.NaN()}, {Extra: big.NewInt(1)}} {
		if e.Append(&struct{ C document }{bad}) == nil {
			t.Errorf("%v was encoded", bad)
		}
	}
}

func TestNestedConversions(t *testing.T) {
	show := func(rows any, err error) string { return fmt.Sprint(rows, " ", err) }
	type sparse struct {
		Note  string `sabot:",optional"`
		N     int    `json:"n,omitempty"`
		OldID int    `json:"oldId"`
	}
	for want, got := range map[string]string{
		"[{ 1 2} { 0 3}] <nil>": show(decodeText[sparse](t, "struct(x bool, old_id int64, n int64)",
			`{"n":1,"old_id":2}`, `{"old_id":3}`)),
		"[map[a:1 b:2.5] map[]] <nil>": show(decodeText[map[string]float64](t, "struct(a int64, b float64)",
			`{"a":1,"b":2.5}`, `{}`)),
		`[{"a":1}] <nil>`: show(decodeText[string](t, "struct(a int64)", `{"a":1}`)),
		"[25h0m0s] <nil>": show(decodeText[time.Duration](t, "interval", "1 day 1 hour")),
		`"c[].sku", but the fields of c[] are skus, n (did you mean "skus"?)`: show(
			decodeText[[]lineItem](t, "struct(skus string, n int32)[]")),
		`[[]] column "c[].sku" is null, but field C[].SKU of`: show(
			decodeText[[]lineItem](t, "struct(sku string, n int32)[]", `[{}]`, `[]`)),
		`c[].n is "many", which is not a valid integer`: show(decodeText[[]lineItem](t, "json", `[{"sku":"a","n":"many"}]`)),
		`[[1]] column "c[]" does not fit`:               show(decodeText[[]int8](t, "int64[]", `[300]`, `[1]`)),
		`column "c" has 3 elements`:                     show(decodeText[[2]int](t, "int64[]", `[1,2,3]`)),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzCodecOfMaps(f *testing.F) {
	type state struct {
		inner
		Seen  map[string]struct{}
		ByDay map[[2]int8]map[bool]uint8
	}
	want := state{inner{1, 2}, map[string]struct{}{"a": {}, "b": {}, "": {}},
		map[[2]int8]map[bool]uint8{{1, 2}: {true: 1, false: 2}, {}: {}}}
	rebuilt, err := TypeOfLayout(Layout(reflect.TypeOf(want)))
	if err != nil {
		f.Fatal(err)
	}
	codec, _ := NewCodec(reflect.TypeOf(want))
	other, _ := NewCodec(rebuilt)
	encoded, got := codec.Append(nil, reflect.ValueOf(want)), state{}
	err = errors.Join(codec.Decode(encoded, reflect.ValueOf(&got).Elem()), other.Decode(encoded, reflect.New(rebuilt).Elem()))
	if err != nil || !reflect.DeepEqual(got, want) {
		f.Fatalf("decoded %v, %v; want %v", got, err, want)
	}
	for n := range encoded {
		f.Add(encoded[:n+1])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v := reflect.New(rebuilt).Elem()
		if other.Decode(b, v) == nil && !bytes.Equal(other.Append(nil, v), other.Append(nil, v)) {
			t.Error("the encoding is not deterministic")
		}
	})
}
