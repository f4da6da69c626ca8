package jsonstream

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// split feeds the input in pieces, and returns the records, with "!" if bad. With restart,
// it replaces the splitter at every position.
func split(t *testing.T, path, input string, piece int, restart bool) (records []string) {
	s, data := New(path), []byte(input)
	for from, to := 0, 0; ; {
		step := s.Next(data[from:min(to, len(data))], to > len(data))
		from += step.N
		switch {
		case step.Stalled() && to > len(data):
			if from != len(data) || s.Pending() {
				t.Fatalf("%.200q: stopped at byte %d", input, from)
			}
			return records
		case step.Stalled():
			if to += piece; to-from > MaxRecord+3*piece+3*maxSpace {
				t.Fatal("the buffer is unbounded")
			}
		case step.Err != nil:
			records = append(records, "!"+string(step.Record))
		case step.Record != nil:
			records = append(records, string(step.Record))
		}
		if restart && !s.Pending() {
			s = Splitter{State: s.State, path: s.path}
		}
	}
}

// In these cases, ~ is a line feed and | separates records.
var cases = []struct{ path, input, want string }{
	{"", `{"a":1}{"a":"}{"} {~ "a": 3~}~`, `{"a":1}|{"a":"}{"}|{~ "a": 3~}`},
	{"", `[]~[ {"a":1} ,~2,[3]][{}]`, `{"a":1}|2|[3]|{}`},
	{"", `{"a":~{"a":2}~{"a":"x~{"a":4}~[INFO] x~{"a":[~{"a":7}~{~{}`,
		`!{"a":|{"a":2}|!{"a":"x|{"a":4}|![INFO] x|!{"a":[|{"a":7}|!{|{}`},
	{"", `{"a":1}}~ {"a":2}~x {"a":3}~{"a":4`, `!{"a":1}}|{"a":2}|!x {"a":3}|!{"a":4`},
	{"", `{"a":tru}{"a":2}`, `!{"a":tru}|{"a":2}`},
	{"", `{~ "a": x,~ "b": [~  {"a":1}~ ]~}~{~ "a": 2~}`, `!{~ "a": x,~ "b": [~  {"a":1}~ ]~}|{~ "a": 2~}`},
	{"", `[{"a":x,"b":[{},{}]},{"a":2,{"a":3},{"a":"5" x"},{"a":[]]},{}]`,
		`!{"a":x,"b":[{},{}]}|!{"a":2|{"a":3}|!{"a":"5" x"}|!{"a":[]]}|{}`},
	{"", `[~ {"a":[["x~ {"a":2}~]`, `!{"a":[["x|{"a":2}`},
	{"", `[{"a":1},{"a":2}`, `{"a":1}|{"a":2}|!`},
	{"R", `{"x":{"R":[0]},"R":[1,{"R":[]}],"y":[2]}{"R":[]}{"R":null}~{"R":[3]}`, `1|{"R":[]}|3`},
	{"a.b", `{ "b": [0], "a" : { "c": 1, "b" : [ 1 ], "d": {} }, "e": 2 }`, `1`},
	{"R", `{"x":1}~{"R":7}~[1]~{"x":y,"R":[0]}~{"R":[1]}`, `!{"x":1}|!{"R":7}|![1]|!{"x":y,"R":[0]}|1`},
	{"R", `{"R":[1,{"a~{"R":[2,~{"R":[3]}~{"R":[4]~{"R":[5]}`, `1|!{"a|2|!|3|4|!]|5`},
	{"logEvents", `{"messageType":"CONTROL_MESSAGE","logEvents":[0]}{"messageType":"DATA_MESSAGE","logEvents":[1]}`, `1`},
}

func TestSplitter(t *testing.T) {
	for _, c := range cases {
		records := split(t, c.path, strings.ReplaceAll(c.input, "~", "\n"), 1000, false)
		if got := strings.ReplaceAll(strings.Join(records, "|"), "\n", "~"); got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.input, got, c.want)
		}
	}
}

func TestExcessiveValues(t *testing.T) {
	large := `{"a":["` + strings.Repeat("x", MaxRecord) + `\"],",{}]}`
	deep := strings.Repeat("[", 1000) + strings.Repeat("]", 1000)
	got := split(t, "R", `{"other":`+large+`,"R":[1,`+large+`,2,`+deep+`,3]}`, 4<<20, true)
	if want := []string{"1", "!" + large[:maxRaw], "2", "!" + deep, "3"}; !slices.Equal(got, want) {
		t.Errorf("got %.20q, want %.20q", got, want)
	}
}

// checkSplit checks that buffering and restarts do not matter, and that valid arrays are split as
// by encoding/json.
func checkSplit(t *testing.T, path, input string) {
	want := split(t, path, input, len(input)+1, false)
	if got := split(t, path, input, 1, true); !slices.Equal(got, want) {
		t.Fatalf("%q: got %q byte by byte, and %q at once", input, got, want)
	}
	var elements []json.RawMessage
	if _, ok := jsontext.Valid([]byte(input)); !ok || path != "" || json.Unmarshal([]byte(input), &elements) != nil {
		return
	}
	if elements != nil && !slices.EqualFunc(want, elements, func(a string, b json.RawMessage) bool { return a == string(b) }) {
		t.Fatalf("%q: got %q, want %s", input, want, elements)
	}
}

func TestDamageAtEveryByte(t *testing.T) {
	for _, c := range cases {
		input := strings.ReplaceAll(c.input, "~", "\n")
		for i := range len(input) {
			checkSplit(t, c.path, input[:i])
			for _, damage := range "{}[],:\"\\\n x" {
				checkSplit(t, c.path, input[:i]+string(damage)+input[i+1:])
			}
		}
	}
}

func FuzzSplitter(f *testing.F) {
	for _, c := range cases {
		f.Add(c.path, strings.ReplaceAll(c.input, "~", "\n"))
	}
	f.Fuzz(checkSplit)
}
