package jsonpath

import (
	"bytes"
	"testing"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// The answers are compared with PostgreSQL's in the tests of package session.

// budget is a meter that panics with itself when it is used up.
type budget struct{ steps, bytes int }

func (b *budget) Spend(steps int) {
	if b.steps -= steps; b.steps < 0 {
		panic(b)
	}
}

func (b *budget) Reserve(bytes int) {
	if bytes > b.bytes {
		panic(b)
	}
}

// within reports whether f ends before it uses up the budget.
func within(b *budget, f func()) (ended bool) {
	defer func() {
		if p := recover(); p != nil && p != any(b) {
			panic(p)
		}
	}()
	f()
	return true
}

func TestMeterEndsAnExponentialPath(t *testing.T) {
	source := "$" + string(bytes.Repeat([]byte("[0,0]"), 60))
	for name, b := range map[string]*budget{"time": {1 << 16, 1 << 60}, "memory": {1 << 60, 1 << 20}} {
		path, err := Parse(b, source)
		if err != nil {
			t.Fatal(err)
		}
		if within(b, func() { _, err = path.Query([]byte("1"), Options{Meter: b}) }) {
			t.Errorf("the query ended within its %s, with the error %v", name, err)
		}
	}
}

// FuzzPath checks that a printed path parses to itself, and that all results are valid JSON.
func FuzzPath(f *testing.F) {
	for _, source := range []string{
		`strict $.a[0 to last, 1].**{1 to last} ? (@.n > -1.5e1 && !(@.s starts with $v))`,
		`($.a[*].n.abs() * 2 % 3).type()`, `-$.*.size()`, `(exists($."\u{e9}\n")) is unknown`,
		`$.a.keyvalue().keyvalue().id`, `$.**.s ? (@ like_regex "^a.*" flag "is").double()`,
		`$.t.datetime() < "2024-01-01 10 +01".datetime("YYYY-MM-DD HH24 TZH")`, `(1 == 1).type() /* c */`,
	} {
		f.Add(source, `{"a":[{"n":1.50,"s":"ab"},{"n":null}],"t":"2024-02-29"}`)
	}
	f.Fuzz(func(t *testing.T, source, text string) {
		b := &budget{1 << 20, 1 << 20}
		within(b, func() {
			path, err := Parse(b, source)
			if err != nil {
				return
			}
			printed := path.Append(nil)
			again, err := Parse(b, string(printed))
			if err != nil || !bytes.Equal(again.Append(nil), printed) {
				t.Fatalf("%q prints as %q, which does not parse to itself: %v", source, printed, err)
			}
			document, ok := jsontext.AppendCanonical(nil, []byte(text))
			if !ok {
				return
			}
			o := Options{Meter: b, Variables: []byte(`{"v":"a"}`), Silent: true, Zone: calendar.UTC}
			_, _ = path.Exists(document, o) // it must only not panic
			values, _ := path.Query(document, o)
			for _, v := range values {
				if _, ok := jsontext.Valid(v); !ok {
					t.Fatalf("%q yields %q", source, v)
				}
			}
		})
	})
}
