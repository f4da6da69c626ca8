package nexmark

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/nexmark"
	"github.com/sabot-stream/sabot/internal/cli/amount"
	"github.com/sabot-stream/sabot/internal/cli/nexmarkgen"
)

// rate is the number of events per second of event time. It makes event times whole milliseconds, since
// other systems have no finer ones.
const rate = 1000

// Input returns a folder below dir with so many events as Parquet files. It generates them unless an earlier
// call has done so.
func Input(ctx context.Context, dir string, events amount.Count) (string, error) {
	size, err := events.MarshalText()
	if err != nil {
		return "", err
	}
	folder, err := filepath.Abs(filepath.Join(dir, "events-"+string(size)))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
		return folder, err
	}
	// The folder gets its name once it is complete.
	part := folder + ".part"
	if err := nexmarkgen.Generate(ctx, nexmark.Source{Events: int64(events), Rate: rate, Seed: 1}, part, file.Parquet); err != nil {
		return "", fmt.Errorf("generate events in %s: %w", part, err)
	}
	return folder, os.Rename(part, folder)
}
