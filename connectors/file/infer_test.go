package file_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// typesOf returns the inferred columns as "name type".
func typesOf(t *testing.T, s file.Source) string {
	t.Helper()
	schema, _, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, f := range schema.Fields() {
		out = append(out, f.Name+" "+strings.ReplaceAll(f.Type.String(), types.JSON.String(), "json"))
	}
	return strings.Join(out, ", ")
}

// A column is a number only if each of its values prints back the same.
func TestInferenceLosesNothing(t *testing.T) {
	for values, want := range map[string]string{
		"1,-20,0":                              "int64",
		"02134,10115":                          "utf8",
		"00":                                   "utf8",
		"-0":                                   "float64",
		"+4930123456":                          "utf8",
		"+1.5":                                 "utf8",
		"Inf":                                  "utf8",
		"inf,1.5":                              "utf8",
		"NaN,2":                                "utf8",
		"0x1p4":                                "utf8",
		"1_000":                                "utf8",
		"9223372036854775807":                  "int64",
		"9223372036854775808":                  "utf8",
		"99999999999999999999,1":               "utf8",
		"9007199254740993,1":                   "int64",
		"9007199254740993,0.5":                 "utf8", // a float64 would change it to ...992
		"9007199254740992,0.5":                 "float64",
		"1,2,2.5":                              "float64",
		"19.90,0.10,100":                       "float64",
		"0.1234567890123456789":                "utf8",
		"0.30000000000000004":                  "float64",
		"0.10000000000000001,1e-7,2.5E+10":     "float64",
		"90071992547409.931":                   "utf8",
		"1234567890123456.78":                  "utf8",
		"12e5":                                 "utf8", // a code rather than a number
		"1e400":                                "utf8",
		"1e-400":                               "utf8",
		"007.5":                                "utf8",
		".5,-.25":                              "float64",
		".":                                    "utf8",
		"1,true":                               "utf8",
		"true,false":                           "bool",
		"2024-01-02T03:04:05.123456Z":          "timestamp[us, tz=UTC]",
		"2024-01-02 03:04:05.123456789":        "utf8",
		"2024-01-02 03:04:05,2024-01-02":       "utf8",
		"2024-01-02T03:04:05Z,1700000000":      "utf8",
		"2024-01-02T03:04:05Z,2024-02-30T1:00": "utf8",
	} {
		text := "a\n" + strings.ReplaceAll(values, ",", "\n") + "\n"
		if got := typesOf(t, file.Source{URL: write(t, "in.csv", []byte(text))}); got != "a "+want {
			t.Errorf("%s: %s, want %s", values, got, want)
		}
	}
	for values, want := range map[string]string{
		"1,2.5":                "float64",
		"12e5":                 "float64",
		"1E-400":               "utf8",
		"18446744073709551615": "utf8",
		`"1",2`:                "json",
		`{"x":1},2`:            "json",
		"1,true":               "json",
		"0.5,null":             "float64",
	} {
		text := `{"a":` + strings.ReplaceAll(values, ",", "}\n"+`{"a":`) + "}\n"
		if got := typesOf(t, file.Source{URL: write(t, "in.jsonl", []byte(text))}); got != "a "+want {
			t.Errorf("%s: %s, want %s", values, got, want)
		}
	}
}

// Values far from the start of a file count as well, both in files that are read whole and in
// samples.
func TestInferenceLooksEverywhere(t *testing.T) {
	for name, line := range map[string]func(i int, v string) string{
		"in.csv": func(i int, v string) string {
			return fmt.Sprintf("%d,%s,\"some, text\nof \"\"two\"\" lines\"\n", i, v)
		},
		"in.jsonl": func(i int, v string) string {
			if v == "02" || i%50_000 == 0 {
				return fmt.Sprintf(`{"i":%d,"v":"%s","late":1}`+"\n", i, v)
			}
			return fmt.Sprintf(`{"i":%d,"v":%s,"text":"some, text"}`+"\n", i, v)
		},
	} {
		for _, rows := range []int{3_000, 800_000} {
			t.Run(fmt.Sprintf("%s/%d", name, rows), func(t *testing.T) {
				if tier.IsUnit() && rows > 3_000 {
					t.Skip("uses a large file")
				}
				var b strings.Builder
				if name == "in.csv" {
					b.WriteString("i,v,text\n")
				}
				for i := range rows {
					v := "1"
					if i > rows/2 {
						v = "1.5"
					}
					b.WriteString(line(i, v))
				}
				want := "i int64, v float64, text utf8"
				if name == "in.jsonl" {
					want = "i int64, v json, late int64, text utf8"
				}
				if got := typesOf(t, file.Source{URL: write(t, name, []byte(b.String()))}); got != want {
					t.Errorf("the columns are %s, want %s", got, want)
				}
			})
		}
	}
}

// The columns can hold the values of all files. A column that only later files have is null in the
// others.
func TestInferenceOverFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"1.csv": "a,b\n1,x\n", "2.csv": "b,a\n7,2.5\n",
		"3.csv": "a,b,c\n,y,z\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	checkRead(t, file.Source{URL: filepath.Join(dir, "*.csv")}, []string{"1|x|(null)", "2.5|7|(null)", "(null)|y|z"},
		nil)
}

// In files that quote every field, "" in a numeric column is a missing number.
func TestQuotedNumbers(t *testing.T) {
	s := file.Source{URL: write(t, "in.csv", []byte("\"n\",\"s\"\n\"1\",\"x\"\n\"\",\"\"\n\"NA\",\"NA\"\n")),
		CSV: file.CSVOptions{Null: []string{"NA"}}}
	if got := typesOf(t, s); got != "n int64, s utf8" {
		t.Errorf("the columns are %s", got)
	}
	checkRead(t, s, []string{"1|x", "(null)|", "(null)|NA"}, nil)
}

// The user sees the inferred types and the files they were inferred from.
func TestInferenceNotice(t *testing.T) {
	var told []string
	s := file.Source{URL: write(t, "in.csv", []byte("zip,n\n02134,1\n"))}
	if _, _, err := s.Describe(t.Context(),
		connectors.DescribeRequest{Env: connectors.Env{Notice: func(text string) {
			told = append(told,
				text)
		}}}); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff([]string{"Types inferred from " + s.URL + ", and kept for this run: zip: text, n: bigint."},
		told); d != "" {
		t.Error(d)
	}
}

// A run keeps its columns, even if they would now be inferred differently.
func TestRunKeepsItsColumns(t *testing.T) {
	s := file.Source{URL: write(t, "in.csv", []byte("zip,n\n02134,1\n"))}
	_, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	was := cols("zip:int", "n:int")
	schema, _, err := s.Describe(t.Context(),
		connectors.DescribeRequest{Known: &connectors.Known{Schema: was, Splits: splits}})
	if err != nil || !schema.Equal(was) {
		t.Errorf("the columns are %s, %v; want %s", schema, err, was)
	}
}
