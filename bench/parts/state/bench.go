package state

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
)

// Options configures Bench and BenchSettings.
type Options struct {
	Program  []string // command that calls RunCase with its last argument
	Keys     int64
	Rows     int64 // rows of each run
	Memory   int64 // limit for the constrained runs, in bytes
	Interval time.Duration
	Figures  io.Writer
	JSON     bool
	Profile  string // folder for profiles of the runs; empty: none
}

// Bench measures throughput, peak memory and the time to first output after a restart. It runs with
// and without a memory limit, and with uniform and Zipf-distributed keys.
func Bench(ctx context.Context, o Options) error {
	if err := o.validate(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "sabot-bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o.figure("keys", "keys", float64(o.Keys))
	for _, dist := range []Distribution{Zipf, Uniform} {
		var rates [2]float64
		for i, memory := range []int64{0, o.Memory} {
			name := string(dist) + ", in memory"
			if memory > 0 {
				name = fmt.Sprintf("%s, %d MiB", dist, memory>>20)
			}
			c := Case{
				Bucket:     filepath.Join(dir, fmt.Sprint(dist, i)),
				Keys:       o.Keys,
				Rows:       o.Rows,
				Dist:       dist,
				Memory:     memory,
				Checkpoint: o.Interval,
			}
			if o.Profile != "" {
				c.Profile = filepath.Join(o.Profile, fmt.Sprintf("%s-%d.pprof", dist, memory>>20))
			}
			r, err := o.run(ctx, c)
			if err != nil {
				return err
			}
			rates[i] = float64(r.Rows) / r.Seconds
			o.figure(name+": throughput", "rows/s", rates[i])
			o.figure(name+": peak RSS", "bytes", float64(r.RSS))
			if memory > 0 {
				o.figure(name+": peak RSS relative to the limit", "ratio", float64(r.RSS)/float64(memory))
			}
			if err := o.restart(ctx, name, c); err != nil {
				return err
			}
		}
		o.figure(string(dist)+": throughput relative to in-memory state", "ratio", rates[1]/rates[0])
	}
	return nil
}

// validate checks that the keys and rows can be divided evenly between the splits.
func (o Options) validate() error {
	if o.Keys < splits || o.Rows < splits || o.Keys%splits != 0 || o.Rows%splits != 0 {
		return fmt.Errorf("%d keys and %d rows: both must be positive and even", o.Keys, o.Rows)
	}
	if o.Memory <= 0 || o.Interval <= 0 {
		return fmt.Errorf("memory limit %d and checkpoint interval %s: both must be positive", o.Memory, o.Interval)
	}
	return nil
}

// restart reports the size of the state that a case has left, and the time to first output from it.
func (o Options) restart(ctx context.Context, name string, c Case) error {
	size, err := buckets.SizeOf(c.Bucket)
	if err != nil {
		return err
	}
	c.Rows += fewRows
	c.Profile = ""
	r, err := o.run(ctx, c)
	if err != nil {
		return err
	}
	o.figure(name+": state in the bucket", "bytes", float64(size))
	o.figure(name+": first output after a start", "s", r.First)
	return os.RemoveAll(c.Bucket)
}

// fewRows is enough input to produce an output row.
const fewRows = 100_000

func (o Options) figure(name, unit string, value float64) {
	_ = report.Print(o.Figures, o.JSON, name, unit, value) // a lost line must not abort a long run
}

// argument is the request to a child process. Exactly one field is set.
type argument struct {
	Little *Case      `json:",omitempty"`
	Large  *LargeCase `json:",omitempty"`
}

// run runs a case in a child process.
func (o Options) run(ctx context.Context, c Case) (r Result, err error) {
	r.CPU, err = process.Spawn(ctx, o.Program, argument{Little: &c}, &r)
	return r, err
}

// RunCase is the entry point of the child process. It runs the JSON case in arg and writes the
// result to w as JSON.
func RunCase(ctx context.Context, arg string, w io.Writer) error {
	var a argument
	if err := json.Unmarshal([]byte(arg), &a); err != nil {
		return fmt.Errorf("decode the case: %w", err)
	}
	var result any
	var err error
	switch {
	case a.Little != nil:
		err = process.Profiled(a.Little.Profile, func() error {
			result, err = Run(ctx, *a.Little)
			return err
		})
	case a.Large != nil:
		err = process.Profiled(a.Large.Profile, func() error {
			result, err = RunLarge(ctx, *a.Large)
			return err
		})
	default:
		err = fmt.Errorf("%s is not a case", arg)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(result)
}
