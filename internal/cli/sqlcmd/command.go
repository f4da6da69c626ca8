// Package sqlcmd implements sabot sql: it runs a script, the shell or the server.
package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/cli/sqltable"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/sql"
)

// Flags is the command line of sabot sql.
type Flags struct {
	Command *string           `short:"c" xor:"input" env:"-" help:"Run these statements (default: standard input, or the shell on a terminal)." placeholder:"TEXT"`
	File    string            `short:"f" xor:"input" env:"-" help:"Run the statements in this file." placeholder:"FILE"`
	CSV     bool              `xor:"format" help:"Print the results of queries as CSV with a header, and nothing else."`
	Param   map[string]string `help:"Parameters for the options of connectors." placeholder:"NAME=VALUE;..."`
	Timeout time.Duration     `help:"Time limit of a statement." placeholder:"DURATION"`
}

// Process is the environment of the command.
type Process struct {
	In       io.Reader
	Out, Err io.Writer
	Buckets  []objstore.Scheme
}

// Run returns the exit code: 2 for a wrong command line or statement, and 1 for any other failure.
func Run(ctx context.Context, f Flags, p Process) int {
	err := f.run(ctx, p)
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*sql.Error](err); ok {
		if fmt.Fprintln(p.Err, e); e.WrongStatement() {
			return 2
		}
		return 1
	}
	if fmt.Fprintln(p.Err, "error:", err); sabot.KindOf(err) == sabot.Invalid {
		return 2
	}
	return 1
}

func (f Flags) run(ctx context.Context, p Process) (err error) {
	db := sql.Open(sql.Options{Variables: f.Param, Timeout: f.Timeout})
	defer func() { err = errors.Join(err, db.Close()) }()
	name, source, err := f.script(p.In)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	out := sql.Output(sqltable.New(p.Out))
	if f.CSV {
		out = sql.CSV(p.Out)
	}
	return db.Session().Run(ctx, name, source, out)
}

// script returns the statements to run, and their name in errors.
func (f Flags) script(in io.Reader) (name, source string, err error) {
	switch {
	case f.Command != nil:
		return "<command>", *f.Command, nil
	case f.File != "" && f.File != "-":
		text, err := os.ReadFile(f.File)
		if err != nil {
			err = sabot.WithKind(sabot.Invalid, err)
		}
		return f.File, string(text), err
	}
	text, err := io.ReadAll(in)
	return "<stdin>", string(text), err
}
