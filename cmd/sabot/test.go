package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/sqljob/jobtest"
)

type testCmd struct {
	File    string            `arg:"" name:"job" help:"Job file in SQL, or a name for NAME.sql."`
	Tests   []string          `arg:"" optional:"" name:"test" help:"Files in the format of sqllogictest (default: the job file with the extension .slt)."`
	Record  bool              `help:"Write the actual results into the test files." env:"-"`
	Param   map[string]string `help:"Parameters of the job file. Those of connectors need no value." placeholder:"NAME=VALUE;..."`
	Timeout time.Duration     `help:"Time limit for the job to process one record of a test (default ${default})." default:"1m" placeholder:"DURATION"`
}

// Help shows a test file.
func (testCmd) Help() string {
	return `The job's sources and sinks become tables in memory. A test changes the sources, may SET clock or SET watermark, and queries the views and sinks:

    statement ok
    INSERT INTO orders VALUES (1, 'Bonn')

    query
    SELECT city, orders FROM totals
    ----
    city:text | orders:bigint
    Bonn | 1

The exit code is 1 if a test fails, and 2 if the job or a file is invalid. docs/write/testing.md has more.`
}

// Run runs each file against a new instance of the job.
func (c testCmd) Run(ctx context.Context, k *kong.Context) error {
	file := fileOf(c.File)
	if filepath.Ext(file) != ".sql" {
		return usageError(fmt.Sprintf("%s is not a job in SQL: use sabot test JOB.sql FILE.slt", file))
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return usageError(err.Error())
	}
	if len(c.Tests) == 0 {
		c.Tests = []string{strings.TrimSuffix(file, ".sql") + ".slt"}
	}
	job := jobtest.Job{File: file, Text: string(text), Params: c.Param, Timeout: c.Timeout,
		Connectors: all.Connectors()}
	test := job.Test
	if c.Record {
		test = job.Record
	}
	var code exitCode
	for _, path := range c.Tests {
		passed, err := test(ctx, path, secret.Writer(k.Stdout))
		if err != nil {
			fmt.Fprintln(secret.Writer(k.Stderr), "error:", err)
		}
		if sabot.KindOf(err) == sabot.Invalid {
			code = 2
		} else if !passed {
			code = max(code, 1)
		}
	}
	return code
}
