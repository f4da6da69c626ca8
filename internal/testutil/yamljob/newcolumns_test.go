package yamljob_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/run"
)

// A job that watches a folder can be given further columns and other types.
func TestColumnsDeclaredLater(t *testing.T) {
	const job = "job: j\nsources: {in: {file: {url: DIR/in, watch: 20ms, format: csv, columns: {id: int64}}}}\n" +
		"sinks: {out: {from: in, file: {url: DIR/out, format: jsonl}}}"
	selected := "operators: {all: {from: in, select: [id, name]}}\nsinks: {out: {from: all,"
	for name, c := range map[string]struct {
		change []string
		want   string // the second row
		notice string
	}{
		"selected":     {[]string{"int64}", "int64, name: string}", "sinks: {out: {from: in,", selected}, `{"id":2,"name":"b"}`, ""},
		"all columns":  {[]string{"int64}", "int64, name: string}"}, `{"id":2,"name":"b"}`, "id bigint, name"},
		"another type": {[]string{"int64}", "string}"}, `{"id":"2"}`, "its columns were (id bigint)"},
		"no change":    {nil, `{"id":2}`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFolder(t, map[string]string{"in/1.csv": "id,name\n1,a\n"})
			notices := ""
			start := func(text string) {
				t.Helper()
				job := yamljob.Parse("job.yaml", []byte(strings.ReplaceAll(text, "DIR", f.path)), nil)
				_, err := run.Run(t.Context(), job, run.Options{Bucket: filepath.Join(f.path, "state"), UntilIdle: true,
					Notice: func(s string) { notices += s + "\n" }})
				if err != nil {
					t.Fatal(err)
				}
			}
			start(job)
			if err := os.WriteFile(filepath.Join(f.path, "in/2.csv"), []byte("id,name\n2,b\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			start(strings.NewReplacer(c.change...).Replace(job))
			want := []string{`{"id":1}`, c.want}
			slices.Sort(want)
			if d := cmp.Diff(want, f.lines("out/[^.]*")); d != "" {
				t.Errorf("output (-want +got):\n%s", d)
			}
			if !strings.Contains(notices, c.notice) ||
				(c.notice == "" && strings.Contains(notices, "original columns")) {
				t.Errorf("the notices are %q, want %q", notices, c.notice)
			}
		})
	}
}
