package lambda

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-lambda-go/lambdacontext"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/run"
)

// configureSchedule reads SABOT_EVERY.
func configureSchedule(o *run.Options) (err error) {
	if text := os.Getenv("SABOT_EVERY"); text != "" {
		if o.Every, err = time.ParseDuration(text); err != nil || o.Every <= 0 {
			return sabot.WithKind(sabot.Invalid, fmt.Errorf("SABOT_EVERY=%s: it must be a duration, as in 15m", text))
		}
	}
	return nil
}

// wakeAlias returns the ARN of the function's alias for readers, and reports whether the current
// invocation has come through it. The ARN is empty if Lambda has not named the function.
func wakeAlias(ctx context.Context) (arn string, isInvoked bool) {
	invocation, ok := lambdacontext.FromContext(ctx)
	if !ok {
		return "", false
	}
	const unqualified = 7 // arn:PARTITION:lambda:REGION:ACCOUNT:function:NAME
	parts := strings.Split(invocation.InvokedFunctionArn, ":")
	if len(parts) < unqualified {
		return "", false
	}
	arn = strings.Join(parts[:unqualified], ":") + ":" + fresh.WakeAlias
	return arn, invocation.InvokedFunctionArn == arn
}

// wake runs the job for a reader. If another process holds the job, it is the reader that tries
// again.
func (f *function) wake(ctx context.Context) (json.RawMessage, error) {
	job, res, err := f.run(connectors.WithInbox(ctx, &connectors.Inbox{}), true)
	if err := cmp.Or(err, f.record(job, res, err)); err != nil {
		f.configured = time.Time{} // a rotated password may be the cause
		return nil, reported(err)
	}
	return res.WakeReply(), nil
}
