package lambda

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	awslambda "github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-lambda-go/lambda/messages"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/run"
)

// Main serves invocations if the process is a Lambda function. Otherwise it is run.Main.
func Main[P any](build func(P) *sabot.Job, opts ...run.Option[P]) {
	if os.Getenv("AWS_LAMBDA_RUNTIME_API") == "" {
		run.Main(build, opts...)
		return
	}
	log.SetFlags(0) // a timestamp prefix would break the runtime's JSON logs
	if os.Getenv("SABOT_LOG_FORMAT") == "" {
		_ = os.Setenv("SABOT_LOG_FORMAT", "json") // fails only for invalid names
	}
	job, opt, err := run.FromEnvironment(build, opts...)
	f := &function{job: job, opt: opt, err: err}
	if err == nil {
		f.err = f.prepare()
	}
	f.serve()
}

// megabytesPerCPU is the memory size at which Lambda grants one full virtual CPU.
const megabytesPerCPU = 1769

// function runs the invocations of a job in one process.
type function struct {
	job func() *sabot.Job
	opt run.Options
	err error // a configuration error; returned by every invocation, where users will see it

	busy sync.Mutex // held during an invocation
}

// prepare rejects one-time flags, and derives defaults from the function's memory size.
func (f *function) prepare() error {
	if f.opt.Fresh {
		return sabot.WithKind(sabot.Invalid, errors.New("SABOT_FRESH would start the job over at each invocation: "+
			"remove it, and run the job once with --fresh on your own machine, with the same bucket"))
	}
	if len(f.opt.Resnapshot) > 0 {
		return sabot.WithKind(sabot.Invalid, errors.New("SABOT_RESNAPSHOT would read the table again at each invocation: "+
			"remove it, and run the job once with --resnapshot and --until-idle on your own machine, with the same bucket"))
	}
	if f.opt.CacheDir == "" {
		f.opt.CacheDir = filepath.Join(os.TempDir(), "sabot") // only /tmp is writable, and HOME is not set
	}
	megabytes, _ := strconv.Atoi(os.Getenv("AWS_LAMBDA_FUNCTION_MEMORY_SIZE")) // 0: unknown
	if f.opt.Memory == 0 {
		f.opt.Memory = int64(megabytes) << 20
	}
	if f.opt.Lanes == 0 && megabytes > 0 { // the visible CPU count exceeds the function's quota
		f.opt.Lanes = (megabytes + megabytesPerCPU - 1) / megabytesPerCPU
	}
	notices := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	f.opt.Notice = func(text string) { notices.Info(text) }
	return nil
}

// serve handles invocations until shutdown. Lambda sends SIGTERM 500 ms ahead, which gives a
// running invocation a chance to checkpoint.
func (f *function) serve() {
	ctx, stop := context.WithCancelCause(context.Background())
	awslambda.StartWithOptions(f.invoke, awslambda.WithContext(ctx), awslambda.WithEnableSIGTERM(func() {
		stop(errors.New("the Lambda environment is shutting down"))
		f.busy.Lock()
		os.Exit(0)
	}))
}

func (f *function) invoke(ctx context.Context, event json.RawMessage) (Reply, error) {
	f.busy.Lock()
	defer f.busy.Unlock()
	if f.err != nil {
		return Reply{}, reported(f.err)
	}
	job, pushed := f.job(), &connectors.Inbox{Messages: messagesOf(event)}
	res, err := run.Invoke(connectors.WithInbox(ctx, pushed), job, f.opt)
	if err != nil {
		return Reply{}, reported(err)
	}
	reply := replyOf(res)
	if err := reply.record(os.Stdout, cmp.Or(f.opt.As, job.Name()), res.Committed); err != nil {
		return Reply{}, reported(err)
	}
	if pushed.Lost() {
		return Reply{}, reported(sabot.WithKind(sabot.Retry, fmt.Errorf(
			"the invocation ended (%s) before the event's %d messages were committed: they must be sent again",
			res.End, len(pushed.Messages))))
	}
	return reply, nil
}

// reported converts an error to a Lambda error whose type is the error's kind.
func reported(err error) error {
	return messages.InvokeResponse_Error{Type: "Sabot." + sabot.KindOf(err).String(), Message: err.Error()}
}
