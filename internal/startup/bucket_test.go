package startup

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// inspected is a bucket that reports its settings.
type inspected struct {
	objstore.Bucket
	settings objstore.Settings
	err      error
}

func (b inspected) Settings(context.Context) (objstore.Settings, error) { return b.settings, b.err }

// A bucket whose lifecycle rules delete state is refused. A bucket that keeps every version causes
// a warning. If the settings cannot be read, the bucket is accepted.
func TestBucketSettings(t *testing.T) {
	for name, c := range map[string]struct {
		bucket          objstore.Bucket
		refused, warned bool
	}{
		"no settings":   {bucket: mem.New()},
		"access denied": {bucket: inspected{Bucket: mem.New(), err: errors.New("access denied")}},
		"versions": {bucket: inspected{Bucket: mem.New(), settings: objstore.Settings{Versions: true}},
			warned: true},
		"expiry": {bucket: inspected{Bucket: mem.New(),
			settings: objstore.Settings{Rules: []objstore.Rule{{Name: "week", After: "7 days"}}}},
			refused: true},
	} {
		warnings := 0
		bucket := metered.Wrap(c.bucket, clock.Real(), nil, nil)
		env := &Env{
			Store:  &checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("flights")},
			Log:    slog.New(slog.DiscardHandler),
			Notice: func(text string) { warnings += strings.Count(text, "Warning: ") },
		}
		if err := CheckSettings(t.Context(), env); (base.KindOf(err) == base.Invalid) != c.refused ||
			(warnings > 0) != c.warned {
			t.Errorf("%s: %d warnings, error %v", name, warnings, err)
		}
	}
}
