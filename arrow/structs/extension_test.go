package structs

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// readAs decodes one value of a column into a V, and returns it or the error as text.
func readAs[V any](t *testing.T, typ arrow.DataType, text string) string {
	t.Helper()
	schema := arrow.NewSchema([]arrow.Field{{Name: "v", Type: typ}}, nil)
	v, ok := types.Parse(typ, text)
	if !ok {
		t.Fatalf("%q is not a %s", text, typ)
	}
	b := vector.NewBuilder(schema)
	b.Append(0, v)
	d, err := NewDecoder[struct{ V V }](schema)
	if err != nil {
		return err.Error()
	}
	if err := d.Reset(b.Build()); err != nil {
		t.Fatal(err)
	}
	var row struct{ V V }
	if err := d.Decode(0, &row); err != nil {
		return err.Error()
	}
	return fmt.Sprint(row.V)
}

func TestExtensionsReadAsText(t *testing.T) {
	for _, d := range types.All() {
		for i := 0; i < len(d.Samples) && types.IsExtension(d.Type); i++ {
			if got := readAs[string](t, d.Type, d.Samples[i]); got != d.Samples[i] {
				t.Errorf("%s: got %q, want %q", d.Name, got, d.Samples[i])
			}
		}
	}
}

func TestExtensionsReadAsGoTypes(t *testing.T) {
	for _, c := range [][2]string{
		{readAs[numeric.Number](t, types.Numeric, "1.50"), "1.50"},
		{readAs[numeric.Number](t, types.DeclaredNumeric(5, 2), "1.5"), "1.50"},
		{readAs[float64](t, types.BoundedNumeric(2), "1.50"), "1.5"},
		{readAs[float64](t, types.Numeric, "1e400"), `column "v" is 1000`},
		{readAs[int64](t, types.Numeric, "1"), "field V of"},
		{readAs[netip.Addr](t, types.Inet, "10.0.0.9"), "10.0.0.9"},
		{readAs[netip.Addr](t, types.Inet, "10.0.0.9/8"), `column "v" is 10.0.0.9/8, but`},
		{readAs[netip.Prefix](t, types.CIDR, "10.0.0.0/8"), "10.0.0.0/8"},
		{readAs[[16]byte](t, types.UUID, "01020000-0000-0000-0000-000000000000"), "[1 2 0"},
		{readAs[[]byte](t, types.Varchar, "a"), "[97]"},
	} {
		if !strings.HasPrefix(c[0], c[1]) {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestOpaqueStructsRoundTrip(t *testing.T) {
	type row struct {
		N          numeric.Number
		Host, None netip.Addr
		Net        netip.Prefix
	}
	n, _ := numeric.Parse("-12.50")
	want := row{N: n, Host: netip.MustParseAddr("::1"), Net: netip.MustParsePrefix("10.0.0.9/8")}
	var fromColumns, fromState row

	e, err := NewEncoder[row]()
	if err != nil {
		t.Fatal(err)
	}
	d, err := NewDecoder[row](e.Schema())
	if err != nil {
		t.Fatal(err)
	}
	rebuilt, err := TypeOfLayout(Layout(reflect.TypeFor[row]()))
	if err != nil {
		t.Fatal(err)
	}
	codec, err := NewCodec(rebuilt)
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{
		e.Append(&want), d.Reset(e.Flush()), d.Decode(0, &fromColumns),
		codec.Decode(codec.Append(nil, reflect.ValueOf(want)), reflect.ValueOf(&fromState).Elem()),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, got := range []row{fromColumns, fromState} {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
