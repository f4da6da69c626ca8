package nexmark

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sabot-stream/sabot/bench/harness/nexmarkgen"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/nexmark"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

// rate is the number of events per second of event time. It keeps timestamps at whole milliseconds,
// which is Flink's resolution.
const rate = 1000

func generator(events amount.Count) nexmark.Source {
	return nexmark.Source{Events: int64(events), Rate: rate, Seed: 1}
}

// Input returns a folder under dir with the given number of events as Parquet files. It reuses the
// folder if it exists.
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
	// Rename at the end, so that an interrupted run is never reused.
	part := folder + ".part"
	if err := nexmarkgen.Generate(ctx, generator(events), part, file.Parquet); err != nil {
		return "", fmt.Errorf("generate events in %s: %w", part, err)
	}
	return folder, os.Rename(part, folder)
}
