package lambda

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/storage/anyfile"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
)

// checkEvent makes the function test its deployment instead of running the job. Terraform sends it.
const checkEvent = `{"sabot":"check"}`

// checkMargin is the time that a check leaves for its reply before the function's timeout.
const checkMargin = 3 * time.Second

const networkHint = "In a VPC, the function's subnets need a NAT gateway, or endpoints for S3 and for its secrets, " +
	"and each server must admit its security group. Outside a VPC, it reaches only public IPv4 addresses."

// check answers checkEvent. It reports no metrics, which could hide a failure of the job.
func (f *function) check(ctx context.Context) (string, error) {
	deadline, _ := ctx.Deadline() // Lambda always sets one
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(-checkMargin))
	defer cancel()
	err := f.checkColdStart(ctx)
	if err == nil {
		return "All checks passed.", nil
	}
	// Terraform prints the error as raw JSON, in which line breaks would appear as escapes.
	text := strings.Join(strings.Fields(secret.Redact(err.Error())), " ")
	if objstore.IsTransient(err) {
		text = strings.TrimSuffix(text, ".") + ". " + networkHint
	}
	return "", reported(sabot.WithKind(sabot.KindOf(err), errors.New(text)))
}

// checkColdStart tests what a new process would need, so it does not fall back on earlier secrets.
func (f *function) checkColdStart(ctx context.Context) error {
	if err := loadSecrets(ctx); err != nil {
		return err
	}
	if err := f.parseFlags(ctx); err != nil {
		return err
	}
	// A job without its script is merely invalid, even if the cause is that S3 is out of reach.
	if file := os.Getenv("SABOT_JOB_FILE"); strings.HasPrefix(file, "s3://") {
		if _, err := anyfile.Read(ctx, file, nil); err != nil {
			return fmt.Errorf("read the job file: %w", err)
		}
	}
	return run.CheckInvocation(connectors.WithInbox(ctx, &connectors.Inbox{}), f.job(), f.opt, secret.Writer(os.Stdout))
}
