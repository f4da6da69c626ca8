package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
)

type scriptCmd struct {
	target `embed:""`
	At     string `help:"Show the SQL of a savepoint or a retained checkpoint." placeholder:"CHECKPOINT" env:"-"`
}

// Run prints the SQL with which the job was last started.
func (c scriptCmd) Run(ctx context.Context, w io.Writer) error {
	bucket, job, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer bucket.Close()
	store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job)}
	manifest, _, err := store.Find(ctx)
	if err == nil && c.At != "" {
		manifest, _, err = store.ReadKept(ctx, c.At)
	}
	if err != nil {
		return err
	}
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return err
	}
	if len(p.Script) == 0 {
		return fmt.Errorf("job %s is not written in SQL; sabot ui shows its operators", job)
	}
	_, err = fmt.Fprintln(w, strings.TrimSuffix(p.Script.Text(), "\n"))
	return err
}
