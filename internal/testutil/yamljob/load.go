package yamljob

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/storage/anyfile"
	"github.com/sabot-stream/sabot/objstore"
)

const maxFileBytes = 4 << 20

// Load reads and compiles a job file from a path, or from a bucket URL with a built-in or given
// scheme. As with [Parse], the job's Plan method reports all errors, including a missing file.
// The path env:NAME stands for the text in the environment variable NAME.
func Load(path string, params map[string]string, schemes []objstore.Scheme, connectors ...option.Connector) *sabot.Job {
	b, err := anyfile.Read(context.Background(), path, schemes)
	if err == nil && len(b) > maxFileBytes {
		err = fmt.Errorf("the file has %d bytes, but the limit is %d", len(b), maxFileBytes)
	}
	if err != nil {
		job := sabot.NewJob("")
		job.Problem(path, fmt.Errorf("read the job file: %w", err))
		return job
	}
	return Parse(path, b, params, connectors...)
}
