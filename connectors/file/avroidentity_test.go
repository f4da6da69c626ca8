package file_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/file"
	sabotavro "github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/run"
)

// payments is a job that sums the column cents of a folder of Avro files.
type payments struct {
	t           *testing.T
	dir, bucket string
	watch       time.Duration
	rows, sum   int64
}

// step writes a file and runs the job.
func (p *payments) step(record, field string, aliases ...string) error {
	p.write(field, record, field, aliases...)
	return p.run()
}

// write writes a file with one record of one field, whose value is 10.
func (p *payments) write(name, record, field string, aliases ...string) {
	f, err := os.Create(filepath.Join(p.dir, name+".avro"))
	if err != nil {
		p.t.Fatal(err)
	}
	defer f.Close()
	list, _ := json.Marshal(append([]string{}, aliases...)) // strings always encode
	w, err := ocf.NewWriter(f, avro.MustParse(`{"type":"record","name":"`+record+`","fields":[`+
		`{"name":"`+field+`","aliases":`+string(list)+`,"type":"long"}]}`))
	if err != nil {
		p.t.Fatal(err)
	}
	if err := errors.Join(w.Encode(map[string]any{field: int64(10)}), w.Close()); err != nil {
		p.t.Fatal(err)
	}
}

func (p *payments) run() error {
	type payment struct{ Cents int64 }
	job := sabot.NewJob("aliases")
	job.Source("in", file.Source{URL: p.dir + "/*.avro", Avro: sabotavro.Files{}, Like: payment{}, Watch: p.watch}).
		Immediate("out", callback.Immediate(func(_ context.Context, rows []payment) error {
			for _, row := range rows {
				p.rows, p.sum = p.rows+1, p.sum+row.Cents
			}
			return nil
		}))
	_, err := run.Run(p.t.Context(), job, run.Options{Bucket: p.bucket, UntilIdle: true})
	return err
}

// Files of later runs follow a chain of aliases, and must have the recorded record.
func TestAvroIdentity(t *testing.T) {
	p := payments{t: t, dir: t.TempDir(), bucket: t.TempDir()}
	err := errors.Join(p.step("Paid", "cents", "old"), p.step("Paid", "sum", "cents"), p.step("Paid", "total", "sum"))
	if err != nil || p.sum != 30 {
		t.Fatalf("the sum is %d: %v", p.sum, err)
	}
	err = p.step("Refunded", "value", "cents")
	if err == nil || !strings.Contains(err.Error(), "Refunded") || p.sum != 30 {
		t.Errorf("after a file of another record, the sum is %d: %v", p.sum, err)
	}
}

// A watched folder cannot connect the second of two renames with its column, which must not become null.
func TestAvroFieldRenamedTwice(t *testing.T) {
	p := payments{t: t, dir: t.TempDir(), bucket: t.TempDir(), watch: time.Millisecond}
	if err := errors.Join(p.step("Paid", "cents", "old"), p.step("Paid", "sum", "cents")); err != nil || p.sum != 20 {
		t.Fatalf("the sum is %d: %v", p.sum, err)
	}
	if err := p.step("Paid", "total", "sum"); err != nil || p.rows != 2 {
		t.Fatalf("the file was not set aside, and there are %d rows: %v", p.rows, err)
	}
	if err := p.step("Paid", "total", "sum", "cents"); err != nil || p.sum != 30 {
		t.Errorf("after the remedy, the sum is %d: %v", p.sum, err)
	}
}

// Only one of many files connects the two names.
func TestAvroAliasInOneFile(t *testing.T) {
	p := payments{t: t, dir: t.TempDir(), bucket: t.TempDir()}
	for i := range 103 {
		name := fmt.Sprintf("%03d", i)
		switch {
		case i < 51:
			p.write(name, "Paid", "sum")
		case i == 51:
			p.write(name, "Paid", "cents", "sum")
		default:
			p.write(name, "Paid", "cents")
		}
	}
	if err := p.run(); err != nil || p.sum != 1030 {
		t.Errorf("the sum is %d: %v", p.sum, err)
	}
}
