package types

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
)

// The encoding is stored in buckets.
func TestNestedEncoding(t *testing.T) {
	typ := Named(`struct(n int64[], s string, m map(string, bool), f float64, d decimal(3, 1))`)
	v, ok := Parse(typ, `{"n":[0,-1,300,-300,null],"s":"a\u0000","m":{"b":true,"a":true,"a":false},"f":-0.0,"d":1.5}`)
	const want = "02807f82012c7dfed4ff01" + "036100ff0001" + "02036100018003620001810101" + "047fffffffffffffff" +
		"058000000000000000000000000000000f"
	if got := hex.EncodeToString([]byte(v.Bytes)); !ok || got != want {
		t.Errorf("got %s, %t; want %s", got, ok, want)
	}
}

// Elements sort like their values, before null and after the end of a shorter list.
func TestElementOrder(t *testing.T) {
	for _, d := range table {
		encoded := []string{string(rune(tagEnd))}
		for _, s := range d.Samples {
			v, _ := Parse(d.Type, s)
			e := string(AppendElement(nil, d.Type, v))
			if got, null, rest := NextElement(e + "\xff"); null || rest != "\xff" || Format(d.Type, got) != s {
				t.Errorf("%s: %s decodes as %s, %t, %q", d.Name, s, Format(d.Type, got), null, rest)
			}
			if HasSortKey(d.Type) {
				e = string(AppendSortKey(nil, ListOf(d.Type), e))
			}
			encoded = append(encoded, e+"\xff")
		}
		if encoded = append(encoded, string(AppendNullElement(nil))); !slices.IsSorted(encoded) {
			t.Errorf("%s: %q is not sorted", d.Name, encoded)
		}
	}
}

func TestNestedNames(t *testing.T) {
	for text, want := range map[string]string{
		`STRUCT<userId: bigint, tags: ARRAY<text>>`: `struct(userId int64, tags string[])`,
		`map(text, decimal(10,2)[])[]`:              `map(string, decimal(10, 2)[])[]`,
		`struct("a, ""b"")" jsonb, "" struct())`:    `struct("a, ""b"")" jsonb, "" struct())`,
	} {
		if typ := Named(text); typ == nil || ArrowName(typ) != want || !arrow.TypeEqual(Named(want), typ) {
			t.Errorf("%s is %v, want %s", text, typ, want)
		}
	}
	for _, text := range []string{"struct(a)", "struct(a int, a int)", "map(int)", "list()", "[]", "struct(a int"} {
		if typ := Named(text); typ != nil {
			t.Errorf("%s is accepted as %s", text, typ)
		}
	}
}

// Messages use SQL's names, which must not reach the names that are stored.
func TestNamesInMessages(t *testing.T) {
	for stored, want := range map[string]string{
		"utf8":                         "text",
		"date32":                       "date",
		"uint32":                       "uint32",
		"decimal(10, 2)":               "numeric(10, 2)",
		`string collate "C"`:           `text collate "C"`,
		"struct(string int64, b bool)": "struct(string bigint, b boolean)",
		"map(string, float64[])":       "map(text, double precision[])",
	} {
		typ := Named(stored)
		if NameOfStored(stored) != want || ArrowName(typ) != stored || !arrow.TypeEqual(Named(want), typ) {
			t.Errorf("%s is called %s, and stored as %s; want the name %s", stored, Name(typ), ArrowName(typ), want)
		}
	}
}

func TestCanonicalJSON(t *testing.T) {
	for _, c := range []struct{ in, want, key string }{
		{` {"bb": 1, "c": "\u0061\/", "bb": [ ]} `, `{"c":"a/","bb":[]}`, `{"c":"a/","bb":[]}`},
		{`[1.50, 1e2, 1.50E1, 15e-3, -0, -0.0, "1.0"]`, `[1.50,100,15.0,0.015,0,0.0,"1.0"]`, `[1.5,100,15,0.015,0,0,"1.0"]`},
		{`[1.0e9999, -Infinity]`, `[1e9999,"-Infinity"]`, `[1e9999,"-Infinity"]`},
	} {
		v, _ := Parse(JSON, c.in)
		if key := string(AppendKeyForm(nil, JSON, v.Bytes)); v.Bytes != c.want || key != c.key {
			t.Errorf("%s is %s with the key %s, want %s and %s", c.in, v.Bytes, key, c.want, c.key)
		}
	}
}

// Any text parses to a fixed point or is rejected, and any bytes decode.
func FuzzNestedValue(f *testing.F) {
	typ := Named(`struct(a int64[], m map(string, struct(x float64)), j json)`)
	f.Add(`{"a":[1,null],"m":{"k":{"x":1e3}},"j":{"b":[1.0e-2,"\n"]}}`)
	f.Add("\x02\x81\x01\x03a\x00")
	f.Fuzz(func(t *testing.T, s string) {
		AppendKeyForm(nil, typ, s)
		if v, ok := Parse(typ, s); ok {
			once, _ := Parse(typ, Format(typ, v))
			if twice, ok := Parse(typ, Format(typ, once)); !ok || twice != once {
				t.Errorf("%s parses as %s", Format(typ, once), Format(typ, twice))
			}
		}
	})
}
