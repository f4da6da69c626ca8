package structs

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/arrow/types"
)

type part struct {
	Took  time.Duration
	Notes []byte
}

type whole struct {
	At    time.Time
	N     int32
	Tags  []string
	Inner *part
	More  []part
}

// A program that has only the layout of a type can decode its bytes.
func TestLayout(t *testing.T) {
	const want = "struct{At time.Time; N int32; Tags []string; Inner *struct{Took int64; Notes []uint8}; More []struct{Took int64; Notes []uint8}}"
	typ := reflect.TypeFor[whole]()
	layout := Layout(typ)
	if layout != want {
		t.Errorf("the layout is %s, want %s", layout, want)
	}
	c, err := NewCodec(typ)
	if err != nil {
		t.Fatal(err)
	}
	v := whole{time.Unix(1, 0).UTC(), 7, []string{"a", "b"}, &part{time.Second, []byte("x")}, []part{{Took: 1}}}
	same, err := TypeOfLayout(layout)
	if err != nil {
		t.Fatal(err)
	}
	other, err := NewCodec(same)
	if err != nil {
		t.Fatal(err)
	}
	got := reflect.New(same).Elem()
	if err := other.Decode(c.Append(nil, reflect.ValueOf(v)), got); err != nil {
		t.Fatal(err)
	}
	a, err1 := json.Marshal(v)
	b, err2 := json.Marshal(got.Interface())
	if err1 != nil || err2 != nil || string(a) != string(b) {
		t.Errorf("decoded %s, want %s", b, a)
	}
	for _, bad := range []string{"", "struct{", "complex64", "struct{a int}", "[n]int", "map[[]int]int", "func()"} {
		if _, err := TypeOfLayout(bad); err == nil {
			t.Errorf("the layout %q is no error", bad)
		}
	}
}

func TestTimeOfDay(t *testing.T) {
	type shop struct{ Opens types.TimeOfDay }
	e, err := NewEncoder[shop]()
	if err != nil || e.Schema().Field(0).Type != types.Time {
		t.Fatal(e, err)
	}
	want, got := shop{9 * 3600e6}, shop{}
	e.Append(&want)
	d, err := NewDecoder[shop](e.Schema())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Reset(e.Flush()), d.Decode(0, &got)); err != nil || got != want {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
