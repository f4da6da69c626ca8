package run

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/storage/anyfile"
)

// FromEnvironment configures a job for programs without a command line, such as Lambda functions.
// It reads each of Main's flags from its environment variable, such as SABOT_BUCKET, or from the
// file named by SABOT_CONFIG. The returned function builds a new job on each call. An invalid value
// causes an error of kind sabot.Invalid. Each call copies the files that SABOT_FETCH_FILE lists.
func FromEnvironment[P any](build func(P) *sabot.Job, opts ...Option[P]) (func() *sabot.Job, Options, error) {
	o := collect(opts)
	var cl jobcmd.Program[P]
	var problem bytes.Buffer
	parsed, _ := jobcmd.Parse(&cl, []string{filepath.Base(os.Args[0])}, o.about, io.Discard, &problem)
	if parsed == nil {
		text, _, _ := strings.Cut(strings.TrimPrefix(problem.String(), "error: "), "\n")
		return nil, Options{}, sabot.WithKind(sabot.Invalid, fmt.Errorf("read the flags in the environment: %s", text))
	}
	if err := anyfile.Fetch(context.Background(), cl.Engine.FetchFile, o.buckets); err != nil {
		return nil, Options{}, err
	}
	opt := optionsOf(cl.Engine, os.Stdout, os.Stderr, o.buckets)
	opt.NewTracer = o.tracer
	opt.Reconnectors = o.reconnectors
	return func() *sabot.Job { return build(cl.Params) }, opt, nil
}
