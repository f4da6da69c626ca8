package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/cli/letters"
)

// jobCmd lists a command in the help that package run parses; see jobArgs.
type jobCmd struct{}

// jobArgs returns the arguments for package run if a command needs the job's program, or else nil.
func jobArgs(args []string) []string {
	if len(args) == 0 || !slices.Contains([]string{"check", "preview", "dead-letters", "recover"}, args[0]) {
		return nil
	}
	for i, arg := range args {
		if strings.HasPrefix(arg, "--job-file") || strings.HasPrefix(arg, "--example") {
			return args
		}
		path, _, _ := strings.Cut(arg, "?")
		if len(withJobFile([]string{path})) > 1 && arg[0] != '-' && args[i-1] != "--config" && args[i-1] != "--param" {
			return slices.Insert(slices.Clone(args), i, "--job-file")
		}
	}
	if args[0] == "dead-letters" || args[0] == "recover" { // these also work on the bucket alone
		return nil
	}
	return args
}

// deadLettersCmd works on the bucket alone.
type deadLettersCmd struct {
	Ls struct {
		letterArgs
		letters.Filter
	} `cmd:"" help:"List a job's dead letters: sabot dead-letters ls job.yaml."`
	Show struct {
		letterArgs
		letters.Filter
	} `cmd:"" help:"Show dead letters with their records: sabot dead-letters show job.yaml ID."`
	Replay struct {
		letterArgs
		letters.ReplayFlags
	} `cmd:"" help:"Pass rejected source records through the job again, exactly once: sabot dead-letters replay job.yaml."`
}

type letterArgs struct {
	Target target   `embed:""`
	Args   []string `arg:"" optional:"" name:"job" help:"Job file or name of the job. For show, ids may follow."`
}

// Run runs the selected subcommand.
func (c *deadLettersCmd) Run(ctx context.Context, k *kong.Context, w io.Writer) error {
	verb := k.Selected().Name
	a := map[string]letterArgs{"ls": c.Ls.letterArgs, "show": c.Show.letterArgs, "replay": c.Replay.letterArgs}[verb]
	if len(a.Args) > 0 && a.Target.Job == "" && !strings.Contains(a.Args[0], ":") {
		a.Target.Job, a.Args = a.Args[0], a.Args[1:]
	}
	if len(a.Args) > 0 && verb != "show" {
		return fmt.Errorf("unexpected argument %s: only dead-letters show takes ids", a.Args[0])
	}
	bucket, job, err := a.Target.open(ctx)
	if err != nil {
		return err
	}
	bucket.Close()
	s, err := letters.Open(ctx, a.Target.Bucket, job, verb == "replay", jobs.Buckets())
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	switch verb {
	case "ls":
		return letters.List(ctx, w, s, c.Ls.Filter)
	case "show":
		return letters.Show(ctx, w, s, c.Show.Filter, a.Args)
	}
	return letters.Replay(ctx, w, s, c.Replay.ReplayFlags, nil)
}
