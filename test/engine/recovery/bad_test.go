package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

type delay struct {
	Flight string
	Delay  int64
}

// delays returns a job that reads the CSV files of a folder, and a function that writes such a file
// with 5000 records. With bad, 1500 of them have a delay that is not an integer.
func delays(t *testing.T) (job func() *sabot.Job, write func(name string, bad bool)) {
	dir := t.TempDir()
	write = func(name string, bad bool) {
		var b strings.Builder
		b.WriteString("flight,delay\n")
		for i := range 5000 {
			half := ""
			if bad && i >= 2000 && i%2 == 0 {
				half = ".5"
			}
			fmt.Fprintf(&b, "f%d,%d%s\n", i, i, half)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(b.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return func() *sabot.Job {
		job := sabot.NewJob("delays")
		job.Source("flights", file.Source{URL: filepath.Join(dir, "*.csv"), Like: delay{}}).
			Sink("out", file.Sink{URL: filepath.Join(dir, "out"), Format: file.CSV})
		return job
	}, write
}

// If a column has the wrong type, the job stops and commits nothing. It can therefore run again
// with a higher --max-bad.
func TestTooManyBadRecords(t *testing.T) {
	job, write := delays(t)
	write("a.csv", true)
	store := mem.New()
	_, err := run.Run(t.Context(), job(), run.Options{Store: store})
	if sabot.KindOf(err) != sabot.Invalid {
		t.Fatalf("the job ended with %v, want an error of kind invalid", err)
	}
	for _, part := range []string{`records of source "flights" are bad`, `column "delay"`, "is not a valid bigint",
		"with a type that fits", "--max-bad 100%"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("the error does not contain %q:\n%v", part, err)
		}
	}
	res, err := run.Run(t.Context(), job(), run.Options{Store: store, MaxBad: 1})
	if err != nil {
		t.Fatal(err)
	}
	if res.RowsRead != 5000 || res.Dead != 1500 {
		t.Errorf("%d records, %d of them bad; want 5000 and 1500", res.RowsRead, res.Dead)
	}
}

// A run that has committed nothing starts again with the corrected input.
func TestCorrectedInput(t *testing.T) {
	job, write := delays(t)
	write("a.csv", true)
	store := mem.New()
	if _, err := run.Run(t.Context(), job(), run.Options{Store: store}); sabot.KindOf(err) != sabot.Invalid {
		t.Fatalf("the job ended with %v, want an error of kind invalid", err)
	}
	write("a.csv", false)
	write("b.csv", false)
	res, err := run.Run(t.Context(), job(), run.Options{Store: store})
	if err != nil {
		t.Fatal(err)
	}
	if res.RowsRead != 10000 || res.Dead != 0 {
		t.Errorf("%d records, %d of them bad; want 10000 and 0", res.RowsRead, res.Dead)
	}
}
