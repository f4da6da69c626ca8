package sqljob

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/storage/anyfile"
	"github.com/sabot-stream/sabot/objstore"
)

const maxFileBytes = 4 << 20

// Load reads and compiles a job file from a path, or from a bucket URL with a built-in or given
// scheme. As with [Parse], the job's Plan method reports all errors, including a missing file.
// The path env:NAME stands for the text in the environment variable NAME.
func Load(file string, params map[string]string, schemes []objstore.Scheme, connectors ...option.Connector) *sabot.Job {
	text, err := readScript(file, schemes)
	if err != nil {
		job := sabot.NewJob("")
		job.Problem(file, err)
		return job
	}
	return Parse(file, text, params, connectors...)
}

func readScript(file string, schemes []objstore.Scheme) (string, error) {
	if _, extension := splitFileName(file); extension == ".yaml" || extension == ".yml" {
		return "", errors.New("job files are SQL, not YAML: write the job in a .sql file, as " +
			"docs/write/sqljobs.md describes. If this file has flags, pass it with --config")
	}
	text, err := anyfile.Read(context.Background(), file, schemes)
	if err != nil {
		return "", fmt.Errorf("read the job file: %w", err)
	}
	if len(text) > maxFileBytes {
		return "", fmt.Errorf("the job file has %d bytes, but the limit is %d", len(text), maxFileBytes)
	}
	return string(text), nil
}

// splitFileName returns the base name and the extension of a job file, both in lower case.
func splitFileName(file string) (name, extension string) {
	if strings.Contains(file, "://") {
		file, _, _ = strings.Cut(file, "?") // the options of the bucket, such as its endpoint
	}
	name = strings.ToLower(path.Base(strings.TrimPrefix(file, "env:")))
	extension = path.Ext(name)
	return strings.TrimSuffix(name, extension), extension
}
