package plan

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// fill gives random values to about half of the fields, so the test covers any that a type gains.
func fill(v reflect.Value, random *rand.Rand, depth int) {
	if depth == 0 || !v.CanSet() {
		return
	}
	switch t := v.Type(); {
	case t.Kind() == reflect.String:
		texts := []string{"a", "b", "<\n>", "é\u2028", "\xff", `"project":[{"op":""}]`, `\`}
		v.SetString(texts[random.IntN(1+random.IntN(len(texts)))])
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt(), v.CanUint(), v.CanFloat(), t == reflect.TypeFor[any]():
		v.Set(reflect.ValueOf(7).Convert(t))
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		fill(v.Elem(), random, depth)
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			if random.IntN(2) == 0 {
				fill(v.Field(i), random, depth-1)
			}
		}
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, random.IntN(3), 2))
		fallthrough
	case t.Kind() == reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), random, depth)
		}
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range random.IntN(2) {
			key, value := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
			fill(key, random, depth)
			fill(value, random, depth)
			v.SetMapIndex(key, value)
		}
	}
}

func TestEncodeAndStoredAgreeWithJSON(t *testing.T) {
	for seed := range uint64(200) {
		var p, decoded Plan
		fill(reflect.ValueOf(&p).Elem(), rand.New(rand.NewPCG(seed, 1)), 7)
		want, err := json.Marshal(p.complete())
		if err == nil {
			err = json.Unmarshal(want, &decoded)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, err := p.Encode(); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d: Encode returns %v and\n%s\nwant\n%s", seed, err, got, want)
		}
		if !reflect.DeepEqual(p.Stored(), decoded) {
			t.Fatalf("seed %d: Stored differs from\n%s", seed, want)
		}
	}
}

func TestStoredKeepsNegativeZero(t *testing.T) {
	p := Plan{Nodes: []*Node{{Filter: new(Lit(math.Copysign(0, -1)))}}}
	if !math.Signbit(p.Stored().Nodes[0].Filter.Lit.Float) {
		t.Error("the literal has lost its sign")
	}
}

func TestEqualExprsComparesAllStoredFields(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for f := range reflect.TypeFor[Expr]().Fields() {
		for range 10 {
			var e Expr
			fill(reflect.ValueOf(&e).Elem().Field(f.Index[0]), random, 2)
			if got := EqualExprs([]Expr{e}, []Expr{{}}); got != (Hash(e) == Hash(Expr{})) {
				t.Fatalf("with another %s, EqualExprs returns %t", f.Name, got)
			}
		}
	}
}
