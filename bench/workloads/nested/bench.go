// Package nested compares the CPU time of a job over nested JSON with that of DuckDB.
//
// Both unnest a list in 2 KB events, and sum the product of two of its fields by a third field. The
// job infers its schema and also reads a timestamp. DuckDB is given only the three fields, which is
// its fastest form. Each runs on one thread, and is measured from process start to exit.
package nested

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// Options are the flags of the benchmark.
type Options struct {
	Events  int    `default:"250000" help:"Number of events."`
	Runs    int    `default:"3" help:"Number of runs, of which the median counts."`
	DuckDB  string `name:"duckdb" default:"duckdb" env:"SABOT_DUCKDB" help:"Path of the DuckDB program."`
	Profile string `help:"File for a CPU profile of the job."`
	JSON    bool   `help:"Print the figures as JSON."`
}

const job = `
CREATE TABLE orders (WATERMARK FOR created AS created)
  WITH (connector = 'file', url = '${in}', event_time.ordered = true);
CREATE TABLE totals WITH (connector = 'file', url = '${out}', format = 'csv');

INSERT INTO totals
SELECT customer.address.country, sum(item.quantity * item.cents) AS cents
FROM tumble(orders, INTERVAL '1 day'), unnest(items) AS item
GROUP BY 1, window_start;
`

const query = `SET threads = 1;
SELECT country, sum(item.quantity * item.cents)
FROM (SELECT customer.address.country, unnest(items) AS item FROM read_json('%s', columns = {
	customer: 'STRUCT(address STRUCT(country VARCHAR))', items: 'STRUCT(quantity BIGINT, cents BIGINT)[]'})) GROUP BY country`

// request is the argument of the child process.
type request struct{ Input, Dir, Profile string }

// Bench generates the events, checks the results of both programs, and prints their CPU times.
// Program is the command that calls RunMeasured.
func Bench(ctx context.Context, o Options, program []string, w io.Writer) error {
	dir, err := os.MkdirTemp("", "sabot-nested-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	input := filepath.Join(dir, "events.jsonl")
	want, size, err := generate(input, o.Events)
	if err != nil {
		return err
	}
	var ours, theirs []float64
	for i := range o.Runs {
		var got map[string]int64
		cpu, err := process.Spawn(ctx, program, request{input, filepath.Join(dir, strconv.Itoa(i)), o.Profile}, &got)
		if err != nil {
			return err
		}
		duck := exec.CommandContext(ctx, o.DuckDB, "-csv", "-c", fmt.Sprintf(query, input))
		out, err := duck.CombinedOutput()
		if err != nil {
			return fmt.Errorf("run DuckDB (make duckdb installs it; see --duckdb): %w: %s", err, out)
		}
		if !maps.Equal(got, want) || !maps.Equal(parseSums(out), want) {
			return fmt.Errorf("the sums are %v, and %v in DuckDB, but should be %v", got, parseSums(out), want)
		}
		ours = append(ours, cpu)
		theirs = append(theirs, (duck.ProcessState.UserTime() + duck.ProcessState.SystemTime()).Seconds())
	}
	return errors.Join(
		report.Print(w, o.JSON, "size of an event", "bytes", float64(size)/float64(o.Events)),
		report.Compare(w, o.JSON, "CPU time", report.Median(ours), report.Median(theirs)))
}

// RunMeasured is the entry point of the child process. It runs the JSON request in arg, and writes
// the sums to w as JSON.
func RunMeasured(ctx context.Context, arg string, w io.Writer) error {
	var r request
	if err := json.Unmarshal([]byte(arg), &r); err != nil {
		return err
	}
	runtime.GOMAXPROCS(1)
	out := filepath.Join(r.Dir, "out")
	err := process.Profiled(r.Profile, func() error {
		j := sqljob.Parse("nested.sql", job, map[string]string{"in": r.Input, "out": out})
		_, err := run.Run(ctx, j, run.Options{Bucket: filepath.Join(r.Dir, "bucket"), FailOnBadRecord: true})
		return err
	})
	var csv []byte
	paths, _ := filepath.Glob(filepath.Join(out, "*.csv")) // the caller notices missing sums
	for _, path := range paths {
		rows, failed := os.ReadFile(path)
		csv, err = append(csv, rows...), errors.Join(err, failed)
	}
	return errors.Join(err, json.NewEncoder(w).Encode(parseSums(csv)))
}

// parseSums adds up CSV rows of a country and a number, and skips headers.
func parseSums(csv []byte) map[string]int64 {
	sums := map[string]int64{}
	for line := range strings.FieldsSeq(string(csv)) {
		country, number, _ := strings.Cut(line, ",")
		if n, err := strconv.ParseInt(number, 10, 64); err == nil {
			sums[country] += n
		}
	}
	return sums
}

// The events have many short members, which cost more to skip than a few long strings.
const (
	eventStart = `{"id":"evt_%x","type":"order.paid","created":"2026-03-06T10:04:10Z","live":true,` +
		`"customer":{"id":%d,"name":"Customer %[2]d","email":"c%[2]d@example.com","phone":null,` +
		`"address":{"street":"%[2]d Main Street","city":"Springfield","zip":"02134","country":%q,` +
		`"geo":{"lat":%.5f,"lon":%.5f}},"segments":["returning","newsletter"]},"items":[`
	item = `{"sku":"sku-%d","title":"Monitor 27\" with stand","quantity":%d,"cents":%d,"taxRate":0.19,` +
		`"gift":false,"options":{"color":"black","size":"L"},"categories":["office","displays"],` +
		`"dimensions":{"w":%d,"h":40,"d":12},"discounts":[{"code":"SPRING","percent":5}]}`
	eventEnd = `],"payment":{"method":"card","card":{"brand":"visa","last4":"4242","expires":{"month":8,"year":2029},` +
		`"checks":{"cvc":"pass","zip":"pass"}},"risk":{"score":%d,"level":"normal"}},"context":{"ip":"192.0.2.17",` +
		`"agent":"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0 Safari/537.36",` +
		`"page":{"url":"https://shop.example.com/checkout?session=%x","referrer":"https://search.example.org/"},` +
		`"screen":{"width":1920,"height":1080},"experiments":[{"id":11,"arm":"a"},{"id":27,"arm":"control"}]},` +
		`"shipping":{"carrier":"post","service":"standard","days":[2,4],"note":"Leave it at the door"}}` + "\n"
)

// generate writes the events, and returns their sums by country and their size in bytes.
func generate(path string, events int) (sums map[string]int64, size int64, err error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, 0, err
	}
	w, r, sums := bufio.NewWriterSize(f, 1<<20), rand.New(rand.NewPCG(1, 2)), map[string]int64{}
	var b []byte
	for range events {
		country := "C" + strconv.Itoa(r.IntN(20))
		b = fmt.Appendf(b[:0], eventStart, r.Uint64(), r.IntN(1e6), country, 90*r.Float64(), 180*r.Float64())
		for range 1 + r.IntN(7) {
			quantity, cents := 1+r.Int64N(12), r.Int64N(20_000)
			b = fmt.Appendf(b, item+",", r.IntN(5000), quantity, cents, r.IntN(200))
			sums[country] += quantity * cents
		}
		b = fmt.Appendf(b[:len(b)-1], eventEnd, r.IntN(100), r.Uint64())
		size += int64(len(b))
		w.Write(b) // Flush returns the error
	}
	return sums, size, errors.Join(w.Flush(), f.Close())
}
