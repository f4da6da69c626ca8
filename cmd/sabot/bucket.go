package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

type bucketCreateCmd struct {
	Bucket string        `help:"Bucket to create: a folder or URL." default:".sabot" placeholder:"URL"`
	Wait   time.Duration `name:"timeout" help:"How long to retry while the object store does not respond." default:"0s" placeholder:"DURATION"`
}

// creator is implemented by buckets that can be created.
type creator interface {
	Create(context.Context) error
}

// Run creates the bucket unless it exists.
func (c bucketCreateCmd) Run(ctx context.Context, w io.Writer) error {
	b, err := bucketurl.Open(ctx, c.Bucket, jobs.Buckets()...) // creates a folder
	if err != nil {
		return err
	}
	defer b.Close()
	if store, ok := b.(creator); ok {
		began := clock.Real().Now()
		for {
			err := store.Create(ctx)
			if err == nil {
				break
			}
			if sabot.KindOf(err) == sabot.Invalid || clock.Real().Now().Sub(began) >= c.Wait {
				return err
			}
			if err := clock.Real().Sleep(ctx, 200*time.Millisecond); err != nil {
				return err
			}
		}
	}
	fmt.Fprintf(w, "Bucket %s exists.\n", c.Bucket)
	return nil
}
